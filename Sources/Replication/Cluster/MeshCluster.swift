package import Cluster
package import Consensus
import Glibc
package import Logging
import Storage
import Synchronization

/// A real cluster for the session log: the node's membership, its mesh, and libraft.
package final class MeshCluster: SessionCluster {
    /// The mesh's numbers for the streams.
    private enum StreamGroup {
        static let raft: UInt64 = 1
        static let store: UInt64 = 2
    }

    private struct Request: StoreRequest {
        let descriptor: Int32

        func send(_ copy: StoreCopy) -> any StoreTransfer {
            let transfer = StreamTransfer()
            transfer.send(copy, to: descriptor)
            return transfer
        }

        func refuse() { close(descriptor) }
    }

    /// The mesh retains its handlers, so they must not retain the member.
    private struct Member {
        weak var raft: RaftNode?
    }

    private let node: ClusterNode
    private let mesh: Mesh
    private let snapshotBytes: Int?
    private let logger: Logger
    private let member = Mutex(Member())

    /// - Parameter snapshotBytes: of entries, after which Raft takes a snapshot.
    package init(_ node: ClusterNode, mesh: Mesh, snapshotBytes: Int?, logger: Logger) {
        self.node = node
        self.mesh = mesh
        self.snapshotBytes = snapshotBytes
        self.logger = logger
    }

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
        var configuration = configuration
        if let snapshotBytes, snapshotBytes < RaftConfiguration.defaultSnapshotBytes {
            configuration.takeSnapshots(afterBytes: snapshotBytes)
        }
        let raft = RaftNode(configuration, machine: machine, log: logger) { [mesh] id, name, connected in
            mesh.openStream(to: id, name: name, group: StreamGroup.raft, connected: connected)
        }
        raft.observe(observer)
        try raft.start()
        member.withLock { $0.raft = raft }
        return raft
    }

    package func startAlone(_ configuration: RaftConfiguration, machine: any StateMachine)
        throws(ConsensusStartError) -> (any Consensus)?
    {
        guard try RaftDirectory.inspect(configuration).lastIndex > 0 else { return nil }
        try RaftDirectory.recover(
            configuration, members: [ConsensusMember(id: configuration.id, name: configuration.name, role: .voter)])
        let raft = RaftNode(configuration, machine: machine, log: logger) { _, _, connected in connected(nil) }
        try raft.start()
        return raft
    }

    package func fetchStore(from name: String, into directory: String) -> any StoreTransfer {
        let transfer = StreamTransfer()
        mesh.openStream(to: 0, name: name, group: StreamGroup.store) { transfer.receive(from: $0, into: directory) }
        return transfer
    }

    package func serveStore(_ handler: @escaping @Sendable (any StoreRequest) -> Void) {
        mesh.acceptStreams(group: StreamGroup.store) { descriptor, _, _ in handler(Request(descriptor: descriptor)) }
        mesh.acceptStreams(group: StreamGroup.raft) { [weak self] descriptor, id, name in
            guard let raft = self?.member.withLock({ $0.raft }) else {
                close(descriptor)
                return
            }
            raft.accept(stream: descriptor, from: id, name: name)
        }
    }
}
