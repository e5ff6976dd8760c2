import Buffers
import Consensus
import Mesh
import Synchronization

/// Tells other nodes this node's status, and puts theirs together into the cluster's status and health. Thread-safe.
final class StatusReporter: Sendable {
    private static let healthInterval = 1000

    private struct Source {
        let load: @Sendable () -> NodeLoad
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let exclusions: ExclusionHandler
    private let source = Mutex<Source?>(nil)
    /// The term whose leader has told this standby that it has no quorum.
    private let abandonedTerm = Mutex<UInt64?>(nil)

    init(
        _ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, members: MemberDirectory,
        exclusions: ExclusionHandler
    ) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.members = members
        self.exclusions = exclusions
    }

    func start() {
        context.mesh.handle(.status) { [weak self] _, _, reply in
            reply(self.map { .success($0.ownStatus.encoded) } ?? .failure(.refused("stopping")))
        }
        context.store.adviseWithoutLeader { [weak self] in self?.missingLeader(answers: [:]).nextStep }
    }

    func describeLoad(_ load: @escaping @Sendable () -> NodeLoad) { source.withLock { $0 = Source(load: load) } }

    private var ownStatus: ClusterNodeStatus {
        var status = ClusterNodeStatus(context.machine, load: source.withLock { $0 }?.load())
        guard let engine = engine.status else { return status }
        if status.failure.isEmpty, let failure = engine.failure { status.failure = failure }
        let leader = linkedLeader(engine)
        status.leader = leader ?? ""
        status.hasQuorum = phase.exclusion == nil && leader != nil && engine.failure == nil
        status.voters = UInt64(engine.members.count { $0.role == .voter })
        return status
    }

    /// The leader that this node follows; nil on a replicant.
    var leader: String? { phase.exclusion == nil ? engine.status.flatMap(linkedLeader) : nil }

    /// A core without a vote starts no election, so its engine does not forget a leader that died or stepped down.
    private func linkedLeader(_ engine: ConsensusStatus) -> String? {
        guard abandonedTerm.withLock({ $0 != engine.term }) else { return nil }
        return members.alive.values.contains(engine.leaderID) ? engine.leader : nil
    }

    /// With this node. One that has a member's name and another data directory is not that member.
    private var linkedMembers: Set<String> {
        let known = context.store.state.members
        return Set(members.alive.filter { name, id in known[name].map { $0.id == id } ?? true }.keys)
    }

    /// - Parameter answers: by node; they are newer than its facts.
    private func missingLeader(answers: [String: ClusterNodeStatus]) -> MissingLeader {
        let known = context.store.state.members
        let linked = linkedMembers
        let board = context.fitness.snapshot(of: context.name, linked: linked)
        let others = board.measuredAt.keys.compactMap { board.fitness[$0]?.facts }
            .filter { $0.isMember && $0.name != context.name }
        let leaders =
            answers.values.filter(\.hasQuorum).map(\.leader)
            + others.filter { answers[$0.name] == nil }.compactMap(\.leader)
        let voters =
            engine.status?.members.filter { $0.role == .voter }.map(\.name)
            ?? known.values.filter { $0.role == .core }.map(\.name)
        return MissingLeader(leader: leader ?? leaders.min(), voters: voters, running: linked.union(others.map(\.name)))
    }

    // MARK: Health

    /// Reports each change of the debounced health, in order, until the node stops.
    func watchHealth(_ debouncer: HealthDebouncer, _ changed: @escaping @Sendable (ClusterHealth) -> Void) {
        context.schedule(afterMilliseconds: Self.healthInterval) { [weak self] in
            guard let self, case let observed = health, !context.calls.isStopping else { return }
            var debouncer = debouncer
            if let health = debouncer.update(observed, now: context.runtime.now) { changed(health) }
            watchHealth(debouncer, changed)
        }
    }

    /// A node that is alone, excluded, or changing its cluster has no failures to report. May block.
    private var health: ClusterHealth {
        let current = phase.current
        let others = members.others
        guard current.exclusion == nil, !current.isSwitching, current.identity.joining.isEmpty, !others.isEmpty else {
            return ClusterHealth()
        }
        return ClusterHealth(
            downNodes: others.subtracting(linkedMembers),
            missingLeader: seesQuorum() ? nil : missingLeader(answers: [:]))
    }

    /// A replicant has no Raft engine and goes by the cores, one at a time. A standby goes by its leader.
    private func seesQuorum() -> Bool {
        let peers = context.mesh.peers
        guard let engine = engine.status else {
            return peers.contains { $0.role == .core && hasQuorum($0.name) == true }
        }
        let isStandby = engine.members.contains { $0.name == context.name && $0.role == .standby }
        let leader = isStandby ? peers.first { $0.nodeID == engine.leaderID } : nil
        let isAbandoned = leader.flatMap { hasQuorum($0.name) } == false
        abandonedTerm.withLock { $0 = isAbandoned ? engine.term : nil }
        return engine.failure == nil && linkedLeader(engine) != nil
    }

