import Broker
import MQTTCodec
import Storage
import Testing

/// Clients with sessions on two nodes, as an outage leaves them. [ADR-0013]
@Suite struct NodeDoubleSessionTests {
    private static let kept: UInt32 = 3600

    private func payloads(_ client: TestClient) -> [String] { client.state.messages.map(\.payload) }

    /// A client whose node is lost has begun anew on another one; a publisher is on a third.
    private func withSecondSession(
        _ body: (TestCluster, _ first: TestClient, _ second: TestClient, _ publisher: TestClient) throws -> Void
    ) throws {
        try withCluster(3, durability: .process) { cluster in
            let first = try cluster.client(0, "client", cleanStart: false, expiry: Self.kept)
            first.subscribe("t/#", qos: .exactlyOnce)
            let publisher = try cluster.client(2, "publisher")
            try pump([first, publisher], "both are in") { first.subacks == 1 && publisher.connack != nil }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [first])
            first.end()
            cluster.isolate(0)
            let second = try cluster.client(1, "client", cleanStart: false, expiry: Self.kept)
            try pump([second], "it is in") { second.connack != nil }
            #expect(second.connack?.sessionPresent == false)
            try body(cluster, first, second, publisher)
        }
    }

    @Test func `what the new session has had during the outage does not come again from the old one`() throws {
        try withSecondSession { cluster, _, second, publisher in
            publisher.publish("t/1", "before", qos: .exactlyOnce)
            try pump([publisher], "it is kept for the old session") { publisher.unacknowledged.isEmpty }
            second.subscribe("t/#", qos: .exactlyOnce)
            try pump([second], "it subscribes") { second.subacks == 1 }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [second])
            for number in 0..<50 {
                publisher.publish("t/1", "\(number)", qos: number % 2 == 0 ? .exactlyOnce : .atLeastOnce)
            }
            try pump([publisher, second], "all has come") {
                publisher.unacknowledged.isEmpty && payloads(second).contains("49")
            }
            cluster.network.connectAll()
            try pump([publisher, second], "one session is left") {
                cluster.nodes[0].clients.allSatisfy { $0.clientID != "client" }
            }
            publisher.publish("t/1", "end", qos: .atLeastOnce)
            try pump([publisher, second], "the last one comes") { payloads(second).contains("end") }
            let numbers = payloads(second).compactMap(Int.init)
            #expect(numbers == Array(0..<50))
            #expect(payloads(second).filter { $0 == "before" }.count == 1)
        }
    }

    /// Where the client goes during the outage, and where it comes to afterwards: to the node with its older session, the one with the
    /// newer, or one that has none.
    @Test(arguments: [1, 2], [0, 1, 2])
    func `a client that moves on has each message once`(_ meanwhile: Int, _ afterwards: Int) throws {
        try withSecondSession { cluster, _, second, publisher in
            publisher.publish("t/1", "before", qos: .exactlyOnce)
            try pump([publisher], "it is kept for the old session") { publisher.unacknowledged.isEmpty }
            second.subscribe("t/#", qos: .exactlyOnce)
            try pump([second], "it subscribes") { second.subacks == 1 }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [second])
            func publish(_ numbers: Range<Int>, to client: TestClient) throws {
                for number in numbers {
                    publisher.publish("t/1", "\(number)", qos: number % 2 == 0 ? .exactlyOnce : .atLeastOnce)
                }
                try pump([publisher, client], "all has come") {
                    publisher.unacknowledged.isEmpty && payloads(client).contains("\(numbers.upperBound - 1)")
                }
            }
            try publish(0..<50, to: second)
            let third = try cluster.client(
                meanwhile, "client", cleanStart: false, expiry: Self.kept, state: second.state)
            try pump([second, third], "it moves on") { third.connack != nil }
            #expect(third.connack?.sessionPresent == true)
            try publish(50..<100, to: third)
            cluster.network.connectAll()
            // The node that the client comes to knows of both sessions.
            cluster.settle()
            let fourth = try cluster.client(
                afterwards, "client", cleanStart: false, expiry: Self.kept, state: second.state)
            try pump([third, fourth], "it is back") { fourth.connack != nil }
            #expect(fourth.connack?.sessionPresent == true)
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [fourth])
            try publish(100..<110, to: fourth)
            try pump([fourth], "one session is left") {
                cluster.nodes.reduce(0) { $0 + $1.clients.count { $0.clientID == "client" } } == 1
            }
            let received = payloads(fourth)
            // Those with QoS 1 whose acknowledgement a connection's end has cut off may come twice: these are the last of a connection.
            let numbers = received.compactMap(Int.init)
            #expect(Set(numbers) == Set(0..<110) && numbers.count < 170)
            #expect(numbers.filter { $0 % 2 == 0 }.sorted() == Array(stride(from: 0, to: 110, by: 2)))
            #expect(received.filter { $0 == "before" }.count == 1)
        }
    }

    /// The third node's disk has the same messages for the node of the older session, which the newer one comes to.
    @Test func `what comes late for the older session is not given to the one that takes its place`() throws {
        try withSecondSession { cluster, _, second, publisher in
            publisher.publish("t/1", "before", qos: .exactlyOnce)
            second.subscribe("t/#", qos: .exactlyOnce)
            try pump([second, publisher], "it subscribes") { second.subacks == 1 && publisher.unacknowledged.isEmpty }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [second])
            for number in 0..<30 { publisher.publish("t/1", "\(number)", qos: .exactlyOnce) }
            try pump([publisher, second], "all has come, and is acknowledged") {
                publisher.unacknowledged.isEmpty && payloads(second).contains("29")
                    && cluster.nodes[1].clients.allSatisfy { $0.inflight == 0 }
            }
            cluster.meshes[0].hold(from: cluster.meshes[2])
            cluster.network.connectAll()
            #expect(cluster.nodes[0].awaitRoutes(of: [cluster.nodes[1].name], until: .now + .seconds(30)).isEmpty)
            let third = try cluster.client(0, "client", cleanStart: false, expiry: Self.kept, state: second.state)
            try pump([second], "its node gives the session away") { second.disconnect != nil }
            for mesh in cluster.meshes.reversed() { mesh.settle() }
            let other = try cluster.client(0, "other")
            try pump([other], "the node has turned to it") { other.connack != nil }
            cluster.meshes[0].release()
            try pump([third], "it is in") { third.connack != nil }
            #expect(third.connack?.sessionPresent == true)
            publisher.publish("t/1", "30", qos: .exactlyOnce)
            try pump([third, publisher], "the last one comes") { payloads(third).contains("30") }
            #expect(payloads(third).compactMap(Int.init) == Array(0...30))
            #expect(payloads(third).filter { $0 == "before" }.count == 1)
        }
    }

    @Test func `what a third node has for the older session comes along though its link is the last to come up`() throws
    {
        try withSecondSession { cluster, _, second, publisher in
            publisher.publish("t/1", "before", qos: .exactlyOnce)
            try pump([publisher], "it is kept for the old session") { publisher.unacknowledged.isEmpty }
            cluster.network.connect(cluster.meshes[0], cluster.meshes[1])
            // Time enough for the two nodes to make one session of them.
            let until = ContinuousClock.now + .seconds(2)
            try pump([second], "the older session goes, or waits") {
                cluster.nodes[0].clients.isEmpty || ContinuousClock.now > until
            }
            cluster.network.connectAll()
            try pump([second], "it comes") { payloads(second).contains("before") }
        }
    }

    @Test func `some megabytes that wait in the old session reach the new one, each message once`() throws {
        try withSecondSession { cluster, _, second, publisher in
            let padding = String(repeating: "x", count: 20_000)
            var sent = 0
            try pump([publisher], "all is kept for the old session") {
                while sent < 200, publisher.unacknowledged.count < 20 {
                    publisher.publish("t/1", "\(sent) \(padding)", qos: .exactlyOnce)
                    sent += 1
                }
                return sent == 200 && publisher.unacknowledged.isEmpty
            }
            cluster.network.connectAll()
            // Probes that were under way at the outage may come, too.
            func numbers() -> [Int] {
                payloads(second).compactMap { Int($0.prefix { $0 != " " }) }
            }
            try pump([second], "all has come") { numbers().count >= 200 }
            #expect(numbers() == Array(0..<200))
        }
    }

    /// Where the client comes to in the end: to the node with its older session, or to one that has none.
    @Test(arguments: [0, 2])
    func `a client that finds its older session has what it subscribed to in the newer one`(_ node: Int) throws {
        try withSecondSession { cluster, _, second, publisher in
            second.subscribe("new/#", qos: .atLeastOnce)
            try pump([second], "it subscribes") { second.subacks == 1 }
            try awaitRoutes(cluster, probe: "new/probe", [publisher], [second])
            second.end()
            publisher.publish("new/1", "waits", qos: .atLeastOnce)
            try pump([publisher], "it is kept") { publisher.unacknowledged.isEmpty }
            cluster.network.connectAll()
            // The node that the client comes to knows of both sessions.
            cluster.settle()
            let third = try cluster.client(node, "client", cleanStart: false, expiry: Self.kept)
            try pump([third, publisher], "what waited comes") { payloads(third).contains("waits") }
            #expect(third.connack?.sessionPresent == true)
            try awaitRoutes(cluster, probe: "new/probe", [publisher], [third])
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [third])
        }
    }

    /// Which of the two sessions the client comes to, on a node that sees one of them at first.
    @Test(arguments: [0, 1])
    func `a client that comes back to one of its sessions has what it subscribed to in both`(_ found: Int) throws {
        try withSecondSession { cluster, _, second, _ in
            second.subscribe("new/#", qos: .atLeastOnce)
            try pump([second], "it subscribes") { second.subacks == 1 }
            second.end()
            let (here, there) = (cluster.meshes[2], cluster.meshes[found])
            cluster.isolate(2)
            cluster.network.connect(here, there)
            #expect(cluster.nodes[2].awaitRoutes(of: [cluster.nodes[found].name], until: .now + .seconds(30)).isEmpty)
            let third = try cluster.client(2, "client", cleanStart: false, expiry: Self.kept)
            try pump([third], "it is in") { third.connack != nil }
            #expect(third.connack?.sessionPresent == true)
            cluster.network.connectAll()
            try pump([third], "one session is left") { cluster.subscriptions(of: "client").count == 1 }
            #expect(cluster.subscriptions(of: "client") == [["new/#", "t/#"]])
        }
    }

    @Test func `a client that was told to begin anew has nothing of what it subscribed to before`() throws {
        try withSecondSession { cluster, _, second, _ in
            second.subscribe("new/#", qos: .atLeastOnce)
            try pump([second], "it subscribes") { second.subacks == 1 }
            cluster.network.connectAll()
            try pump([second], "one session is left") { cluster.subscriptions(of: "client").count == 1 }
            #expect(cluster.subscriptions(of: "client") == [["new/#"]])
        }
    }

    @Test func `a client whose other node does not answer is told so, and finds its session later`() throws {
        try withCluster(2, durability: .process) { cluster in
            let first = try cluster.client(0, "client", cleanStart: false, expiry: Self.kept)
            first.subscribe("t", qos: .atLeastOnce)
            let publisher = try cluster.client(1, "publisher")
            try pump([first, publisher], "both are in") { first.subacks == 1 && publisher.connack != nil }
            try awaitRoutes(cluster, probe: "t", [publisher], [first])
            first.end()
            cluster.meshes[0].hold()
            let second = try cluster.client(1, "client", cleanStart: false, expiry: Self.kept)
            try pump([second], "it is refused") { second.connack != nil }
            #expect(second.connack?.reason == .serverUnavailable)
            cluster.meshes[0].release()
            let third = try cluster.client(1, "client", cleanStart: false, expiry: Self.kept)
            try pump([third], "it is in") { third.connack != nil }
            #expect(third.connack?.sessionPresent == true)
        }
    }
}

extension TestCluster {
    /// The filters of each session that the client has on any node.
    fileprivate func subscriptions(of clientID: String) -> [[String]] {
        nodes.flatMap(\.clients).filter { $0.clientID == clientID }.map { $0.subscriptions.map(\.filter).sorted() }
    }
}
