import Buffers
import ClusterSimulation
import Logging
import Mesh

/// Real meshes of one cluster on a simulated network. A node's name is its host's name.
///
/// `@unchecked Sendable`: the test's thread owns it.
final class SimulatedHosts: Runtime, @unchecked Sendable {
    final class Node {
        let name: String
        let id: UInt64
        let mesh: TCPMesh
        let process: SimulatedSockets
        let owner = RecordingOwner()
        var isFrozen = false

        init(name: String, id: UInt64, mesh: TCPMesh, process: SimulatedSockets) {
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
    private let stepMilliseconds: Int64
    private var members: [MeshMember] = []
    private var generator: SplitMix64
    private var nodes: [Node] = []
    /// In the order in which they run.
    private var timers: [(due: Int64, body: () -> Void)] = []

    init(_ names: [String] = ["a", "b"], seed: UInt64 = 1, stepMilliseconds: Int64 = 1) {
        self.stepMilliseconds = stepMilliseconds
        generator = SplitMix64(seed: seed)
        network = SimulatedTCP(seed: generator.next())
        for name in names { enlist(name) }
    }

    /// - Returns: the member's id.
    @discardableResult
    private func enlist(_ name: String) -> UInt64 {
        if let member = members.first(where: { $0.name.text == name }) { return member.nodeID }
        let id = UInt64(members.count + 1)
        members.append(
            MeshMember(name: NodeName(name), nodeID: id, address: MeshAddress(host: name, port: SimulatedSockets.port)))
        for node in nodes { node.mesh.setPeers(members) }
        return id
    }

    /// Starts the member's next process.
    func start(_ name: String, _ change: (inout MeshOptions) -> Void = { _ in }) throws -> Node {
        let id = enlist(name)
        nodes.removeAll { $0.name == name }
        let process = network.makeProcess(host: name, runtime: self)
        var options = try process.meshOptions(name: name, nodeID: id)
        options.clusterID = 7
        change(&options)
        let mesh = TCPMesh(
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

    func schedule(afterMilliseconds delay: Int, _ body: @escaping () -> Void) {
        let due = now + Int64(delay)
        timers.insert((due, body), at: timers.firstIndex { $0.due > due } ?? timers.count)
    }

    // MARK: Runtime

    var now: Int64 { network.now }
    func read() -> ClockReading { ClockReading(uptimeNanoseconds: now * 1_000_000, wallNanoseconds: now * 1_000_000) }
    func random() -> UInt64 { .random(in: 1 ... .max, using: &generator) }

    func sleep(milliseconds: Int64) {
        let end = now + milliseconds
        while now < end {
            network.advance(to: min(end, now + stepMilliseconds))
            while let timer = timers.first, timer.due <= now { timers.removeFirst().body() }
            for node in nodes where !node.isFrozen { node.process.poll() }
        }
    }

    func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask { noTasks() }
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool { noTasks() }
    func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue { noTasks() }
    func makeSemaphore() -> any TaskSemaphore { noTasks() }
    private func noTasks() -> Never { preconditionFailure("The mesh runs only on its loop.") }
}
