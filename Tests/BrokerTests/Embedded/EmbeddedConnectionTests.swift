import Broker
import Listeners
import MQTTCodec
import NodeConfig
import Testing

@Suite struct EmbeddedConnectionTests {
    @Test func `a connection without CONNECT is closed after the idle timeout`() throws {
        let broker = try EmbeddedBroker.make { $0.idleTimeout = 10_000 }
        let client = EmbeddedClient(broker)
        broker.advance(milliseconds: 9500)
        #expect(!client.transport.isClosed)
        broker.advance(milliseconds: 500)
        #expect(client.transport.isClosed)
    }

    @Test func `a client is closed one and a half keep alives after its last packet [MQTT-3.1.2-22]`() throws {
        let broker = try EmbeddedBroker.make()
        let client = EmbeddedClient(broker)
        try client.connect("c") { $0.keepAlive = 10 }
        broker.advance(milliseconds: 14_000)
        client.send(.pingreq)
        broker.advance(milliseconds: 14_500)
        #expect(!client.transport.isClosed)
        broker.advance(milliseconds: 500)
        #expect(try client.disconnectReason() == .keepAliveTimeout)
        #expect(client.transport.isClosed)
    }

    @Test func `a client that accepts no bytes is closed after the send timeout`() throws {
        let broker = try EmbeddedBroker.make()
        let client = EmbeddedClient(broker) { $0.sendTimeout = 2000 }
        try client.connect("c")
        client.transport.isFull = true
        client.send(.pingreq)
        broker.advance(milliseconds: 1500)
        #expect(!client.transport.isClosed)
        broker.advance(milliseconds: 500)
        #expect(client.transport.isClosed)
        #expect(broker.metric("client.send_timeout") == 1)
    }

    @Test func `a client above its rate limit is paused, and loses nothing even if it closes meanwhile`() throws {
        let broker = try EmbeddedBroker.make()
        let subscriber = try broker.client("s", filter: "t")
        let publisher = EmbeddedClient(broker) {
            $0.clientRates.messages = TokenRate(burst: 2, perMillisecond: 0.002)
        }
        try publisher.connect("p")
        let sent = (1...8).map(String.init)
        publisher.publish("t", sent)
        let early = try subscriber.payloads()
        #expect(!publisher.transport.isReading)
        #expect(early.count < sent.count)
        publisher.drop()
        broker.advance(milliseconds: 5000)
        #expect(try early + subscriber.payloads() == sent)
        #expect(broker.sessionCount == 1)
    }

    @Test func `only the publishers to a congested shard are paused, until it has caught up`() throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let remote = try broker.client("remote", shard: 1, filter: "remote")
        let (publisher, other) = (try broker.client("p"), try broker.client("other", filter: "local"))
        broker.suspendedShards = [1]
        let payload = String(repeating: "x", count: 1_000_000)
        var count = 0
        while publisher.transport.isReading, count < 32 {
            publisher.publish("remote", payload)
            count += 1
        }
        other.publish("local", "1")
        #expect(!publisher.transport.isReading)
        #expect(other.transport.isReading)
        broker.suspendedShards = []
        broker.advance(milliseconds: 10)
        broker.run()
        #expect(publisher.transport.isReading)
        #expect(try remote.messages().count == count)
    }

    @Test func `a slow subscriber's queue drops its oldest messages and does not pause the publisher`() throws {
        let broker = try EmbeddedBroker.make { $0.queueLimits.messages = 2 }
        let subscriber = EmbeddedClient(broker) { $0.highWaterMark = 1 }
        try subscriber.connect("s")
        try subscriber.subscribe("t")
        subscriber.transport.isFull = true
        let publisher = try broker.client("p")
        publisher.publish("t", "1", "2", "3", "4", "5")
        #expect(publisher.transport.isReading)
        subscriber.becomeWritable()
        #expect(try subscriber.payloads() == ["1", "4", "5"])
        #expect(broker.metric("delivery.dropped.queue_full") == 2)
    }
}
