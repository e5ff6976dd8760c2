import Broker
import MQTTCodec
import Testing

/// A subscription on the second shard ends while a message from the first is on its way there.
@Suite struct EmbeddedTransitTests {
    enum Ending: CaseIterable { case unsubscribe, disconnect }

    private let broker: EmbeddedBroker
    private let publisher: EmbeddedClient

    init() throws {
        broker = try EmbeddedBroker.make(shards: 3)
        publisher = try broker.client("p")
    }

    private var dropped: Int { broker.metric("messages.dropped.no_subscribers") }

    /// Publishes a message at each QoS in the tick in which the subscriber's packet is read.
    private func publish(while subscriber: EmbeddedClient, sends packet: Packet) {
        let messages = [QoS.atMostOnce, .atLeastOnce, .exactlyOnce].map { qos in
            Packet.publish(PublishPacket(topic: "t", payload: [], qos: qos, packetIdentifier: UInt16(qos.rawValue)))
        }
        publisher.sendInOneTick(messages) { subscriber.sendInOneTick([packet]) }
        broker.run()
    }

    private func packet(_ ending: Ending, of filter: String) -> Packet {
        switch ending {
        case .unsubscribe: .unsubscribe(UnsubscribePacket(packetIdentifier: 2, filters: [filter]))
        case .disconnect: .disconnect(DisconnectPacket())
        }
    }

    @Test(arguments: Ending.allCases, ["t", "$share/g/t"])
    func `a message whose only subscription ends is counted once`(ending: Ending, filter: String) throws {
        publish(while: try broker.client("s", shard: 1, filter: filter), sends: packet(ending, of: filter))
        #expect(dropped == 3)
        #expect(broker.metric("delivery.dropped") == 0)
    }

    @Test(arguments: [0, 1, 2], ["t", "$share/g/t"])
    func `a message that another subscriber gets is not counted`(shard: Int, filter: String) throws {
        let staying = try broker.client("staying", shard: shard, filter: "#")
        publish(while: try broker.client("s", shard: 1, filter: filter), sends: packet(.unsubscribe, of: filter))
        #expect(try staying.messages().count == 3)
        #expect(dropped == 0)
    }

    @Test func `a message is counted if a clean start replaces its only session`() throws {
        _ = try broker.client("s", shard: 1, filter: "t")
        let connect = ConnectPacket(version: .v5, clientID: "s", cleanStart: true, keepAlive: 0)
        publish(while: EmbeddedClient(broker, shard: 1), sends: .connect(connect))
        #expect(dropped == 3)
    }

    @Test func `a message that follows its session to another shard is not counted`() throws {
        _ = try broker.client("s", shard: 1, expiry: 60, filter: "t")
        let resumed = EmbeddedClient(broker, shard: 2)
        var connect = ConnectPacket(version: .v5, clientID: "s", cleanStart: false, keepAlive: 0)
        connect.properties.sessionExpiryInterval = 60
        publisher.sendInOneTick([
            .publish(PublishPacket(topic: "t", payload: [], qos: .atLeastOnce, packetIdentifier: 1))
        ]) {
            resumed.sendInOneTick([.connect(connect)])
            broker.tick(1) {}
        }
        broker.run()
        #expect(try resumed.connack().messages.count == 1)
        #expect(dropped == 0)
    }

    @Test func `a group's unacknowledged message is counted although another subscriber has it`() throws {
        _ = try broker.client("other", filter: "t")
        let first = try broker.client("first", filter: "$share/g/t")
        publisher.publish("t", "1", qos: .atLeastOnce)
        let second = try broker.client("second", shard: 1, filter: "$share/g/t")
        let leave = packet(.disconnect, of: "")
        first.sendInOneTick([leave]) { second.sendInOneTick([leave]) }
        broker.run()
        #expect(dropped == 1)
    }
}
