import Buffers
package import Consensus
import Mesh
package import Storage

/// The parts of a node's facts that lie outside its membership. Taking one must not wait for a disk or another thread.
package struct BrokerReading {
    /// See ``NodeFacts/state``, like the next three.
    package var state = ""
    package var isOpen = false
    package var service = NodeFacts.Service.refusing
    package var clockSkewMilliseconds: Int64?
    package var hasClients = false
    /// For each shard, a counter that rises at least twice a second while the shard runs.
    package var shardProgress: [UInt64] = []
    package var wal: SegmentLog?
    /// The WAL of the session store.
    package var sessionStore: SegmentLog?
    package var sessionRaft: (any Consensus)?
    /// Why the session store or its Raft log does not work.
    package var sessionFailure: String?
    /// Nil without a current store.
    package var appliedSessions: UInt64?
    /// The entries that the session log's leader has applied; nil without a leader.
    package var announcedSessions: UInt64?

    package init() {}
}

/// Measures this node's facts. It only reads published values, so it goes on while a disk or a thread is stalled.
struct FactMeter {
    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let links: LinkActivity
    private var meta = ProgressMeter()
    private var sessions = ProgressMeter()
    private var shards = ThreadMeter()
    private var seniority = SeniorityMeter()
    private var delays: DelayMeter
    private var wal = ProgressMeter()
    private var sessionStore = ProgressMeter()

    init(_ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, links: LinkActivity) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.links = links
        delays = DelayMeter(context.options.timeouts)
    }

    /// - Parameters:
    ///   - alive: the ids of this node and of the linked ones, by name.
    ///   - leader: of the Raft log of rules and members, if this node follows one.
    ///   - others: their latest facts, which say how far the Raft log of rules and members is.
    mutating func measure(
        _ broker: BrokerReading, state: MetaState, alive: [String: UInt64], leader: String?, others: [NodeFacts],
        now: Int64
    ) -> NodeFacts {
        let current = phase.current
        let metaStatus = engine.status
        let sessionStatus = broker.sessionRaft?.status
        var facts = NodeFacts(name: context.name, role: context.options.role)
        facts.epoch = state.epoch
        facts.isMember =
            current.exclusion == nil && !current.isSwitching && current.identity.joining.isEmpty
            && state.members[context.name]?.id == current.identity.id
        facts.state = broker.state
        facts.isOpen = broker.isOpen
        facts.service = broker.service
        facts.clockSkewMilliseconds = broker.clockSkewMilliseconds
        facts.leader = leader
        facts.unlinked = Set(state.members.values.filter { alive[$0.name] != $0.id }.map(\.name))
        facts.seniority = seniority.update(
            facts, id: current.identity.id, hasClients: broker.hasClients, wall: context.runtime.read().wall)
        facts.disk = measureDisk(broker, metaStatus, sessionStatus, now: now)
        let writes = [metaStatus, sessionStatus].compactMap { $0?.disk.lastWrite }
        facts.delays = delays.update(writes: writes, pauses: context.pauses.current, now: now)
        shards.update(counters: broker.shardProgress, now: now)
        facts.hasStalledShard = shards.stuckMilliseconds >= context.options.timeouts.shardStall

        let applied = context.machine.observedSequence
        let furthest = others.filter { $0.isMember && $0.epoch == state.epoch }.compactMap(\.meta.applied).max()
        meta.update(position: applied, target: furthest, now: now)
        facts.meta = Self.log(applied: applied, target: furthest, meta, metaStatus)
        if facts.role == .core {
            // A core that is leaving gets no more entries.
            let target = state.departures[current.identity.id] == nil ? broker.announcedSessions : nil
            sessions.update(position: broker.appliedSessions, target: target, now: now)
            facts.sessions = Self.log(
                applied: broker.appliedSessions, target: target, sessions, sessionStatus)
        }
        addLinks(to: &facts, members: state.members, now: now)
        return facts
    }

    private static func log(applied: UInt64?, target: UInt64?, _ meter: ProgressMeter, _ raft: ConsensusStatus?)
        -> NodeFacts.Log
    {
        var log = NodeFacts.Log()
        log.applied = applied
        if let applied, let target { log.lag = target - min(target, applied) }
        log.behindMilliseconds = meter.behindMilliseconds
        log.stuckMilliseconds = meter.stuckMilliseconds
        log.isLeader = raft?.state == .leader
        return log
    }

    private func addLinks(to facts: inout NodeFacts, members: [String: ClusterMember], now: Int64) {
        let sample = links.sample(now: now)
        func names(_ streams: Set<LinkActivity.Stream>, _ group: MeshStreamGroup) -> Set<String> {
            Set(members.values.filter { streams.contains(.init(peer: $0.id, group: group)) }.map(\.name))
        }
        facts.silent = facts.unlinked.filter { sample.silent.contains(NodeName($0)) }
        facts.meta.sendsTo = names(sample.sending, .meta)
        facts.meta.hears = names(sample.hearing, .meta)
        facts.sessions.sendsTo = names(sample.sending, .sessionLog)
        facts.sessions.hears = names(sample.hearing, .sessionLog)
    }

    // MARK: The disk

    private mutating func measureDisk(
        _ broker: BrokerReading, _ metaStatus: ConsensusStatus?, _ sessionStatus: ConsensusStatus?, now: Int64
    ) -> NodeFacts.Disk {
        let failure = metaStatus?.failure ?? context.machine.failure ?? broker.sessionFailure
        if let failure { return NodeFacts.Disk(.failed, detail: String(failure.prefix(1000))) }
        if broker.wal?.admission.contains(.failed) == true { return NodeFacts.Disk(.failed, detail: "the WAL") }
        let maxStall = context.options.timeouts.stall
        let all = [
            NodeFacts.Disk(Self.state(of: broker.wal, &wal, maxStall, now: now), detail: "the WAL"),
            NodeFacts.Disk(
                Self.state(of: broker.sessionStore, &sessionStore, maxStall, now: now), detail: "the session store"),
            NodeFacts.Disk(Self.state(of: sessionStatus, maxStall, now: now), detail: "the Raft log of sessions"),
            NodeFacts.Disk(Self.state(of: metaStatus, maxStall, now: now), detail: "the Raft log of rules and members"),
        ]
        return all.filter { $0.state != .ok }.max { $0.state.rawValue < $1.state.rawValue } ?? NodeFacts.Disk()
    }

    private static func state(of log: SegmentLog?, _ meter: inout ProgressMeter, _ maxStall: Int64, now: Int64)
        -> NodeFacts.Disk.State
    {
        meter.update(position: log.map { min($0.written, $0.acknowledgeable) }, target: log?.committed, now: now)
        if log?.admission.contains(.diskFull) == true { return .full }
        return meter.stuckMilliseconds >= maxStall ? .stalled : .ok
    }

    private static func state(of raft: ConsensusStatus?, _ maxStall: Int64, now: Int64) -> NodeFacts.Disk.State {
        guard let raft, raft.state != .unavailable else { return .ok }
        if raft.disk.isFull { return .full }
        return now - (raft.disk.writingSince ?? now) >= maxStall ? .stalled : .ok
    }
}
