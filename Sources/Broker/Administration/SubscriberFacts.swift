package import Access

/// How well a session keeps up with its messages. Making it takes constant time and no allocation.
package struct SubscriberFacts: Sendable {
    package var isConnected = true
    package var hasSubscriptions = true
    /// Messages that were written to the current connection.
    package var sent = 0
    package var inflight = 0
    package var maxInflight = Int.max
    package var queued = 0
    /// Of the queued messages that are in memory.
    package var queuedBytes = 0
    package var limits: QueueLimits
    /// Its queue in memory is at 80% or more of its share.
    package var isNearMemoryShare = false
    /// Why it has recently dropped a message.
    package var loss: LossCause?
    /// Its latest denied message, while all of its messages are denied.
    package var denial: Refusal?

    init(_ session: Session, shard: Shard) {
        limits = shard.context.settings.queueLimits
        isConnected = session.connection != nil
        hasSubscriptions = !session.subscriptions.isEmpty
        inflight = session.inflight.count
        queued = session.queue.count + (session.registration?.queuedCount ?? 0)
        queuedBytes = session.queue.bytes
        isNearMemoryShare = WaitingMemory.exceedsShare(
            session.queue.weight, of: shard.context.settings.totalQueueBytes, percent: 80)
        loss = session.statistics.recentLoss(now: shard.context.wall)
        if let denied = session.statistics.denials[.publishDenied],
            shard.authorizer.denials.publishers.isReported(
                key: Authorizer.publisherKey(of: session), now: shard.context.now)
        {
            denial = denied.latest.first
        }
        guard let writer = session.writer else { return }
        maxInflight = writer.limits.receiveMaximum
        for qos in 0..<3 { sent += writer.traffic.messages[qos] }
    }
}
