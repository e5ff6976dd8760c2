import Logging

/// Says in the log when bounds of the configuration have turned something away: one line for each bound and minute, however
/// much it was. Confined to the ``Housekeeper``.
final class BoundsReport {
    /// Milliseconds.
    static let interval: Int64 = 60_000

    private struct Bound {
        let message: String
        let key: String
        let count: (ShardCounters) -> Int
        var reported = 0
        var next: Int64 = 0
    }

    private var bounds = [
        Bound(
            message: "Messages were not retained: the count or byte limit is reached.",
            key: "retainer.max_retained_messages, retainer.max_retained_bytes",
            count: { $0.retainedFull.current }),
        Bound(
            message: "Messages were not retained: their payloads are too large.", key: "retainer.max_payload_size",
            count: { $0.retainedTooLarge.current }),
        Bound(
            message: "Messages were not retained: their topics have too many levels.", key: "mqtt.max_topic_levels",
            count: { $0.retainedTooDeep.current }),
        Bound(
            message: "Delayed messages were refused: the limit is reached.",
            key: "delayed.max_delayed_messages", count: { $0.delayedFull.current }),
        Bound(
            message: "Subscriptions were refused: their clients have reached the limit.",
            key: "mqtt.max_subscriptions", count: { $0.subscriptionsOverQuota.current }),
        Bound(
            message: "Messages were dropped: queues in memory have reached their share of the budget.",
            key: "mqtt.max_total_mqueue_bytes", count: { $0.allQueuesFull.current }),
    ]

    func report(_ counters: [ShardCounters], now: Int64, to logger: Logger) {
        for index in bounds.indices where now >= bounds[index].next {
            let bound = bounds[index]
            let total = counters.reduce(0) { $0 + bound.count($1) }
            guard total > bound.reported else { continue }
            bounds[index].reported = total
            bounds[index].next = now + Self.interval
            logger.warning(
                "\(bound.message)",
                metadata: ["bound.key": "\(bound.key)", "bound.refused": "\(total - bound.reported)"])
        }
    }
}
