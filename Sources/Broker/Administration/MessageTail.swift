import Buffers
import MQTTCodec
import Topics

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
                    id: shard.context.nextSessionID(), clientID: name,
                    publisher: Publisher(clientID: name, username: nil, peerHost: "", peerName: ""), shard: shard.index,
                    now: shard.context.wall)
                session.tail = TailBuffer()
                return Subscription(session: session, filter: filter, options: DeliveryOptions(qos: 2))
            }
        ).wait()
        self.node = node
        self.subscription = subscription
        // After both properties are set, so that `deinit` removes the subscription if this times out.
        try ShardCall(on: shard, returning: { _ in _ = node.router.add(subscription) }).wait()
    }

    deinit {
        node.shards.first?.execute { [subscription, router = node.router] _ in
            router.remove(subscription)
            subscription.session.isTerminated = true
            subscription.session.tail = nil
        }
    }

    /// The messages since the last call. Blocks; not for a shard's thread.
    package func read() throws(ShardTimeout) -> (messages: [MessageStatus], skipped: Int) {
        guard let shard = node.shards.first else { throw ShardTimeout(shard: 0) }
        let call = ShardCall(on: shard) { [subscription] _, finish in
            let (messages, skipped) = subscription.session.tail?.take() ?? ([], 0)
            finish((messages.map { MessageStatus($0, withPayload: true) }, skipped))
        }
        return try call.wait()
    }
}
