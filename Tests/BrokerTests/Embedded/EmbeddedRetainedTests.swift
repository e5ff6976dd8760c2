import Broker
import MQTTCodec
import NodeConfig
import Testing

/// The retainer's limits, and a retained PUBLISH and a SUBSCRIBE whose ticks overlap on two shards.
@Suite struct EmbeddedRetainedTests {
    private let publish = Packet.publish(
        PublishPacket(topic: "a/b", payload: Array("on".utf8), qos: .atLeastOnce, isRetained: true, packetIdentifier: 1)
    )

    private func subscribe(_ filter: String) -> Packet {
        let entry = SubscribePacket.Entry(filter: filter, options: SubscriptionOptions(qos: .atLeastOnce))
        return .subscribe(SubscribePacket(packetIdentifier: 1, subscriptions: [entry]))
    }

    private func retain(_ topic: String, size: Int, qos: QoS) -> Packet {
        .publish(
            PublishPacket(
                topic: topic, payload: Array(repeating: 0x78, count: size), qos: qos, isRetained: true,
                packetIdentifier: qos == .atMostOnce ? 0 : 2))
    }

    @Test(
        arguments: [("a/b", 2001), ("a/b", 1990), ("other", 1)],
        [(QoS.atMostOnce, ProtocolVersion.v5), (.atLeastOnce, .v5), (.exactlyOnce, .v5), (.atLeastOnce, .v311)])
    func `a message beyond the retainer's limits is refused, and the old one stays`(
        message: (topic: String, size: Int), sender: (qos: QoS, version: ProtocolVersion)
    ) throws {
        let broker = try EmbeddedBroker.make {
            ($0.retainedPayloadLimit, $0.retainedByteLimit, $0.retainedLimit) = (2000, 2500, 1)
        }
        try broker.client("first").send(publish)
        let live = try broker.client("live", filter: "#")
        let publisher = EmbeddedClient(broker)
        try publisher.connect("p", version: sender.version)
        publisher.send(retain(message.topic, size: message.size, qos: sender.qos))
        let answers = try publisher.received().map { packet -> ReasonCode? in
            switch packet {
            case .puback(let ack), .pubrec(let ack): ack.reason
            default: nil
            }
        }
        #expect(answers == (sender.qos == .atMostOnce || sender.version == .v311 ? [] : [.quotaExceeded]))
        #expect(publisher.transport.isClosed == (sender.version == .v311))
        #expect(try live.messages().filter { !$0.isRetained }.count == (sender.qos == .atMostOnce ? 1 : 0))
        #expect(broker.metric("messages.retained.refused") == 1)
        let late = try broker.client("late")
        late.send(subscribe("#"))
        #expect(try late.payloads() == ["on"])
    }

    @Test func `a will replaces its client's status in a full retainer`() throws {
        let broker = try EmbeddedBroker.make { $0.retainedByteLimit = 2500 }
        let device = EmbeddedClient(broker)
        try device.connect("d") { $0.will = WillMessage(topic: "a/b", payload: Array("offline".utf8), retain: true) }
        device.send([publish] + (1400...1600).map { retain("filler", size: $0, qos: .atMostOnce) })
        try #require(broker.metric("messages.retained.refused") > 0)
        device.drop()
        let late = try broker.client("late")
        late.send(subscribe("a/b"))
        #expect(try late.payloads() == ["offline"])
    }

    @Test func `any message that a client may send can be retained, also in the last free place`() throws {
        let broker = try EmbeddedBroker.make { ($0.maxPacketSize, $0.retainedLimit) = (4 << 20, 1) }
        try broker.client("p").send(publish, retain("a/b", size: 2 << 20, qos: .atLeastOnce))
        let late = try broker.client("late")
        late.send(subscribe("#"))
        #expect(try late.messages().map(\.payload.count) == [2 << 20])
    }

    @Test(arguments: ["a/b", "a/+"], [UInt32(0), 60])
    func `a subscription between a message's routing and its retention gets it`(filter: String, expiry: UInt32) throws {
        let broker = try EmbeddedBroker.make(shards: 3)
        let publisher = try broker.client("p")
        let subscriber = try broker.client("s", shard: 1, expiry: expiry)
        // A congested shard pauses the publisher after its route has been read, which is where the subscriber comes in.
        let slow = try broker.client("slow", shard: 2, filter: "#")
        broker.suspendedShards = [2]
        let bulk = Packet.publish(
            PublishPacket(
                topic: "bulk", payload: Array(repeating: 0, count: 500_000), qos: .atMostOnce, packetIdentifier: 0))
        try broker.client("bulk").send(Array(repeating: bulk, count: 34))
        publisher.transport.onPause = { subscriber.sendInOneTick([subscribe(filter)]) }
        publisher.send(publish)
        try #require(publisher.transport.onPause == nil)
        #expect(try subscriber.payloads() == ["on"])
        withExtendedLifetime(slow) {}
    }

    @Test(arguments: [UInt32(0), 60])
    func `a message that is retained before the tick of a subscription ends reaches it`(expiry: UInt32) throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let publisher = try broker.client("p")
        let subscriber = try broker.client("s", shard: 1, expiry: expiry)
        subscriber.sendInOneTick([subscribe("a/b")]) { publisher.sendInOneTick([publish]) }
        broker.run()
        #expect(try subscriber.payloads() == ["on"])
    }

    @Test(arguments: [UInt32(0), 60])
    func `a subscription before the tick of a retained message ends gets it`(expiry: UInt32) throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let publisher = try broker.client("p")
        let subscriber = try broker.client("s", shard: 1, expiry: expiry)
        publisher.sendInOneTick([publish]) { subscriber.sendInOneTick([subscribe("a/b")]) }
        broker.run()
        #expect(try subscriber.payloads() == ["on"])
    }
}
