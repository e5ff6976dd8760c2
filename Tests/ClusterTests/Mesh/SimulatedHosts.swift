import Buffers
import Cluster
import ClusterSimulation
import Logging

/// Real meshes of one cluster on a simulated network. A node's name is its host's name.
///
/// `@unchecked Sendable`: the test's thread owns it.
final class SimulatedHosts: Runtime, @unchecked Sendable {
    final class Node {
        let name: String
        let id: UInt64
        let mesh: Mesh
        let process: SimulatedSockets
        let owner = RecordingOwner()
        var isFrozen = false

        init(name: String, id: UInt64, mesh: Mesh, process: SimulatedSockets) {
            self.name = name
            self.id = id
            self.mesh = mesh
            self.process = process
        }

        @discardableResult
        func post(_ bytes: [UInt8]) -> UInt64 {
            let buffer = mesh.takeBuffer()
            buffer.append(bytes)
            return mesh.post(buffer, to: mesh.peers.first?.slot ?? -1, lane: .messages)
        }
    }

    let network: SimulatedTCP
    private let members: [MeshMember]
    private var generator: SplitMix64
    private var nodes: [Node] = []

    init(_ names: [String] = ["a", "b"], seed: UInt64 = 1) {
        generator = SplitMix64(seed: seed)
        network = SimulatedTCP(seed: generator.next())
        members = names.enumerated().map { index, name in
            MeshMember(
                name: NodeName(name), nodeID: UInt64(index + 1),
                address: MeshAddress(host: name, port: SimulatedSockets.port))
        }
    }

    /// Starts the member's next process.
    func start(_ name: String, _ change: (inout MeshOptions) -> Void = { _ in }) throws -> Node {
        let id = members.first { $0.name.text == name }?.nodeID ?? 999
        let process = network.makeProcess(host: name, runtime: self)
        var options = try process.meshOptions(name: name, nodeID: id)
        options.clusterID = 7
        change(&options)
        let mesh = Mesh(
            options, sockets: process, runtime: self, logger: Logger(label: name) { _ in SwiftLogNoOpLogHandler() })
        let node = Node(name: name, id: id, mesh: mesh, process: process)
        mesh.own(.messages, node.owner)
        mesh.setPeers(members)
        try mesh.start()
        nodes.append(node)
        return node
    }

    /// Starts `a` and `b`, and waits for their link.
    func pair() throws -> (Node, Node) {
        let (a, b) = (try start("a"), try start("b"))
        run(atMost: 1000) { a.owner.ups == 1 && b.owner.ups == 1 }
        return (a, b)
    }

    /// - Returns: whether the condition came to hold within that time.
    @discardableResult
    func run(atMost milliseconds: Int64, until condition: () -> Bool) -> Bool {
        wait(until: now + milliseconds, every: 1, for: condition)
    }

    // MARK: Runtime

    var now: Int64 { network.now }
    func read() -> ClockReading { ClockReading(uptimeNanoseconds: now * 1_000_000, wallNanoseconds: now * 1_000_000) }
    func random() -> UInt64 { .random(in: 1 ... .max, using: &generator) }

    func sleep(milliseconds: Int64) {
        for _ in 0..<milliseconds {
            network.advance(to: now + 1)
            for node in nodes where !node.isFrozen { node.process.poll() }
        }
    }

    func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask { noTasks() }
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool { noTasks() }
    func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue { noTasks() }
    func makeSemaphore() -> any TaskSemaphore { noTasks() }
    private func noTasks() -> Never { preconditionFailure("The mesh runs only on its loop.") }
}
