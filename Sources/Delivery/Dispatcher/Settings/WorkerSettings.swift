package import ConfigSchema
package import RowQueue
package import RuleEngine

/// Which rows of a sink stay in order: at most one request of a key is in flight.
package enum DeliveryOrder: Sendable {
    case none
    case client
    case topic
    /// By the rendered template.
    case key(Template)
    case total
    /// By the row's target, such as its file.
    case target

    var hasKeys: Bool {
        switch self {
        case .none, .total: false
        case .client, .topic, .key, .target: true
        }
    }

    package var isOrdered: Bool { if case .none = self { false } else { true } }
}

/// What happens to rows when the buffer is full.
package enum FullPolicy: String, Sendable, CaseIterable {
    /// QoS 1 and 2 messages are refused, and the rows of QoS 0 messages are dropped.
    case refuse
    case dropOldest = "drop_oldest"
    case dropNewest = "drop_newest"
    /// Publishers are paused until the buffer is four fifths full. At twice the limit the newest rows are dropped.
    case block

    /// Whether it drops rows whose messages were acknowledged.
    package var drops: Bool { self == .dropOldest || self == .dropNewest }
}

/// How many cores send an action's replicated rows.
package enum SenderCount: Sendable, Equatable {
    /// All of them while one does not keep up.
    case auto
    case fixed(Int)

    package static let limit = 7
}

package enum RetryJitter: String, Sendable, CaseIterable { case none, full, equal }

package struct RetrySettings: Sendable {
    package var initial: Duration = .seconds(1)
    package var max: Duration = .seconds(300)
    package var multiplier: Double = 2
    package var jitter: RetryJitter = .full
    /// Nil for no limit.
    package var maxAttempts: Int?
    /// A row becomes a dead letter when it has failed so often while its destination took other rows. Nil for never.
    package var skipAfter: Int?
    /// A row becomes a dead letter when it has failed for so long while other rows were accepted. Nil for never.
    package var rowTimeout: Duration? = .seconds(900)
    /// False if the user's `max_attempts` or `on_status` decides instead, wherever a failure uses an attempt.
    package var timesOutRetriedRows = true
    package var respectsRetryAfter = true
    package var maxRetryAfter: Duration = .seconds(3600)

    /// - Returns: nanoseconds; nil if the receiver's wish is ignored.
    func honored(retryAfter: Duration) -> Int64? {
        respectsRetryAfter ? min(retryAfter, maxRetryAfter).nanoseconds : nil
    }

    /// In nanoseconds.
    func delay(afterAttempt attempt: Int, using random: inout RandomSource) -> Int64 {
        var full = Double(initial.nanoseconds)
        for _ in 1..<min(Swift.max(1, attempt), 64) { full *= multiplier }
        full = min(full, Double(max.nanoseconds), 1e18)
        switch jitter {
        case .none: return Int64(full)
        case .full: return Int64(Double.random(in: 0...1, using: &random) * full)
        case .equal: return Int64(Double.random(in: 0.5...1, using: &random) * full)
        }
    }
}

/// After so many consecutive failures a destination gets no request for a while, and then a single one.
package struct BreakerSettings: Sendable {
    /// 0 disables it.
    package var failures = 10
    /// The longest delay. The first is that of the first retry, and each one doubles it.
    package var openFor: Duration = .seconds(30)
}

package struct BatchSettings: Sendable {
    package enum Format: String, Sendable, CaseIterable {
        case jsonArray = "json_array"
        case ndjson
    }

    package var maxMessages = 1
    package var maxBytes = 1 << 20
    /// The factor by which a sink may raise both limits while its server's latency holds it back.
    package var maxGrowth = 1
    /// How long a batch that is not full waits for more rows.
    package var maxWait: Duration = .zero
    package var format = Format.jsonArray
    /// Whether requests have the form of a batch, even with a single row.
    package var isJoined: Bool { maxMessages > 1 }
}

/// How a sink's rows are queued and retried, whatever its type.
package struct WorkerSettings: Sendable {
    /// The ``maxBytes`` of a queue that only its share of the budget limits.
    package static let unlimitedBytes = Room.unlimited.bytes

    /// This limits all rows that are queued or in flight, on disk and in memory. The default is that of one of EMQX's workers.
    package var maxBytes = 256 << 20
    /// Whether rows are in a log until they have their outcome.
    package var isStored = false
    /// For stored rows in a cluster.
    package var replication = ReplicationPolicy.never
    /// The bytes of stored rows that are in memory too.
    package var memoryBytes = 64 << 20
    package var onFull = FullPolicy.refuse
    /// Nil for no limit.
    package var maxAge: Duration?
    package var order = DeliveryOrder.client
    /// The text of the template of ``DeliveryOrder/key(_:)``.
    package var orderKey = ""
    package var senders = SenderCount.fixed(1)
    /// The maximum of connections, which the sink applies as ``Sink/maxInflight``.
    package var poolSize: Int?
    /// The maximum of concurrent requests. Below it, the limit adapts to the receiver.
    package var inflightWindow = 100
    package var rateLimit: Rate?
    /// Whether ``rateLimit`` counts rows instead of batches.
    package var limitsRateOfRows = false
    /// Tells apart the rows of one order key that the server keeps in no common order, as by their topic or partition key. While
    /// the server refuses the rows of one such stream, the others overtake them.
    package var stream: @Sendable (RowFrame) -> UInt64 = { stableHash($0.target) }
    /// Whether a batch is one request: its rows have one destination, and it keeps its id across a restart.
    package var batchesAreRequests = false
    /// Whether a single row may cause a failure, so that the ``RowJudge`` searches for it.
    package var judgesRows = false
    /// Whether many rows with ``RowRemark/unaffected`` raise an alarm.
    package var reportsUnaffectedRows = false
    /// Whether rows that are older than ``maxAge`` become dead letters, as failed rows do. Otherwise they are dropped.
    package var keepsExpiredRows = false
    /// Whether the rows in memory become dead letters when the action is removed.
    package var storesRemovedRows = true
    package var batch = BatchSettings()
    package var retry = RetrySettings()
    package var breaker = BreakerSettings()

    package init() {}

    package var replicates: Bool { isStored && replication != .never }
    package var requiresReplication: Bool { isStored && replication == .always }

    /// Nil if one core has to send all rows.
    var slotRule: SlotRule? {
        switch order {
        case .none: SlotRule(order: nil)
        case .client: SlotRule(order: "client")
        case .topic: SlotRule(order: "topic")
        case .key: SlotRule(order: "key \(orderKey)")
        case .total, .target: nil
        }
    }

    var senderPolicy: SenderPolicy {
        // One request that hangs must not stop a sender.
        var most =
            slotRule == nil || !replicates ? 1 : min(SenderCount.limit, min(inflightWindow, poolSize ?? .max) / 2)
        // Senders do not space their requests between them, so a rate limit is divided only if one core may not reach it.
        if let rate = rateLimit?.perSecond { most = Int(min(Double(most), (rate / 5000).rounded(.up))) }
        if case .fixed(let count) = senders { return SenderPolicy(maxSenders: max(1, min(count, most))) }
        return SenderPolicy(maxSenders: max(1, most), minBacklog: max(1000, 4 * batch.maxMessages))
    }

    /// The settings of a sender that has only those rows.
    func share(for slots: SlotSet) -> WorkerSettings {
        guard !slots.isAll else { return self }
        var share = self
        share.inflightWindow = slots.share(of: inflightWindow)
        share.rateLimit = rateLimit.map { Rate(count: $0.count, per: $0.per / slots.fraction) }
        return share
    }
}
