import Broker
import Listeners
import MQTTCodec
import NodeConfig
import Testing

/// A client connects again while its previous connection still has input.
@Suite struct EmbeddedTakeoverTests {
    @Test(arguments: [0, 1])
    func `a takeover first handles the old connection's message and DISCONNECT [MQTT-3.14.4-3]`(shard: Int) throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let watcher = try broker.client("watcher", filter: "#")
        let (old, new) = (EmbeddedClient(broker), EmbeddedClient(broker, shard: shard))
        try old.connect("c") { $0.will = WillMessage(topic: "will", payload: Array("gone".utf8)) }
        old.transport.hasUnread = true
        new.sendConnect("c")
        #expect(try new.received().isEmpty)
        old.publish("t", "last")
        old.send(.disconnect(DisconnectPacket(reason: .normalDisconnection)))
        broker.advance(milliseconds: 500)
        _ = try new.connack()
        #expect(try watcher.payloads() == ["last"])
    }

    @Test func `a takeover waits for messages that a rate limit holds back`() throws {
        let broker = try EmbeddedBroker.make()
        let watcher = try broker.client("watcher", filter: "t")
        let old = EmbeddedClient(broker) { $0.clientRates.messages = TokenRate(burst: 2, perMillisecond: 0.004) }
        try old.connect("c")
        old.publish("t", "1", "2", "3", "4", "5")
        let new = EmbeddedClient(broker)
        new.sendConnect("c")
        broker.advance(milliseconds: 2000)
        _ = try new.connack()
        #expect(try watcher.payloads() == ["1", "2", "3", "4", "5"])
        #expect(try old.disconnectReason() == .sessionTakenOver)
    }

    @Test func `a connection that keeps sending delays a takeover for two seconds [MQTT-3.1.4-3]`() throws {
        let broker = try EmbeddedBroker.make()
        let (old, new) = (try broker.client("c"), EmbeddedClient(broker))
        old.transport.hasUnread = true
        new.sendConnect("c")
        broker.advance(milliseconds: 1500)
        #expect(try new.received().isEmpty)
        broker.advance(milliseconds: 1000)
        _ = try new.connack()
        #expect(try old.disconnectReason() == .sessionTakenOver)
    }
}
