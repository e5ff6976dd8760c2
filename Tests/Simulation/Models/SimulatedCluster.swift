import Cluster
import ClusterSimulation
import Consensus
import Glibc
import Replication
import Storage

/// The models, as one process's session log uses them.
///
/// `@unchecked Sendable`: the simulation has one thread.
final class SimulatedCluster: SessionCluster, @unchecked Sendable {
    private unowned let node: SimulatedNode
    private let mesh: SimulatedMesh
    private let files: ProcessFiles
    private var storeHandler: (@Sendable (any StoreRequest) -> Void)?
    private var download: SimulatedTransfer?

    init(of node: SimulatedNode, mesh: SimulatedMesh, files: ProcessFiles) {
        self.node = node
        self.mesh = mesh
        self.files = files
    }

    var view: ClusterView { node.membership.view }
    var links: any MeshLinks { mesh }
    func backlog(of slot: Int) -> Int { mesh.backlog(of: slot) }

    func proposeFounder(_ founder: UInt64, replacing expected: UInt64, completion: @escaping @Sendable (Bool) -> Void) {
        node.membership.proposeFounder(founder, expected: expected, completion: completion)
    }

    func startMember(
        _ configuration: RaftConfiguration, machine: any StateMachine,
        observer: @escaping @Sendable (ConsensusStatus) -> Void
    ) -> any Consensus {
        let disk = raftDisk(configuration)
        if configuration.bootstraps, disk.group == nil { disk.found(as: voter(configuration)) }
        let member = start(configuration, disk, machine)
        member.observe(observer)
        return member
    }

    func startAlone(_ configuration: RaftConfiguration, machine: any StateMachine) -> (any Consensus)? {
        let disk = raftDisk(configuration)
        guard disk.group != nil else { return nil }
        disk.found(as: voter(configuration))
        return start(configuration, disk, machine)
    }

    private func start(_ configuration: RaftConfiguration, _ disk: RaftDisk, _ machine: any StateMachine) -> RaftMember
    {
        let member = RaftMember(id: configuration.id, disk: disk, machine: machine, on: node)
        node.raft = member
        return member
    }

    private func voter(_ configuration: RaftConfiguration) -> ConsensusMember {
        ConsensusMember(id: configuration.id, name: configuration.name, role: .voter)
    }

    /// The state lasts for as long as a file in the member's directory does.
    private func raftDisk(_ configuration: RaftConfiguration) -> RaftDisk {
        let path = configuration.directory + "/log"
        if files.exists(path), let disk = node.raftDisks[path] { return disk }
        files.close(files.open(path, flags: O_CREAT))
        let disk = RaftDisk()
        node.raftDisks[path] = disk
        return disk
    }

    // MARK: Copies of the store

    func fetchStore(from name: String, into directory: String) -> any StoreTransfer {
        let source = node.world.node(named: name)
        let transfer = SimulatedTransfer(from: source, to: node, directory: directory, files: files)
        download = transfer
        if let source, node.world.isConnected(node, source), let handler = source.cluster?.storeHandler {
            handler(transfer)
        } else {
            transfer.refuse()
        }
        return transfer
    }

    func serveStore(_ handler: @escaping @Sendable (any StoreRequest) -> Void) { storeHandler = handler }

    func step() { download?.step() }
}

/// A copy of a store, which takes as long as the links' bandwidth says.
///
/// `@unchecked Sendable`: the simulation has one thread.
private final class SimulatedTransfer: StoreRequest, StoreTransfer, @unchecked Sendable {
    private(set) var outcome: Result<Void, StorageError>?
    private weak let source: SimulatedNode?
    private unowned let target: SimulatedNode
    private let directory: String
    private let files: ProcessFiles
    private var bytes: [UInt8] = []
    private var dueAt: Int64?

    init(from source: SimulatedNode?, to target: SimulatedNode, directory: String, files: ProcessFiles) {
        self.source = source
        self.target = target
        self.directory = directory
        self.files = files
    }

    func send(_ copy: StoreCopy) -> any StoreTransfer {
        do throws(StorageError) { try copy.send { bytes += $0 } } catch { outcome = .failure(error) }
        dueAt = target.world.now + Int64(bytes.count / (4 * target.world.bandwidth))
        return self
    }

    func refuse() { cancel() }
    func cancel() { outcome = outcome ?? .failure(.failed(operation: "copy", path: "the link", errno: ECONNRESET)) }

    func step() {
        guard outcome == nil else { return }
        guard let source, target.world.isConnected(source, target) else { return cancel() }
        guard let dueAt, target.world.now >= dueAt else { return }
        var offset = 0
        outcome = Result { () throws(StorageError) in
            try StoreCopy.receive(into: directory, files: files) { buffer in
                bytes.withUnsafeBytes { buffer.copyMemory(from: .init(rebasing: $0[offset..<offset + buffer.count])) }
                offset += buffer.count
            }
        }
    }
}
