package import Buffers
package import Cluster
package import Consensus
package import Logging
package import Storage
import Synchronization

/// A real cluster for the session log: the node's membership, its mesh, and libraft.
package final class MeshCluster: SessionCluster {
    private struct Request: StoreRequest {
        let stream: MeshByteStream
        let runtime: any Runtime

        func send(_ copy: StoreCopy) -> any StoreTransfer {
            let transfer = StreamTransfer(runtime: runtime)
            transfer.send(copy, to: stream)
            return transfer
        }

        func refuse() { stream.close() }
    }

    /// The mesh retains its handlers, so they must not retain the member.
    private struct Member {
        weak var raft: RaftNode?
        /// It takes no messages.
        var isAlone = false
    }

    private let node: ClusterNode
    private let mesh: Mesh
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
        _ node: ClusterNode, mesh: Mesh, snapshotBytes: Int?, logger: Logger,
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

    package var view: ClusterView { node.view }
    package var links: any MeshLinks { mesh }
    package func backlog(of slot: Int) -> Int { mesh.replicationBacklog(of: slot) }

    package func proposeFounder(
        _ founder: UInt64, replacing expected: UInt64, completion: @escaping @Sendable (Bool) -> Void
    ) {
        node.store.propose(.setSessionFounder(founder, expected: expected)) { result in
            if case .success = result { completion(true) } else { completion(false) }
        }
    }

    package func startMember(
        _ configuration: RaftConfiguration, machine: any StateMachine,
        observer: @escaping @Sendable (ConsensusStatus) -> Void
    ) throws(ConsensusStartError) -> any Consensus {
        var configuration = complete(configuration)
        if let snapshotBytes, snapshotBytes < RaftConfiguration.defaultSnapshotBytes {
            configuration.takeSnapshots(afterBytes: snapshotBytes)
        }
        let raft = RaftNode(
            configuration, machine: machine, log: logger, transport: mesh.makeRaftTransport(group: .sessionLog))
        raft.observe(observer)
        try raft.start()
        member.withLock { $0 = Member(raft: raft) }
        return raft
    }

    package func startAlone(_ configuration: RaftConfiguration, machine: any StateMachine)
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

    private func complete(_ configuration: RaftConfiguration) -> RaftConfiguration {
        var configuration = configuration
        configuration.files = files
        configuration.runtime = runtime
        configuration.hasThreads = hasThreads
        return configuration
    }

    package func fetchStore(from name: String, into directory: String) -> any StoreTransfer {
        let transfer = StreamTransfer(runtime: runtime)
        mesh.openStream(to: NodeName(name), group: .store) { [files] in
            transfer.receive(from: $0, into: directory, files: files)
        }
        return transfer
    }

    package func serveStore(_ handler: @escaping @Sendable (any StoreRequest) -> Void) {
        mesh.acceptStreams(group: .store) { [runtime] in handler(Request(stream: $0, runtime: runtime)) }
        mesh.receiveRaftMessages(group: .sessionLog) { [weak self] message, id, name in
            self?.member.withLock { $0.isAlone ? nil : $0.raft }?.receive(message, from: id, name: name)
        }
    }
}
