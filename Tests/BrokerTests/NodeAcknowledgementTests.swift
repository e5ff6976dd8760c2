import Broker
import Cluster
import MQTTCodec
import Storage
import Testing

/// What an acknowledgement says of persistent sessions on other nodes. [ADR-0009]
@Suite struct NodeAcknowledgementTests {
    /// A session on the second node that is there without its client, and a publisher on the first that knows of it.
    private func withAbsentee(
        _ body: (TestCluster, _ publisher: TestClient, _ absentee: TestClient) throws -> Void
    ) throws {
        try withCluster(2, durability: .process) { cluster in
            let absentee = try cluster.client(1, "absentee", expiry: 3600)
            absentee.subscribe("kept/#", qos: .exactlyOnce)
            let publisher = try cluster.client(0, "publisher", expiry: 3600)
            let all = [absentee, publisher]
            try pump(all, "both are in") { absentee.subacks == 1 && publisher.connack != nil }
            try awaitRoutes(cluster, probe: "kept/probe", [publisher], [absentee])
            try pump(all, "the probes are over") { publisher.unacknowledged.isEmpty }
            try letDiversionEnd(cluster, publisher)
            absentee.end()
            absentee.state.messages = []
            try body(cluster, publisher, absentee)
        }
    }

    /// What is for a node that has just been linked goes by the disk until that is empty; from then on over the link.
    private func letDiversionEnd(_ cluster: TestCluster, _ publisher: TestClient) throws {
        cluster.settle()
        for round in 0..<3 {
            publisher.publish("elsewhere/\(round)", "x", qos: .atLeastOnce)
            try pump([publisher], "a turn of the publisher's shard") { publisher.unacknowledged.isEmpty }
        }
    }

    /// Gives the publisher's node ample time to say what it should not.
    private func letOthersPublish(_ cluster: TestCluster, _ watched: [TestClient]) throws {
        let other = try cluster.client(0, "other")
        for round in 0..<50 {
            other.publish("elsewhere/\(round)", "x", qos: .atLeastOnce)
            try pump(watched + [other], "another client is answered") {
                other.connack != nil && other.unacknowledged.isEmpty
            }
        }
    }

    private func payloads(_ client: TestClient) -> [String] {
        client.state.messages.map(\.payload).filter { !$0.hasPrefix("probe") }
    }