    /// Asks a core whose facts are unknown, as they are just after it has been linked.
    private func hasQuorum(_ node: NodeName) -> Bool? {
        if let facts = context.fitness.current[node.text]?.facts { return facts.leader != nil }
        guard case .success(let body) = context.calls.call(node, .status, [], timeoutMilliseconds: 1000) else {
            return nil
        }
        return decodeStatus(body)?.hasQuorum
    }

    // MARK: Status

    /// Asks all nodes that can be reached, at most for a second. Blocks.
    func status() -> ClusterStatus {
        let answers = askAll()
        let state = context.store.state
        let engine = engine.status
        let alive = members.alive
        // A replicant knows what the cores say.
        let seen = engine == nil ? answers.values.first { $0.hasQuorum } ?? answers.values.first : ownStatus
        let leader = seen.flatMap { $0.leader.isEmpty ? nil : $0.leader }
        // This node may be the one that is behind.
        let furthest = answers.values.map(\.sequence).reduce(state.sequence, max)
        let missingLeader = missingLeader(answers: answers)
        let board = context.fitness.snapshot(of: context.name, linked: linkedMembers)
        let nodes = state.members.values.sorted { $0.name < $1.name }.map { member -> ClusterStatus.Node in
            let role = engine?.members.first { $0.id == member.id }?.role
            let said = member.name == context.name ? ownStatus : answers[member.name]
            let isAlive = alive[member.name] == member.id
            let measurement = ClusterStatus.Measurement(of: member.name, on: board, now: context.runtime.now)
            return ClusterStatus.Node(
                member: member, isAlive: isAlive, isSelf: member.name == context.name,
                isLeader: leader == member.name || leader == nil && missingLeader == .elsewhere(member.name),
                part: engine == nil && member.role == .core ? "core" : part(of: member, role, isAlive: isAlive),
                lag: said.map { furthest - min(furthest, $0.sequence) },
                rulesGeneration: said?.rulesGeneration, failure: said.flatMap { $0.failure.isEmpty ? nil : $0.failure },
                load: said?.load, measurement: measurement)
        }
        return ClusterStatus(
            clusterID: state.clusterID, name: state.clusterName, epoch: state.epoch, featureLevel: state.featureLevel,
            nodes: nodes, leader: leader, hasQuorum: phase.exclusion == nil && (seen?.hasQuorum ?? false),
            voters: Int(clamping: seen?.voters ?? 0), sequence: state.sequence,
            snapshots: self.engine.consensus?.snapshots,
            problem: phase.exclusion?.explanation ?? exclusions.explanation,
            remedy: exclusions.refusalByMember?.refusal.remedy, incompatible: exclusions.incompatibleMembers,
            missingLeader: missingLeader)
    }

    /// - Parameter role: in the replicated log; nil where that does not know the member.
    private func part(of member: ClusterMember, _ role: ConsensusMember.Role?, isAlive: Bool) -> String {
        guard member.role == .core else { return "stream" }
        return switch role {
        case .voter: "voter"
        case .standby: "standby"
        case .spare: "joining"
        case nil: isAlive ? "joining" : "none"
        }
    }

    /// Whether all nodes that can be reached have come to the same state: by node, what is wrong with it. Blocks.
    func check() -> (compared: [String], problems: [String: String]) {
        let answers = askAll()
        var compared = [context.name]
        var problems: [String: String] = [:]
        for (name, answer) in answers.sorted(by: { $0.key < $1.key }) {
            if !answer.failure.isEmpty { problems[name] = answer.failure }
            let common = answer.hashes.last { context.machine.rollingHash(at: $0.sequence) != nil }
            guard let common, let own = context.machine.rollingHash(at: common.sequence) else {
                problems[name] = problems[name] ?? "it is too far behind or ahead to be compared"
                continue
            }
            compared.append(name)
            if own != common.hash {
                problems[name] = "its state differs after \(common.sequence) commands: it must join again"
            }
        }
        for member in context.store.state.members.values
        where member.name != context.name && answers[member.name] == nil {
            problems[member.name] = "it is unreachable"
        }
        return (compared, problems)
    }

    private func askAll() -> [String: ClusterNodeStatus] {
        var answers: [String: ClusterNodeStatus] = [:]
        for (name, result) in context.mesh.callAll(.status, timeoutMilliseconds: 1000, runtime: context.runtime) {
            guard case .success(let body) = result else { continue }
            answers[name.text] = decodeStatus(body)
        }
        return answers
    }

    private func decodeStatus(_ body: [UInt8]) -> ClusterNodeStatus? {
        do throws(MetaFormatError) { return try ClusterNodeStatus(decoding: body) } catch {
            context.logger.debug("Cannot read a node's status.", metadata: ["error": "\(error)"])
            return nil
        }
    }
}
