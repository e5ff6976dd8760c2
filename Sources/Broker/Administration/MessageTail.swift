import Buffers
import MQTTCodec
import Topics

/// A copy of a message, for administration.
package struct MessageStatus: Sendable {
    package let id: String
    package let topic: String
    package let payload: [UInt8]
    package let qos: Int
    package let isRetained: Bool
    /// Milliseconds since 1970.
    package let receivedAt: Int64
    /// Nil where the publisher did not travel with the message.
    package let clientID: String?

    init(_ message: Message, withPayload: Bool) {
        (topic, payload) = withExtendedLifetime(message) {
            (String(decoding: message.view.topic, as: UTF8.self), withPayload ? Array(message.view.payload) : [])
        }
        id = message.header.id.hex
        qos = Int(message.traits.qos)
        isRetained = message.traits.isRetained
        receivedAt = message.traits.receivedAt
        clientID = message.header.publisher?.clientID
    }
}

/// Holds the messages for a ``MessageTail`` until they are read; what does not fit is skipped. Confined to the first shard.
final class TailBuffer {
    private static let maxMessages = 1000
    private static let maxBytes = 4 << 20

    private var messages: [Message] = []
    private var bytes = 0
    private var skipped = 0

    func append(_ message: MessageView, shared: Message?) {
        guard messages.count < Self.maxMessages, bytes < Self.maxBytes else { return skipped += 1 }
        let message = shared ?? Message.make(copying: message)
        messages.append(message)
        bytes += message.byteCount
    }

    func take() -> (messages: [MessageStatus], skipped: Int) {
        defer { (messages, bytes, skipped) = ([], 0, 0) }
        return (messages.map { MessageStatus($0, withPayload: true) }, skipped)
    }
}

/// Receives a filter's messages from the whole cluster, as a subscriber without a connection, until it is released.
package final class MessageTail: Sendable {
    private let node: BrokerNode
    private let subscription: Subscription

    package static func isValid(filter: String) -> Bool {
        filter.utf8.count <= 1024 && Subscription.topicFilter(of: filter).utf8.count == filter.utf8.count
            && withBytes(filter) { UTF8Text.isValid($0) && TopicSyntax.isFilter($0) }
    }

    /// Blocks; not for a shard's thread.
    package init(_ node: BrokerNode, filter: String) throws(ShardTimeout) {
        guard let shard = node.shards.first else { throw ShardTimeout(shard: 0) }
        let subscription = try ShardCall(
            on: shard,
            returning: { shard in
                let name = "http_api"
                let session = Session(
                    id: shard.nextSessionID(), clientID: name,
                    publisher: Publisher(clientID: name, username: nil, peerHost: "", peerName: ""), shard: shard.index,
                    now: shard.wall)
                session.tail = TailBuffer()
                return Subscription(session: session, filter: filter, options: DeliveryOptions(qos: 2))
            }
        ).wait()
        self.node = node
        self.subscription = subscription
        // After both properties are set, so that `deinit` removes the subscription if this times out.
        try ShardCall(on: shard, returning: { $0.router.add(subscription) }).wait()
    }

    deinit {
        node.shards.first?.execute { [subscription] shard in
            shard.router.remove(subscription)
            subscription.session.isTerminated = true
            subscription.session.tail = nil
        }
    }

    /// The messages since the last call. Blocks; not for a shard's thread.
    package func read() throws(ShardTimeout) -> (messages: [MessageStatus], skipped: Int) {
        guard let shard = node.shards.first else { throw ShardTimeout(shard: 0) }
        return try ShardCall(on: shard, returning: { [subscription] _ in subscription.session.tail?.take() ?? ([], 0) })
            .wait()
    }
}