    @Test(arguments: [QoS.atLeastOnce, .exactlyOnce])
    func `a publisher is answered once the other node has stored the message for a session there`(_ qos: QoS) throws {
        try withAbsentee { cluster, publisher, absentee in
            cluster.meshes[1].hold()
            publisher.publish("kept/1", "1", qos: qos)
            try letOthersPublish(cluster, [publisher])
            #expect(publisher.unacknowledged.count == 1)
            cluster.meshes[1].release()
            try pump([publisher], "the acknowledgement") { publisher.unacknowledged.isEmpty }
            #expect(publisher.lastAcknowledgement == .success)
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: 3600, state: absentee.state)
            try pump([back], "the message") { payloads(back) == ["1"] }
        }
    }

    /// As clients do that have one message under way at a time.
    @Test func `messages that came by one identifier are each known when they come again`() throws {
        try withAbsentee { cluster, publisher, absentee in
            cluster.isolate(1)
            for number in 0..<5 {
                publisher.publish("kept/1", "\(number)", identifier: 60_001)
                try pump([publisher], "it is kept") { publisher.unacknowledged.isEmpty }
            }
            // The other node stores them, and is not heard.
            cluster.meshes[0].hold(from: cluster.meshes[1], lane: .messages)
            cluster.network.connectAll()
            try pump([publisher], "they are stored") {
                cluster.nodes[1].clients.contains { $0.clientID == "absentee" && $0.queued >= 5 }
            }
            cluster.isolate(1)
            cluster.network.connectAll()
            cluster.meshes[0].release()
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: 3600, state: absentee.state)
            try awaitRoutes(cluster, probe: "kept/probe", [publisher], [back])
            #expect(payloads(back) == (0..<5).map(String.init))
        }
    }

    /// What waits on disk is sent in pages, each of which is answered as a whole, though it is larger than what shards send each other else.
    @Test func `large messages whose answers are lost do not come twice`() throws {
        try withAbsentee { cluster, publisher, absentee in
            let padding = String(repeating: "x", count: 40_000)
            cluster.isolate(1)
            for number in 0..<8 { publisher.publish("kept/1", "\(number) \(padding)", qos: .exactlyOnce) }
            try pump([publisher], "they are kept") { publisher.unacknowledged.isEmpty }
            cluster.meshes[0].hold(from: cluster.meshes[1], lane: .messages)
            cluster.network.connectAll()
            try pump([publisher], "a page is stored") {
                cluster.nodes[1].clients.contains { $0.clientID == "absentee" && $0.queued >= 4 }
            }
            cluster.isolate(1)
            cluster.network.connectAll()
            cluster.meshes[0].release()
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: 3600, state: absentee.state)
            try awaitRoutes(cluster, probe: "kept/probe", [publisher], [back])
            #expect(payloads(back).map { $0.prefix(1) } == (0..<8).map { "\($0)" })
        }
    }

    @Test func `a message is no older one by the same identifier though its node was restarted before it took it`()
        throws
    {
        try withAbsentee { cluster, publisher, absentee in
            publisher.publish("kept/1", "first", identifier: 60_001)
            try pump([publisher], "it is stored") { publisher.unacknowledged.isEmpty }
            publisher.end()
            try cluster.restart(0)
            cluster.network.connectAll()
            cluster.settle()
            let again = try cluster.client(0, "publisher", cleanStart: false, expiry: 3600)
            try pump([again], "it is in") { again.connack?.sessionPresent == true }
            again.publishAgain("kept/1", "second", identifier: 60_001)
            try pump([again], "it is stored") { again.unacknowledged.isEmpty }
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: 3600, state: absentee.state)
            try awaitRoutes(cluster, probe: "kept/probe", [again], [back])
            #expect(payloads(back) == ["first", "second"])
        }
    }

    @Test func `nobody waits for a node whose subscribers keep nothing`() throws {
        try withCluster(2, durability: .process) { cluster in
            let subscriber = try cluster.client(1, "subscriber")
            subscriber.subscribe("live", qos: .atLeastOnce)
            let publisher = try cluster.client(0, "publisher")
            try pump([subscriber, publisher], "both are in") { subscriber.subacks == 1 && publisher.connack != nil }
            try awaitRoutes(cluster, probe: "live", [publisher], [subscriber])
            cluster.meshes[1].hold()
            publisher.publish("live", "1", qos: .atLeastOnce)
            try pump([publisher], "the acknowledgement") { publisher.unacknowledged.isEmpty }
            cluster.meshes[1].release()
        }
    }

    /// Whether it is the messages that are stuck when the node is lost, or the answers to them.
    @Test(arguments: [true, false])
    func `what a lost node has not answered, and what is published meanwhile, waits for it on disk`(
        _ hadNothing: Bool
    ) throws {
        try withAbsentee { cluster, publisher, absentee in
            cluster.meshes[hadNothing ? 1 : 0].hold()
            for number in 0..<20 {
                publisher.publish("kept/a", "\(number)", qos: number % 2 == 0 ? .atLeastOnce : .exactlyOnce)
            }
            try letOthersPublish(cluster, [publisher])
            #expect(publisher.unacknowledged.count == 20)
            cluster.isolate(1)
            cluster.meshes[hadNothing ? 1 : 0].release()
            for number in 20..<40 {
                publisher.publish("kept/a", "\(number)", qos: number % 2 == 0 ? .atLeastOnce : .exactlyOnce)
            }
            try pump([publisher], "all are acknowledged while the node is away") { publisher.unacknowledged.isEmpty }
            #expect(!publisher.isEnded)
            cluster.network.connectAll()
            for number in 40..<60 {
                publisher.publish("kept/a", "\(number)", qos: number % 2 == 0 ? .atLeastOnce : .exactlyOnce)
            }
            try pump([publisher], "the rest is acknowledged") { publisher.unacknowledged.isEmpty }
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: 3600, state: absentee.state)
            try pump([back], "the last message has come: \(payloads(back))") { payloads(back).contains("59") }
            let numbers = payloads(back).compactMap(Int.init)
            // QoS 1 may come twice, and then again in its order.
            var seen: Set<Int> = []
            #expect(numbers.filter { seen.insert($0).inserted } == Array(0..<60))
            #expect(numbers.filter { $0 % 2 == 1 }.count == 30, "QoS 2 comes once")
        }
    }

    /// What a shard was just writing for the node's former link must not leave on the new one: it comes from the disk, too.
    @Test func `a link that is replaced at any moment doubles no message of QoS 2`() throws {
        try withAbsentee { cluster, publisher, absentee in
            var sent = 0
            func publish() {
                guard publisher.unacknowledged.count < 20 else { return }
                publisher.publish("kept/a", "\(sent)", qos: .exactlyOnce)
                sent += 1
            }
            for round in 1...200 {
                try pump([publisher], "messages are on their way") {
                    publish()
                    return sent >= round * 20
                }
                cluster.network.cut(cluster.meshes[0], cluster.meshes[1])
                cluster.network.connectAll()
            }
            try pump([publisher], "all are acknowledged") { publisher.unacknowledged.isEmpty }
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: 3600, state: absentee.state)
            try pump([back], "the last message") { payloads(back).contains("\(sent - 1)") }
            #expect(payloads(back) == (0..<sent).map { "\($0)" })
        }
    }

    /// The node has stored the message for the session on one shard, and for another one that stays there; the publisher's node does not
    /// know it when the session moves and the node ends.
    @Test func `a session that has changed its shard knows after a restart what it had got`() throws {
        try withCluster(2, shards: 4, durability: .process) { cluster in
            var subscriber = try cluster.client(1, "subscriber", expiry: 3600)
            let other = try cluster.client(1, "other", expiry: 3600)
            let publisher = try cluster.client(0, "publisher", expiry: 3600)
            for client in [subscriber, other] { client.subscribe("kept/#", qos: .exactlyOnce) }
            try pump([subscriber, other, publisher], "all are in") {
                subscriber.subacks == 1 && other.subacks == 1 && publisher.connack != nil
            }
            try awaitRoutes(cluster, probe: "kept/probe", [publisher], [subscriber, other])
            try pump([subscriber, other, publisher], "the probes are over") { publisher.unacknowledged.isEmpty }
            try letDiversionEnd(cluster, publisher)
            cluster.meshes[0].hold()
            publisher.publish("kept/a", "1", qos: .exactlyOnce)
            try pump([subscriber, other, publisher], "the message") {
                payloads(subscriber) == ["1"] && payloads(other) == ["1"]
            }
            func shard() -> Int? { cluster.nodes[1].clients.first { $0.clientID == "subscriber" }?.shard }
            let before = try #require(shard())
            while shard() == before {
                let next = try cluster.client(
                    1, "subscriber", cleanStart: false, expiry: 3600, state: subscriber.state)
                try pump([next, other, publisher], "the session goes with its client") { next.connack != nil }
                subscriber = next
            }
            try cluster.restart(1)
            cluster.meshes[0].release()
            cluster.network.connectAll()
            try pump([publisher], "the acknowledgement") { publisher.unacknowledged.isEmpty }
            publisher.publish("kept/a", "2", qos: .exactlyOnce)
            let back = try [(subscriber, "subscriber"), (other, "other")].map { client, name in
                try cluster.client(1, name, cleanStart: false, expiry: 3600, state: client.state)
            }
            try pump(back + [publisher], "the next message") { back.allSatisfy { payloads($0).contains("2") } }
            for client in back { #expect(payloads(client) == ["1", "2"]) }
        }
    }

    /// Messages that go by the disk are acknowledged whatever the other node does; those over the link are not.
    @Test func `a node that is back gets its messages over the link again, however busy the publisher is`() throws {
        try withAbsentee { cluster, publisher, _ in
            cluster.isolate(1)
            publisher.publish("kept/a", "waits", qos: .atLeastOnce)
            try pump([publisher], "it is kept") { publisher.unacknowledged.isEmpty }
            cluster.network.connectAll()
            cluster.settle()
            let publishers = try (0..<20).map { try cluster.client(0, "publisher \($0)") }
            try pump(publishers, "they are in") { publishers.allSatisfy { $0.connack != nil } }
            var sent = 0
            func publish(for time: Duration) throws {
                let end = ContinuousClock.now + time
                try pump(publishers, "a while") {
                    // Never all at once, so that there is always something on its way.
                    for publisher in publishers where publisher.unacknowledged.count < 20 {
                        publisher.publish("kept/a", "\(sent)", qos: .atLeastOnce)
                        sent += 1
                    }
                    return ContinuousClock.now > end
                }
            }
            try publish(for: .seconds(1))
            cluster.meshes[1].hold()
            let before = sent
            try publish(for: .seconds(1))
            #expect(sent - before < 1000, "of \(sent)")
            cluster.meshes[1].release()
            try pump(publishers, "the acknowledgements") { publishers.allSatisfy(\.unacknowledged.isEmpty) }
        }
    }

    @Test func `who subscribes after the node's return does not get what was published before`() throws {
        try withAbsentee { cluster, publisher, absentee in
            cluster.isolate(1)
            publisher.publish("kept/1", "early", qos: .atLeastOnce)
            try pump([publisher], "it is kept") { publisher.unacknowledged.isEmpty }
            let late = try cluster.client(1, "late")
            late.subscribe("kept/#", qos: .atLeastOnce)
            try pump([late], "it subscribes") { late.subacks == 1 }
            cluster.network.connectAll()
            let back = try cluster.client(1, "absentee", cleanStart: false, expiry: 3600, state: absentee.state)
            try pump([back, late], "the message") { payloads(back) == ["early"] }
            try pump([publisher, late, back], "new ones reach both") {
                if publisher.unacknowledged.isEmpty { publisher.publish("kept/1", "new", qos: .atLeastOnce) }
                return payloads(late).contains("new")
            }
            #expect(!payloads(late).contains("early"))
        }
    }

    @Test func `a session in a shared group keeps what is left to its node [MQTT-4.8.2-5]`() throws {
        try withCluster(2, durability: .process) { cluster in
            let member = try cluster.client(1, "member", expiry: 3600)
            member.subscribe("$share/g/work", qos: .atLeastOnce)
            let publisher = try cluster.client(0, "publisher")
            try pump([member, publisher], "both are in") { member.subacks == 1 && publisher.connack != nil }
            try awaitRoutes(cluster, probe: "work", [publisher], [member])
            member.end()
            member.state.messages = []
            cluster.isolate(1)
            for number in 0..<10 { publisher.publish("work", "\(number)", qos: .atLeastOnce) }
            try pump([publisher], "all are kept") { publisher.unacknowledged.isEmpty }
            #expect(publisher.lastAcknowledgement == .success)
            cluster.network.connectAll()
            let back = try cluster.client(1, "member", cleanStart: false, expiry: 3600, state: member.state)
            try pump([back], "all have come") { payloads(back) == (0..<10).map { "\($0)" } }
        }
    }
}
