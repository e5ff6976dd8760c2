import Broker
import Buffers
import Listeners
import Logging
import Mesh
import NodeConfig
import Storage

/// Some nodes in this process, each with a port of its own, linked by a ``LocalNetwork``. They have no
/// Raft group, so each has a session log of its own: persistent sessions across nodes are the integration tests' subject.
final class TestCluster {
    let network = LocalNetwork()
    private(set) var meshes: [LocalMesh] = []
    private(set) var nodes: [BrokerNode] = []
    private(set) var ports: [Int] = []
    private var directories: [StoreDirectory] = []
    private var startNode: (BrokerNode, LocalMesh, NodeOptions) throws -> Int = { _, _, _ in 0 }
    private var options: [NodeOptions] = []

    func client(
        _ node: Int, _ clientID: String, cleanStart: Bool = true, expiry: UInt32 = 0, state: ClientState = ClientState()
    ) throws -> TestClient {
        let client = try TestClient(port: ports[node], state: state)
        client.connect(clientID, cleanStart: cleanStart, expiry: expiry)
        return client
    }

    fileprivate func start(
        _ count: Int, shards: Int, zone: MQTTZone, durability: Durability?, highWaterMark: Int?,
        comparisonInterval: Int64
    ) throws {
        startNode = { node, mesh, options in
            node.attach(mesh: mesh, highWaterMark: highWaterMark, comparisonInterval: comparisonInterval)
            try node.start(options)
            guard let port = node.listeners.first?.address.split(separator: ":").last.flatMap({ Int($0) }) else {
                throw TestFailure("the listener has no port")
            }
            return port
        }
        for index in 0..<count {
            var options = NodeOptions(version: "test", shards: shards)
            options.name = "n\(index + 1)@127.0.0.1"
            options.listeners = [ListenerOptions(kind: .tcp, name: "test", host: "127.0.0.1", port: 0)]
            options.mqtt = zone
            if let durability {
                directories.append(StoreDirectory())
                options.storage = directories.last.map { StorageOptions(directory: $0.path) }
                options.storage?.durability = durability
            }
            options.heartbeatInterval = 0
            options.systemMessageInterval = 0
            self.options.append(options)
            meshes.append(network.makeMesh(options.name))
            nodes.append(makeNode(options))
            ports.append(try startNode(nodes[index], meshes[index], options))
        }
        network.connectAll()
        settle()
    }

    private func makeNode(_ options: NodeOptions) -> BrokerNode {
        var logger = Logger(label: options.name)
        logger.logLevel = .error
        return BrokerNode(options, logger: logger)
    }

    /// Ends a node and starts it anew on what it had stored, with another port; linked again by ``LocalNetwork/connectAll()``.
    func restart(_ node: Int) throws {
        isolate(node)
        nodes[node].stop()
        nodes[node] = makeNode(options[node])
        ports[node] = try startNode(nodes[node], meshes[node], options[node])
    }

    /// Waits until all nodes know what the others subscribe to.
    func settle() {
        for mesh in meshes { mesh.settle() }
        for node in nodes {
            let others = Set(nodes.map(\.name)).subtracting([node.name])
            _ = node.awaitRoutes(of: others, until: node.runtime.now + 30_000)
        }
        for mesh in meshes { mesh.settle() }
    }

    /// What the nodes say of their clients, for messages of failures.
    var state: String {
        nodes.map { node in
            node.clients.map { client in
                "\(node.name) \(client.clientID) \(client.isConnected ? "in" : "away") \(client.subscriptions.map(\.filter))"
                    + " queued \(client.queued) inflight \(client.inflight) delivered \(client.statistics.delivered)"
                    + " enqueued \(client.statistics.enqueued) dropped \(client.statistics.dropped) shard \(client.shard)"
            }.joined(separator: "\n")
        }.joined(separator: "\n")
    }

    fileprivate func stop() {
        for mesh in meshes { network.cutAll(of: mesh) }
        for mesh in meshes { mesh.settle() }
        for node in nodes { node.stop() }
        for mesh in meshes { mesh.settle() }
    }

    /// Takes a node out of the network as if it had died.
    func isolate(_ node: Int) {
        network.cutAll(of: meshes[node])
        for mesh in meshes { mesh.settle() }
    }

    func metric(_ name: String) -> Int { nodes.reduce(0) { $0 + $1.metric(name) } }
}

func withCluster(
    _ count: Int, shards: Int = 2, zone: MQTTZone = MQTTZone(), durability: Durability? = nil,
    highWaterMark: Int? = nil, comparisonInterval: Int64 = 30_000, _ body: (TestCluster) throws -> Void
) throws {
    let cluster = TestCluster()
    defer { cluster.stop() }
    try cluster.start(
        count, shards: shards, zone: zone, durability: durability, highWaterMark: highWaterMark,
        comparisonInterval: comparisonInterval)
    try body(cluster)
}
