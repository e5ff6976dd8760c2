import Access
import Buffers
import Topics

/// A delayed message as administration shows it.
package struct DelayedStatus: Sendable {
    /// Upper-case hex.
    package let id: String
    package let topic: String
    package let qos: Int
    package let isRetained: Bool
    package let payloadBytes: Int
    package let clientID: String?
    package let username: String?
    /// Milliseconds since 1970.
    package let publishedAt: Int64
    package let expectedAt: Int64
    /// Nil if it does not expire.
    package let expiresAt: Int64?

    init(_ delayed: DelayedMessage) {
        let view = delayed.message.view
        id = delayed.message.header.id.hex
        topic = String(decoding: view.topic, as: UTF8.self)
        qos = Int(view.traits.qos)
        isRetained = view.traits.isRetained
        payloadBytes = view.payload.count
        clientID = delayed.message.header.publisher?.clientID
        username = JSONWebToken.hidden(inName: delayed.message.header.publisher?.username)
        publishedAt = view.traits.receivedAt
        expectedAt = delayed.dueAt
        expiresAt = view.traits.hasExpiry ? view.traits.expiresAt : nil
    }
}

extension BrokerNode {
    package var delayedLimits: (isEnabled: Bool, messages: Int, bytes: Int) {
        (settings.topics.delayedEnabled, settings.topics.delayedLimit, settings.topics.delayedByteLimit)
    }

    package var delayedBytes: Int { delayed.byteCount }

    /// Soonest first.
    package var delayedMessages: [DelayedStatus] { delayed.all.map { DelayedStatus($0) } }

    /// Those with this target topic and publisher, where nil is any, that arrived in the period. Soonest first.
    /// - Parameter filter: a valid topic filter.
    package func delayedMessages(to filter: String?, from clientID: String?, arrivedIn period: ClosedRange<Int64>)
        -> [DelayedStatus]
    {
        delayed.all.filter { delayed in
            let view = delayed.message.view
            return period.contains(view.traits.receivedAt)
                && (clientID == nil || delayed.message.header.publisher?.clientID == clientID)
                && filter.map { withBytes($0) { TopicSyntax.matches(filter: $0, topic: view.topic) } } ?? true
        }.map(DelayedStatus.init)
    }

    /// - Parameter id: as ``DelayedStatus/id`` gives it.
    package func delayedMessage(id: String) -> DelayedStatus? {
        MessageID(hex: id).flatMap(delayed.message).map(DelayedStatus.init)
    }

    /// A copy; nil if there is no such message.
    package func delayedPayload(id: String) -> [UInt8]? {
        MessageID(hex: id).flatMap(delayed.message).map { MessageStatus($0.message, withPayload: true).payload }
    }

    /// - Parameter text: a message's identity as ``DelayedStatus/id`` gives it, or a topic.
    /// Blocks; not for a shard's thread.
    /// - Returns: how many messages were deleted.
    package func deleteDelayed(_ text: String) throws(ShardTimeout) -> Int {
        let deleted = MessageID(hex: text).flatMap(delayed.remove).map { [$0] } ?? delayed.remove(topic: text)
        try forgetDelayed(deleted.map(\.message.header.id))
        try reportDeleted(deleted)
        return deleted.count
    }

    private func forgetDelayed(_ ids: [MessageID]) throws(ShardTimeout) {
        guard !ids.isEmpty, let first = shards.first else { return }
        try ShardCall(on: first, storing: { shard in for id in ids { shard.delayedRecorder?.deleteDelayed(id) } })
            .wait()
    }

    /// In batches, to keep each tick short.
    private func reportDeleted(_ deleted: [DelayedMessage]) throws(ShardTimeout) {
        guard let shard = shards.first else { return }
        for start in stride(from: 0, to: deleted.count, by: 256) {
            nonisolated(unsafe) let batch = deleted[start...].prefix(256)  // messages are immutable
            let report: @Sendable (Shard) -> Void = { shard in
                for delayed in batch { shard.drops.dropped(delayed.message, reason: .deleted) }
            }
            try ShardCall(on: shard, returning: report).wait()
        }
    }
}
