package import Buffers
import Consensus
package import Logging
package import Membership
package import Mesh
package import Storage
import Synchronization

/// What the session log needs of its node's cluster: the membership, the mesh and a Raft member. Thread-safe.
package final class MeshCluster: Sendable {
    /// The mesh retains its handlers, so they must not retain the member.
    private struct Member {
        weak var raft: RaftNode?
        /// It takes no messages.
        var isAlone = false
    }

    let mesh: TCPMesh
    private let node: ClusterNode
    private let snapshotBytes: Int?
    private let logger: Logger
    private let files: any FileOperations
    private let runtime: any Runtime
    private let hasThreads: Bool
    private let member = Mutex(Member())

    /// - Parameters:
    ///   - snapshotBytes: of entries, after which Raft takes a snapshot.
    ///   - hasThreads: if false, the owner calls ``poll()``.
    package init(
        _ node: ClusterNode, mesh: TCPMesh, snapshotBytes: Int?, logger: Logger,
        files: any FileOperations = SystemFiles(), runtime: any Runtime = SystemRuntime(), hasThreads: Bool = true
    ) {
        self.node = node
        self.mesh = mesh
        self.snapshotBytes = snapshotBytes
        self.logger = logger
        self.files = files
        self.runtime = runtime
        self.hasThreads = hasThreads
    }

    /// Steps a Raft member that has no thread.
    package func poll() { member.withLock { $0.raft }?.poll() }

    /// This core's member of the Raft group, if it has one.
    var raft: (any Consensus)? { member.withLock { $0.isAlone ? nil : $0.raft } }
    var view: ClusterView { node.view }

    func plan(sessions: SessionGroupFacts) -> MembershipPlan { node.plan(sessions: sessions) }

    /// This core has not got the votes that it is to have.
    var awaitsVote: Bool {
        let plan = node.plan
        return plan.facts.state.departures[node.identity.id] == nil && plan.progress(ofNode: node.options.name) != .done
    }

    /// Lets the membership see the session log.
    func describe(_ service: SessionService) {
        node.describeSessions(
            group: { [weak service] in service?.client.served?.announcement.group ?? .leaderless },
            shared: { [weak service] in service?.ask { $0.sharedSessions } ?? nil })
    }

    /// Changes ``ClusterView/founder`` if it is `expected`.
    /// - Parameter completion: gets whether the change is committed.
    func proposeFounder(
        _ founder: UInt64, replacing expected: UInt64, completion: @escaping @Sendable (Bool) -> Void
    ) {
        node.store.propose(.setSessionFounder(founder, expected: expected)) { result in
            if case .success = result { completion(true) } else { completion(false) }
        }
    }

    /// Starts this core's member of the session log's Raft group. Blocks on files.
    func startMember(
        _ configuration: RaftConfiguration, machine: any StateMachine,
        observer: @escaping @Sendable (ConsensusStatus) -> Void
    ) throws(ConsensusStartError) -> any Consensus {
        var configuration = complete(configuration)
        if let snapshotBytes, snapshotBytes < RaftConfiguration.defaultSnapshotBytes {
            configuration.takeSnapshots(afterBytes: snapshotBytes)
        }
        configuration.fit(diskBytes: files.diskBytes(configuration.directory))
        let raft = RaftNode(
            configuration, machine: machine, log: logger, transport: mesh.makeRaftTransport(group: .sessionLog))
        raft.observe(observer)
        try raft.start()
        member.withLock { $0 = Member(raft: raft) }
        return raft
    }

    /// Makes the member its group's only voter, and starts it without links. Blocks on files.
    /// - Returns: nil if its Raft log is empty.
    func startAlone(_ configuration: RaftConfiguration, machine: any StateMachine)
        throws(ConsensusStartError) -> (any Consensus)?
    {
        let configuration = complete(configuration)
        guard try RaftDirectory.inspect(configuration).lastIndex > 0 else { return nil }
        try RaftDirectory.recover(
            configuration, members: [ConsensusMember(id: configuration.id, name: configuration.name, role: .voter)])
        let raft = RaftNode(configuration, machine: machine, log: logger, transport: nil)
        try raft.start()
        member.withLock { $0 = Member(raft: raft, isAlone: true) }
        return raft
    }

    /// Of the last entry of a member that does not run; nil if its log cannot be read. Blocks on files.
    func lastTerm(of configuration: RaftConfiguration) -> UInt64? {
        try? RaftDirectory.inspect(complete(configuration)).lastTerm
    }

    private func complete(_ configuration: RaftConfiguration) -> RaftConfiguration {
        var configuration = configuration
        configuration.electionMilliseconds = UInt32(node.options.timeouts.sessionElection)
        configuration.files = files
        configuration.runtime = runtime
        configuration.hasThreads = hasThreads
        return configuration
    }

    /// Copies another core's session store into ``SessionFolder/copy``, which must be empty.
    func fetchStore(from name: String, into folder: SessionFolder) -> StoreTransfer {
        let transfer = StoreTransfer(runtime: runtime)
        mesh.openStream(to: NodeName(name), group: .store) { transfer.receive(from: $0, into: folder) }
        return transfer
    }

    /// Accepts the other cores' requests for this core's store.
    /// - Parameter handler: must not block.
    func serveStore(_ handler: @escaping @Sendable (StoreRequest) -> Void) {
        mesh.acceptStreams(group: .store) { [runtime] in handler(StoreRequest(stream: $0, runtime: runtime)) }
    }

    /// Accepts the other cores' Raft messages.
    /// - Parameter handler: calls `deliver` for each, on the mesh's thread. Must not block.
    func receiveRaftMessages(_ handler: @escaping @Sendable (_ deliver: () -> Void) -> Void) {
        mesh.receiveRaftMessages(group: .sessionLog) { [weak self] message, id, name in
            guard let raft = self?.raft else { return }
            handler { raft.runInline { raft.receive(message, from: id, name: name) } }
        }
    }
}
