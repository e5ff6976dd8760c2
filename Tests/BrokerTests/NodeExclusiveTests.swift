import Broker
import MQTTCodec
import Storage
import Testing

/// `$exclusive/…` on nodes that are linked in one process. [ADR-0019]
@Suite struct NodeExclusiveTests {
    private static let filter = "$exclusive/job"

    private func withNodes(_ count: Int, durability: Durability? = nil, _ body: (TestCluster) throws -> Void) throws {
        var zone = MQTTZone()
        zone.topics.exclusiveSubscription = true
        try withCluster(count, zone: zone, durability: durability, body)
    }

    private func enter(
        _ cluster: TestCluster, _ node: Int, _ clientID: String, cleanStart: Bool = true, expiry: UInt32 = 0
    ) throws -> TestClient {
        let client = try cluster.client(node, clientID, cleanStart: cleanStart, expiry: expiry)
        try pump([client], "\(clientID) is in") { client.connack != nil }
        return client
    }

    /// - Returns: whether the client got the filter.
    private func subscribe(_ client: TestClient) throws -> Bool {
        let refused = client.refusedSubscriptions.count
        let before = client.subacks
        client.subscribe(Self.filter, qos: .atLeastOnce)
        try pump([client], "SUBACK") { client.subacks > before }
        return client.refusedSubscriptions.count == refused
    }

    private func holders(_ node: BrokerNode) -> [String] { node.exclusiveSubscriptions().value.map(\.clientID) }

    @Test func `a filter that a client of another node has is refused until it is free`() throws {
        try withNodes(3) { cluster in
            let clients = try (0..<3).map { try enter(cluster, $0, "client-\($0)") }
            #expect(try subscribe(clients[0]))
            #expect(try subscribe(clients[0]), "once more")
            #expect(try !subscribe(clients[1]))
            #expect(clients[1].refusedSubscriptions == [.quotaExceeded])
            for node in cluster.nodes { #expect(holders(node) == ["client-0"]) }
            clients[0].send(.unsubscribe(UnsubscribePacket(packetIdentifier: 7, filters: [Self.filter])))
            try pump(clients, "it is free") { holders(cluster.nodes[2]).isEmpty }
            #expect(try subscribe(clients[2]))
            clients[2].end()
            try pump([], "the end of a session frees it") { holders(cluster.nodes[0]).isEmpty }
            #expect(try subscribe(clients[1]))
        }
    }

    @Test func `of two clients that subscribe in one moment on two nodes one gets the filter`() throws {
        try withNodes(2) { cluster in
            let clients = try (0..<2).map { try enter(cluster, $0, "client-\($0)") }
            for round in 1...50 {
                for client in clients { client.subscribe(Self.filter, qos: .atLeastOnce) }
                try pump(clients, "both are answered") { clients.allSatisfy { $0.subacks == round } }
                #expect(clients.reduce(0) { $0 + $1.refusedSubscriptions.count } == round)
                for client in clients {
                    client.send(.unsubscribe(UnsubscribePacket(packetIdentifier: 7, filters: [Self.filter])))
                }
                try pump(clients, "it is free") { holders(cluster.nodes[0]).isEmpty }
            }
        }
    }

    @Test func `a session keeps its filter while its client is offline`() throws {
        try withNodes(3, durability: .process) { cluster in
            let first = try enter(cluster, 0, "client", cleanStart: false, expiry: 3600)
            #expect(try subscribe(first))
            let other = try enter(cluster, 2, "other")
            first.end()
            try pump([], "the client is offline") { cluster.nodes[0].clients.allSatisfy { !$0.isConnected } }
            #expect(try !subscribe(other))
            #expect(holders(cluster.nodes[1]) == ["client"])
        }
    }

    @Test func `of two clients with one filter after a partition the first keeps it, and the other is told`() throws {
        try withNodes(2, durability: .process) { cluster in
            let first = try enter(cluster, 0, "first")
            #expect(try subscribe(first))
            cluster.isolate(0)
            let second = try enter(cluster, 1, "second", cleanStart: false, expiry: 3600)
            #expect(try subscribe(second))
            cluster.network.connectAll()
            try pump([first, second], "one has to go") { second.disconnect != nil }
            #expect(second.disconnect?.reason == .quotaExceeded)
            #expect(first.disconnect == nil)
            for node in cluster.nodes { #expect(holders(node) == ["first"]) }
            let back = try enter(cluster, 1, "second", cleanStart: false, expiry: 3600)
            #expect(cluster.nodes[1].clients.first { $0.clientID == "second" }?.subscriptions.isEmpty == true)
            #expect(try !subscribe(back))
        }
    }

    @Test func `a node that is silent is waited for until it is down`() throws {
        try withNodes(2) { cluster in
            let client = try enter(cluster, 0, "client")
            cluster.meshes[1].hold()
            client.subscribe(Self.filter, qos: .atLeastOnce)
            client.send(.pingreq)
            try pump([client], "it is asked for") { cluster.nodes[0].metric("packets.subscribe.received") == 1 }
            #expect((client.subacks, client.pongs) == (0, 0))
            cluster.isolate(1)
            try pump([client], "SUBACK") { client.subacks == 1 && client.pongs == 1 }
            #expect(client.refusedSubscriptions.isEmpty)
            cluster.meshes[1].release()
        }
    }

    @Test func `what a node had that is gone is free, and stays with who got it when that node is back`() throws {
        try withNodes(2, durability: .process) { cluster in
            let first = try enter(cluster, 0, "first", cleanStart: false, expiry: 3600)
            #expect(try subscribe(first))
            cluster.isolate(0)
            let second = try enter(cluster, 1, "second")
            #expect(try subscribe(second))
            try cluster.restart(0)
            cluster.network.connectAll()
            try pump([second], "the older session has lost it") {
                cluster.nodes[0].clients.contains { $0.clientID == "first" && $0.subscriptions.isEmpty }
            }
            #expect(holders(cluster.nodes[0]) == ["second"])
            #expect(second.disconnect == nil)
        }
    }

    @Test func `an operator lets others have a filter from any node`() throws {
        try withNodes(2) { cluster in
            let clients = try (0..<2).map { try enter(cluster, $0, "client-\($0)") }
            #expect(try subscribe(clients[0]))
            #expect(cluster.nodes[1].releaseExclusive("job").value)
            #expect(!cluster.nodes[1].releaseExclusive("job").value)
            #expect(try subscribe(clients[1]))
            #expect(holders(cluster.nodes[0]) == ["client-1"])
            #expect(clients[0].disconnect == nil)
        }
    }

    @Test func `an exclusive automatic subscription goes to one client of all nodes`() throws {
        var zone = MQTTZone()
        zone.topics.autoSubscriptions = [AutoSubscription(topic: Self.filter, qos: 1)]
        try withCluster(2, zone: zone) { cluster in
            let first = try enter(cluster, 0, "first")
            try pump([first], "it has the filter") { holders(cluster.nodes[1]) == ["first"] }
            let second = try enter(cluster, 1, "second")
            second.send(.pingreq)
            try pump([second], "it goes on without") { second.pongs == 1 }
            #expect(holders(cluster.nodes[1]) == ["first"])
            #expect(cluster.nodes[1].clients.first?.subscriptions.isEmpty == true)
        }
    }
}
