import Broker
import Glibc
import MQTTCodec
import Storage
import Testing

/// Sessions that change nodes while a third one has messages for them, or has lost its links. [ADR-0013]
@Suite struct NodeFlushTests {
    private static let kept: UInt32 = 3600

    /// Three nodes; a client with a persistent session on the first one has gone, and a publisher is on the third.
    private func withAbsentee(
        _ body: (TestCluster, _ absentee: TestClient, _ publisher: TestClient) throws -> Void
    ) throws {
        try withCluster(3, durability: .process) { cluster in
            let absentee = try cluster.client(0, "absentee", expiry: Self.kept)
            absentee.subscribe("t/#", qos: .exactlyOnce)
            let publisher = try cluster.client(2, "publisher")
            try pump([absentee, publisher], "both are in") { absentee.subacks == 1 && publisher.connack != nil }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [absentee])
            try pump([absentee, publisher], "the probes are over") { publisher.unacknowledged.isEmpty }
            absentee.end()
            absentee.state.messages = []
            // The second node knows of the session.
            for mesh in cluster.meshes { mesh.settle() }
            try body(cluster, absentee, publisher)
        }
    }

    private func publish(_ count: Int, _ topic: String, _ publisher: TestClient) throws {
        for number in 0..<count {
            publisher.publish(topic, "\(number)", qos: number % 2 == 0 ? .atLeastOnce : .exactlyOnce)
            if publisher.unacknowledged.count >= 30 {
                try pump([publisher], "there is room") { publisher.unacknowledged.count < 15 }
            }
        }
        try pump([publisher], "all is acknowledged") { publisher.unacknowledged.isEmpty }
    }

    private func numbers(_ client: TestClient) -> [Int] { client.state.messages.compactMap { Int($0.payload) } }

    /// What is lost with the link: the question to the third node, or its answer to the one that has the session.
    @Test(arguments: [true, false])
    func `a session comes though a link is renewed while the third node is asked for what it has sent`(
        _ isQuestion: Bool
    ) throws {
        try withAbsentee { cluster, absentee, publisher in
            let (deaf, silent) = isQuestion ? (2, 1) : (0, 2)
            cluster.meshes[deaf].hold(from: cluster.meshes[silent])
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            let other = try cluster.client(1, "other")
            try pump([other], "the node has turned to it") { other.connack != nil }
            usleep(200_000)
            try pump([back], "nothing") { true }
            #expect(back.connack == nil, "the session waits for the third node")
            cluster.network.cut(cluster.meshes[deaf], cluster.meshes[silent])
            cluster.network.connect(cluster.meshes[deaf], cluster.meshes[silent])
            cluster.meshes[deaf].release()
            try pump([back], "its session has come") { back.connack != nil }
            #expect(back.connack?.sessionPresent == true)
            publisher.publish("t/1", "1", qos: .atLeastOnce)
            try pump([back, publisher], "messages are acknowledged") { publisher.unacknowledged.isEmpty }
        }
    }

    @Test func `what a third node still has on disk for the session's node moves with it`() throws {
        try withAbsentee { cluster, absentee, publisher in
            cluster.network.cut(cluster.meshes[0], cluster.meshes[2])
            for mesh in cluster.meshes { mesh.settle() }
            try publish(4000, "t/1", publisher)
            cluster.meshes[0].hold(from: cluster.meshes[2])
            cluster.network.connectAll()
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            let other = try cluster.client(1, "other")
            try pump([other], "the node has turned to it") { other.connack != nil }
            cluster.meshes[0].release()
            try pump([back], "all has come: \(numbers(back).count)") { numbers(back).count >= 4000 }
            #expect(back.connack?.sessionPresent == true)
            #expect(numbers(back) == Array(0..<4000))
        }
    }

    /// Its disk is full, and takes nothing any more, not even from other nodes.
    private func fillDisk(of node: Int, _ cluster: TestCluster, _ publisher: TestClient) throws {
        cluster.disks[node].fill()
        let padding = String(repeating: "x", count: 100_000)
        let before = cluster.nodes[node].metric("messages.storage.refused")
        try pump([publisher], "the disk takes nothing") {
            if publisher.unacknowledged.count < 5 { publisher.publish("t/fill", padding, qos: .atLeastOnce) }
            return publisher.isEnded || cluster.nodes[node].metric("messages.storage.refused") > before
        }
    }

    /// The node refuses it before it is asked for the session, or while it waits for it.
    @Test(arguments: [true, false])
    func `what a third node has on disk moves with the session though its node's disk is full`(_ isEarly: Bool) throws {
        try withAbsentee { cluster, absentee, publisher in
            try fillDisk(of: 0, cluster, try cluster.client(2, "filler"))
            cluster.network.cut(cluster.meshes[0], cluster.meshes[2])
            for mesh in cluster.meshes { mesh.settle() }
            try publish(4000, "t/1", publisher)
            let refused = cluster.nodes[0].metric("messages.storage.refused")
            if !isEarly { cluster.meshes[0].hold(from: cluster.meshes[2]) }
            cluster.network.connectAll()
            if isEarly {
                try waitFor("a page is refused") {
                    cluster.nodes[0].metric("messages.storage.refused") > refused
                }
            }
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            let other = try cluster.client(1, "other")
            try pump([other], "the node has turned to it") { other.connack != nil }
            cluster.meshes[0].release()
            try pump([back], "it is in") { back.connack != nil }
            #expect(back.connack?.sessionPresent == true)
            publisher.publish("t/1", "4000", qos: .exactlyOnce)
            try pump([back, publisher], "the last message") { numbers(back).last == 4000 }
            #expect(numbers(back) == Array(0...4000))
        }
    }

    /// More than is taken in within one turn of the loop, or sent in one part.
    @Test func `a session of some megabytes comes whole and in order while more is published`() throws {
        try withAbsentee { cluster, absentee, publisher in
            let padding = String(repeating: "x", count: 20_000)
            var sent = 0
            func publishNext() {
                publisher.publish("t/1", "\(sent) \(padding)", qos: sent % 2 == 0 ? .atLeastOnce : .exactlyOnce)
                sent += 1
            }
            try pump([publisher], "all waits") {
                while sent < 300, publisher.unacknowledged.count < 20 { publishNext() }
                return sent == 300 && publisher.unacknowledged.isEmpty
            }
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            try pump([back, publisher], "it is in") {
                if publisher.unacknowledged.count < 5 { publishNext() }
                return back.connack != nil
            }
            #expect(back.connack?.sessionPresent == true)
            try pump([back, publisher], "all has come") {
                publisher.unacknowledged.isEmpty && back.state.messages.count >= sent
            }
            let numbers = back.state.messages.compactMap { $0.payload.split(separator: " ").first.flatMap { Int($0) } }
            #expect(numbers == Array(0..<sent))
        }
    }

    /// Another session of that node is what it waits for on disk. The client comes before the link is back, or when the node still catches up.
    @Test(arguments: [true, false])
    func `a session that comes to a node does not get what had waited there for others`(_ isEarly: Bool) throws {
        try withAbsentee { cluster, absentee, publisher in
            let client = try cluster.client(1, "client", expiry: Self.kept)
            client.subscribe("t/#", qos: .exactlyOnce)
            try pump([client], "it is in") { client.subacks == 1 }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [client])
            var count = 0
            func publishMore(to client: TestClient? = nil) throws {
                for _ in 0..<30 {
                    publisher.publish("t/1", "\(count)", qos: count % 2 == 0 ? .atLeastOnce : .exactlyOnce)
                    count += 1
                }
                try pump([publisher] + (client.map { [$0] } ?? []), "all is acknowledged") {
                    guard let client else { return publisher.unacknowledged.isEmpty }
                    return publisher.unacknowledged.isEmpty && numbers(client).count == count
                        && cluster.nodes[1].clients.allSatisfy { $0.inflight == 0 }
                }
            }
            cluster.network.cut(cluster.meshes[0], cluster.meshes[2])
            for mesh in cluster.meshes { mesh.settle() }
            try publishMore(to: client)
            cluster.meshes[0].hold(from: cluster.meshes[2])
            if !isEarly {
                cluster.network.connectAll()
                for mesh in cluster.meshes { mesh.settle() }
                try publishMore(to: client)
            }
            let moved = try cluster.client(0, "client", cleanStart: false, expiry: Self.kept, state: client.state)
            try pump([client, moved], "it moves on") { moved.connack != nil }
            #expect(moved.connack?.sessionPresent == true)
            if isEarly {
                try publishMore()
                cluster.network.connectAll()
            }
            cluster.meshes[0].release()
            let back = try cluster.client(0, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            try pump([moved, back], "the other session has what waited") { numbers(back).count >= count }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [moved, back])
            for client in [moved, back] { #expect(numbers(client) == Array(0..<count)) }
        }
    }

    @Test func `a session that could not take along what waited for it finds it when it comes back`() throws {
        try withAbsentee { cluster, absentee, publisher in
            cluster.network.cut(cluster.meshes[0], cluster.meshes[2])
            for mesh in cluster.meshes { mesh.settle() }
            try publish(30, "t/1", publisher)
            let moved = try cluster.client(1, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            try pump([moved], "its node gives it up after a while") { moved.connack != nil }
            #expect(moved.connack?.sessionPresent == true)
            cluster.meshes[0].hold(from: cluster.meshes[2], lane: .messages)
            cluster.network.connectAll()
            cluster.settle()
            let back = try cluster.client(0, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            try pump([back], "it comes back") { back.connack != nil }
            cluster.meshes[0].release()
            try pump([back], "all has come") { numbers(back).count >= 30 }
            #expect(numbers(back) == Array(0..<30))
        }
    }

    /// After an outage links come up one after another.
    @Test func `a session waits for a node that reaches it where it is and not where it goes`() throws {
        try withAbsentee { cluster, absentee, publisher in
            cluster.network.cut(cluster.meshes[1], cluster.meshes[2])
            for mesh in cluster.meshes { mesh.settle() }
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state)
            // Time enough for it to move.
            let until = ContinuousClock.now + .seconds(1)
            try pump([back], "it moves, or waits") { back.connack != nil || ContinuousClock.now > until }
            try publish(30, "t/1", publisher)
            cluster.network.connectAll()
            try pump([back], "all has come") { numbers(back).count >= 30 }
            #expect(numbers(back) == Array(0..<30))
        }
    }

    @Test func `two sessions that change places do not wait for each other's messages`() throws {
        try withAbsentee { cluster, absentee, publisher in
            let second = try cluster.client(1, "second", expiry: Self.kept)
            second.subscribe("t/#", qos: .exactlyOnce)
            try pump([second], "it is in") { second.subacks == 1 }
            try awaitRoutes(cluster, probe: "t/probe", [publisher], [second])
            second.end()
            second.state.messages = []
            for node in 0..<2 { cluster.network.cut(cluster.meshes[2], cluster.meshes[node]) }
            for mesh in cluster.meshes { mesh.settle() }
            try publish(4000, "t/1", publisher)
            cluster.network.connectAll()
            let back = [
                try cluster.client(1, "absentee", cleanStart: false, expiry: Self.kept, state: absentee.state),
                try cluster.client(0, "second", cleanStart: false, expiry: Self.kept, state: second.state),
            ]
            try pump(back, "all has come: \(back.map { numbers($0).count })") {
                back.allSatisfy { numbers($0).count >= 4000 }
            }
            for client in back { #expect(numbers(client) == Array(0..<4000)) }
        }
    }
}
