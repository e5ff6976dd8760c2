import Buffers
import Consensus
import Logging
package import Mesh
import Synchronization

/// Twice a second: measures this node, judges all nodes, and acts on this one's verdict. It has a queue of its own, so that
/// a stalled disk or thread does not stop it. Thread-safe. [ADR-0036]
package final class FitnessMonitor: Sendable {
    /// The rest of the node. Its methods are called on the monitor's queue, and must not block.
    package protocol Delegate: Sendable {
        func read() -> BrokerReading
        /// Called when a node's verdict has changed.
        /// - Parameter verdicts: of the nodes whose facts are known, by name.
        func apply(_ verdicts: [String: FitnessVerdict])
        /// Called at each tick with ``ClusterFitness/hasBrokenLinks``.
        func setHasBrokenLinks(_ hasBrokenLinks: Bool)
        /// Called at each tick with this node's facts.
        func report(_ own: NodeFacts)
    }

    /// What one tick hands to the next.
    private struct Progress {
        var meter: FactMeter
        var latch = FitnessLatch()
        var verdicts: [String: FitnessVerdict] = [:]
        var ticks = 0
    }

    /// Milliseconds.
    private static let interval = 500
    private static let ticksPerPoll = 2
    /// Between attempts to give the leadership away.
    private static let ticksPerTransfer = 4

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let reporter: StatusReporter
    private let exchange: FactExchange
    private let queue: any TaskQueue
    private let isTransferring = (meta: TransferFlag(), sessions: TransferFlag())

    private final class TransferFlag: Sendable {
        let isSet = Atomic(false)
    }

    init(
        _ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, members: MemberDirectory,
        reporter: StatusReporter
    ) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.members = members
        self.reporter = reporter
        exchange = FactExchange(context)
        queue = context.runtime.makeQueue("fitness")
    }

    /// Runs until the node stops. Call it once, when the broker runs.
    package func start(links: LinkActivity, delegate: any Delegate) {
        exchange.start()
        context.pauses.start { [calls = context.calls] in calls.isStopping }
        let progress = Progress(meter: FactMeter(context, phase: phase, engine: engine, links: links))
        queue.async { [weak self] in self?.tick(progress, delegate) }
    }

    /// Waits for a tick that is running. Call it once the node is stopping.
    func awaitEnd() { queue.sync {} }

    private func tick(_ previous: Progress, _ delegate: any Delegate) {
        guard !context.calls.isStopping else { return }
        var progress = previous
        let broker = delegate.read()
        let own = judge(broker, &progress)
        if progress.verdicts != previous.verdicts { delegate.apply(progress.verdicts) }
        delegate.setHasBrokenLinks(context.fitness.current.hasBrokenLinks)
        delegate.report(own)
        log(own.verdict, previous: previous.latch.verdict.suspended)
        if progress.ticks.isMultiple(of: Self.ticksPerPoll) { exchange.poll(unlinked: own.unlinked) }
        if own.verdict.suspended.contains(.lead) {
            let turn = progress.ticks / Self.ticksPerTransfer
            resign(from: broker.sessionRaft, turn: turn, isTransferring.sessions)
            resign(from: engine.consensus, turn: turn, isTransferring.meta)
        }
        progress.ticks += 1
        queue.async(afterMilliseconds: Self.interval) { [weak self, progress] in self?.tick(progress, delegate) }
    }

    /// - Returns: this node's facts, with its new verdict.
    private func judge(_ broker: BrokerReading, _ progress: inout Progress) -> NodeFacts {
        let now = context.runtime.now
        let state = context.store.state
        let alive = members.alive
        let roles = state.members.mapValues(\.role)
        let entries = exchange.recent(members: state.members, alive: alive, now: now)
        let others = entries.map(\.facts)
        var own = progress.meter.measure(
            broker, state: state, alive: alive, leader: reporter.leader, others: others, now: now)
        own.verdict = progress.latch.verdict
        var fitness = ClusterFitness(others + [own], members: roles, timeouts: context.options.timeouts)
        guard let judged = fitness[own.name] else { preconditionFailure("Each node with facts is judged.") }
        progress.latch.update(faults: fitness.explainedFaults(of: judged), replaceable: judged.replaceable, now: now)
        if own.verdict != progress.latch.verdict {
            own.verdict = progress.latch.verdict
            fitness = ClusterFitness(others + [own], members: roles, timeouts: context.options.timeouts)
        }
        exchange.publish(own, now: now)
        var snapshot = FitnessBoard.Snapshot(fitness: fitness, measuredAt: [own.name: now])
        for entry in entries { snapshot.measuredAt[entry.facts.name] = entry.measuredAt }
        context.fitness.publish(snapshot)
        progress.verdicts = fitness.nodes.mapValues(\.facts.verdict).filter { $0.value != FitnessVerdict() }
        return own
    }

    private func log(_ verdict: FitnessVerdict, previous: Duties) {
        guard verdict.suspended != previous else { return }
        guard !verdict.suspended.isEmpty else { return context.logger.notice("The node has resumed its duties.") }
        context.logger.warning(
            verdict.suspended.contains(.serve)
                ? "The node is unfit, and leaves its clients, leases and leadership to the other nodes."
                : "The node leaves its leases and leadership to the other cores.",
            metadata: ["reason": "\(verdict.faults.map(\.description).joined(separator: "; "))"])
    }

    /// Gives the leadership to a fit voter, trying each in turn. It bypasses the log's own thread, which may be the stalled one.
    private func resign(from raft: (any Consensus)?, turn: Int, _ flag: TransferFlag) {
        guard let raft, case let status = raft.status, status.state == .leader else { return }
        let fit = context.fitness.current.fitCores
        let heirs = status.members.filter { $0.role == .voter && fit.contains($0.name) }
        guard !heirs.isEmpty, !flag.isSet.exchange(true, ordering: .acquiringAndReleasing) else { return }
        raft.change(.transfer(to: heirs[turn % heirs.count].id)) { [logger = context.logger] result in
            if case .failure(let error) = result {
                logger.debug("Cannot transfer the leadership; retrying.", metadata: ["error": "\(error)"])
            }
            flag.isSet.store(false, ordering: .releasing)
        }
    }
}
