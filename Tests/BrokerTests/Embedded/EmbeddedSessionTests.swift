import Access
import Broker
import Listeners
import Logging
import MQTTCodec
import NodeConfig
import Testing

@Suite struct EmbeddedSessionTests {
    @Test func `a session ends when its expiry interval has passed [MQTT-3.1.2-23]`() throws {
        let broker = try EmbeddedBroker.make()
        try broker.client("c", expiry: 60, filter: "t").drop()
        try broker.client("p").publish("t", "1", qos: .atLeastOnce)
        broker.advance(milliseconds: 59_500)
        #expect(broker.metric("session.terminated") == 0)
        broker.advance(milliseconds: 500)
        #expect(broker.metric("delivery.dropped.session_expired") == 1)
        #expect(try !EmbeddedClient(broker).connect("c", expiry: 60).isPresent)
    }

    @Test(arguments: [(expiry: UInt32(60), due: Int64(10_000)), (expiry: 4, due: 4000)])
    func `a will is published after its delay, or when the session ends [MQTT-3.1.2-8]`(
        _ times: (expiry: UInt32, due: Int64)
    ) throws {
        let broker = try EmbeddedBroker.make()
        let watcher = try broker.client("watcher", filter: "will")
        try connectWithDelayedWill(to: broker, expiry: times.expiry).drop()
        broker.advance(milliseconds: times.due - 500)
        #expect(try watcher.payloads() == [])
        broker.advance(milliseconds: 500)
        #expect(try watcher.payloads() == ["gone"])
    }

    @Test(arguments: [0, 1])
    func `a client that returns in time cancels its delayed will [MQTT-3.1.3-9]`(shard: Int) throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let watcher = try broker.client("watcher", filter: "will")
        try connectWithDelayedWill(to: broker, expiry: 60).drop()
        broker.advance(milliseconds: 9500)
        #expect(try EmbeddedClient(broker, shard: shard).connect("c", expiry: 60).isPresent)
        broker.advance(milliseconds: 120_000)
        #expect(try watcher.payloads() == [])
    }

    @Test func `a takeover on another shard delivers every message once and in order [MQTT-3.1.4-3]`() throws {
        let broker = try EmbeddedBroker.make(shards: 3)
        let first = try broker.client("c", expiry: 60, filter: "t")
        let publisher = try broker.client("p", shard: 1)
        publisher.publish("t", "in flight", qos: .atLeastOnce)
        // The third shard does not pass its fence, so the session stays between its shards.
        broker.suspendedShards = [0, 2]
        let second = EmbeddedClient(broker, shard: 1)
        second.sendConnect("c", expiry: 60)
        publisher.publish("t", "by the old route", qos: .atLeastOnce)
        broker.suspendedShards = [2]
        broker.run()
        #expect(try first.disconnectReason() == .sessionTakenOver)
        publisher.publish("t", "by the new route", qos: .atLeastOnce)
        #expect(try second.received().isEmpty)
        broker.suspendedShards = []
        broker.run()
        let (isPresent, messages) = try second.connack()
        #expect(isPresent)
        #expect(messages.map(\.text) == ["in flight", "by the old route", "by the new route"])
        #expect(messages.map(\.isDuplicate) == [true, false, false])
        #expect(second.transport.isReading)
    }

    @Test func `a client that is banned while it waits for its session is refused`() throws {
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let access = try AccessControl(AccessSettings(), dataDirectory: nil, logger: logger)
        let options = NodeOptions(version: "test", shards: 2)
        let node = BrokerNode(
            options, access: access, runtime: ManualRuntime(seed: 1), hasThreads: false, logger: logger)
        let broker = try EmbeddedBroker(starting: node, options) { false }
        try broker.client("c", expiry: 60).drop()
        broker.suspendedShards = [0]
        let client = EmbeddedClient(broker, shard: 1)
        client.sendConnect("c", expiry: 60)
        #expect(try client.received().isEmpty)
        try access.bans.apply([.add(Ban(kind: .clientID, who: "c", by: "test", at: 1, until: nil))])
        broker.suspendedShards = []
        broker.run()
        guard case .connack(let connack) = try client.received().first else { throw TestFailure("expected CONNACK") }
        #expect(connack.reason == .banned)
    }

    @Test func `a clean start on another shard discards the session [MQTT-3.1.2-4]`() throws {
        let broker = try EmbeddedBroker.make(shards: 2)
        let first = try broker.client("c", expiry: 60, filter: "t")
        let second = EmbeddedClient(broker, shard: 1)
        #expect(try !second.connect("c").isPresent)
        second.publish("t", "1")
        #expect(first.transport.isClosed)
        #expect(broker.metric("messages.dropped.no_subscribers") == 1)
    }

    private func connectWithDelayedWill(to broker: EmbeddedBroker, expiry: UInt32) throws -> EmbeddedClient {
        var will = WillMessage(topic: "will", payload: Array("gone".utf8))
        will.properties.willDelayInterval = 10
        let client = EmbeddedClient(broker)
        try client.connect("c", expiry: expiry) { $0.will = will }
        return client
    }
}
