import Cluster
import Consensus

/// A cluster's replicated state, as far as the session log and the rules read it. Its own Raft log is taken to be right;
/// `ClusterTests` simulates that.
final class ClusterRecord {
    struct Member: Equatable {
        let name: String
        let id: UInt64
        let role: NodeRole
    }

    struct State: Equatable {
        var members: [Member]
        var founder: UInt64 = 0
        var rules = RuleBook()

        var cores: [Member] { members.filter { $0.role == .core } }
    }

    let id: UInt64
    var state: State

    init(id: UInt64, founder: Member) {
        self.id = id
        state = State(members: [founder])
    }

    func contains(_ node: SimulatedNode) -> Bool { state.members.contains { $0.id == node.membership.id } }

    /// The cores that reach a majority of the cores.
    func quorum(in world: World) -> [SimulatedNode] {
        let cores = state.cores.compactMap { core in world.node(named: core.name).flatMap { contains($0) ? $0 : nil } }
        return cores.filter { core in 2 * cores.count { world.isConnected(core, $0) } > state.cores.count }
    }

    func isReached(by node: SimulatedNode) -> Bool {
        quorum(in: node.world).contains { node.world.isConnected(node, $0) }
    }
}

/// What a node's data directory says of its cluster, and how that changes when the node founds, joins or leaves one.
final class MembershipModel {
    private(set) var id: UInt64
    /// Nil for a replicant on its own.
    private(set) var cluster: ClusterRecord?
    /// The state as the node last heard it.
    private var known = ClusterRecord.State(members: [])
    private var isCurrent = false
    private var isLeader = false
    /// The cluster that an operator or discovery is making it join.
    private(set) var target: ClusterRecord?
    /// When discovery first finds the cluster; nil without discovery.
    private var discoveryAt: Int64?
    private var nextPoll: Int64 = 0
    private var founderProposal: (founder: UInt64, expected: UInt64, completion: @Sendable (Bool) -> Void)?
    private unowned let node: SimulatedNode

    /// A new data directory.
    init(of node: SimulatedNode, discoversAfter delay: Int64?) {
        self.node = node
        id = node.world.runtime.random()
        discoveryAt = delay.map { node.world.now + $0 }
        if node.role == .core { found() }
    }

    private var own: ClusterRecord.Member { .init(name: node.name, id: id, role: node.role) }

    var rules: RuleBook { known.rules }

    var view: ClusterView {
        var view = ClusterView(id: id, name: node.name, role: node.role)
        view.clusterID = cluster?.id ?? 0
        view.isSettled = target == nil
        view.isDiscovering = discoveryAt != nil && target == nil
        view.isJoining = target != nil
        view.isCurrent = isCurrent && node.role == .core
        view.isLeader = isLeader
        view.cores = known.cores.map { ConsensusMember(id: $0.id, name: $0.name, role: .voter) }
        view.memberCount = max(1, known.members.count)
        view.founder = known.founder
        return view
    }

    func processStarted() {
        isCurrent = false
        isLeader = false
        founderProposal = nil
        updateLinks()
    }

    func join(_ cluster: ClusterRecord) {
        target = cluster
        nextPoll = node.world.now + node.world.draw(5...100)
    }

    /// The cluster has removed the node, which goes on alone.
    func leave() {
        id = node.world.runtime.random()
        cluster = nil
        known = ClusterRecord.State(members: [])
        if node.role == .core { found() }
        updateLinks()
    }

    func proposeFounder(_ founder: UInt64, expected: UInt64, completion: @escaping @Sendable (Bool) -> Void) {
        founderProposal = (founder, expected, completion)
    }

    func step() {
        let world = node.world
        guard world.now >= nextPoll else { return }
        nextPoll = world.now + world.draw(20...150)
        if let discoveryAt, world.now >= discoveryAt, target == nil, world.cluster.isReached(by: node) {
            return join(world.cluster)
        }
        if let target, cluster !== target { return enter(target) }
        let proposal = founderProposal.take()
        guard let cluster, cluster.isReached(by: node) else {
            isLeader = false
            proposal?.completion(false)
            return
        }
        if let proposal, cluster.state.founder == proposal.expected { cluster.state.founder = proposal.founder }
        let isChanged = exchange(&known, with: cluster.state).members != known.members
        if isChanged { updateLinks() }
        isCurrent = true
        isLeader = cluster.quorum(in: world).first === node
        if target.take() != nil { discoveryAt = nil }
        proposal?.completion(true)
    }

    private func found() {
        let founded = ClusterRecord(id: node.world.runtime.random(), founder: own)
        cluster = founded
        known = founded.state
    }

    /// A node of its name, which was wiped, is replaced.
    private func enter(_ target: ClusterRecord) {
        guard target.isReached(by: node) else { return }
        id = node.world.runtime.random()
        cluster = target
        known = ClusterRecord.State(members: [])
        isCurrent = false
        isLeader = false
        target.state.members.removeAll { $0.name == node.name }
        target.state.members.append(own)
        node.world.trace(node.name, "is a member")
    }

    private func updateLinks() {
        node.mesh?.setPeers(known.members.filter { $0.name != node.name }.map { NodeName($0.name) })
    }
}
