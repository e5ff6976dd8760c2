import Broker
import MQTTCodec
import Testing

@Suite struct EmbeddedDeliveryTests {
    @Test func `a full in-flight window delays QoS 1 but not QoS 0 [MQTT-3.3.4-9]`() throws {
        let broker = try EmbeddedBroker.make()
        let subscriber = EmbeddedClient(broker)
        try subscriber.connect("s") { $0.properties.receiveMaximum = 2 }
        try subscriber.subscribe("t", qos: .atLeastOnce)
        let publisher = try broker.client("p")
        publisher.publish("t", "1", "2", "3", "4", qos: .atLeastOnce)
        publisher.publish("t", "unacknowledged")
        let messages = try subscriber.messages()
        try #require(messages.map(\.text) == ["1", "2", "unacknowledged"])
        subscriber.acknowledge(messages[0])
        #expect(try subscriber.payloads() == ["3"])
    }

    @Test(arguments: [ProtocolVersion.v311, .v5])
    func `only MQTT 3 clients get a retry on the same connection [MQTT-4.4.0-1]`(version: ProtocolVersion) throws {
        let broker = try EmbeddedBroker.make { $0.retryInterval = 1000 }
        let subscriber = EmbeddedClient(broker)
        try subscriber.connect("s", version: version)
        try subscriber.subscribe("t", qos: .atLeastOnce)
        try broker.client("p").publish("t", "1", qos: .atLeastOnce)
        let message = try #require(try subscriber.messages().first)
        broker.advance(milliseconds: 2000)
        let retries = try subscriber.messages()
        #expect(retries.count == (version == .v5 ? 0 : 1))
        #expect(retries.allSatisfy { $0.isDuplicate && $0.packetIdentifier == message.packetIdentifier })
        subscriber.acknowledge(message)
        broker.advance(milliseconds: 5000)
        #expect(try subscriber.messages().isEmpty)
    }

    @Test func `a QoS 2 flow without PUBREL is forgotten after its timeout`() throws {
        let broker = try EmbeddedBroker.make { $0.awaitReleaseTimeout = 5000 }
        try broker.client("p").publish("t", "1", qos: .exactlyOnce)
        broker.advance(milliseconds: 4500)
        #expect(broker.metric("messages.dropped.await_pubrel_timeout") == 0)
        broker.advance(milliseconds: 500)
        #expect(broker.metric("messages.dropped.await_pubrel_timeout") == 1)
    }

    @Test func `a cached route follows subscriptions on other shards`() throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let publisher = try broker.client("p")
        publisher.publish("a/b", "1", "2", "3")
        let subscriber = try broker.client("s", shard: 1, filter: "a/+")
        publisher.publish("a/b", "4")
        #expect(try subscriber.payloads() == ["4"])
        subscriber.drop()
        publisher.publish("a/b", "5")
        #expect(broker.metric("messages.dropped.no_subscribers") == 4)
    }

    @Test func `a round-robin group alternates between shards`() throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let members = try (0..<2).map { try broker.client("m\($0)", shard: $0, filter: "$share/g/t") }
        try broker.client("p").publish("t", "1", "2", "3", "4")
        #expect(try Set(members.map { try $0.payloads() }) == [["1", "3"], ["2", "4"]])
    }

    @Test func `a random group chooses the same members for the same seed`() throws {
        func shares(seed: UInt64) throws -> [[String]] {
            let broker = try EmbeddedBroker.make(seed: seed) { $0.sharedStrategy = .random }
            let members = try (0..<3).map { try broker.client("m\($0)", filter: "$share/g/t") }
            try broker.client("p").publish("t", (0..<30).map(String.init))
            return try members.map { try $0.payloads() }
        }
        let first = try shares(seed: 1)
        #expect(first.joined().count == 30)
        #expect(try shares(seed: 1) == first)
        #expect(try shares(seed: 2) != first)
    }

    @Test func `a member's unacknowledged messages go to another one when its session ends`() throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let leaving = try broker.client("leaving", filter: "$share/g/t")
        try broker.client("p").publish("t", "1", "2", qos: .atLeastOnce)
        let staying = try broker.client("staying", shard: 1, filter: "$share/g/t")
        leaving.drop()
        #expect(try staying.payloads() == ["1", "2"])
        #expect(broker.metric("messages.redispatched") == 2)
    }
}
