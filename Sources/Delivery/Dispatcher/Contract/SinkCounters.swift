/// What became of the rows of a sink, or of a rule's use of it. At any time
/// `received == success + failed + dropped + queuing + inflight`.
///
/// The names are EMQX's. Differs from EMQX: `dropped` is not part of `failed`. [EMQX rule-engine: action metrics]
package struct SinkCounters: Sendable, Equatable {
    /// Includes the rows that could not be rendered.
    package var received = 0
    package private(set) var success = 0
    /// The part of `success` for which the statement has affected no row.
    package private(set) var unaffected = 0
    /// Refused, out of attempts, skipped, not renderable or damaged.
    package private(set) var failed = 0
    package private(set) var droppedQueueFull = 0
    package private(set) var droppedExpired = 0
    /// In memory when the sink stopped.
    package private(set) var droppedStopped = 0
    /// By an operator.
    package private(set) var droppedDiscarded = 0
    /// Waiting for an attempt, or for the commit of their dead letters.
    package var queuing = 0
    package var queuingBytes = 0
    package var inflight = 0
    /// Further attempts, in rows.
    package var retried = 0
    package var retriedSuccess = 0
    package var retriedFailed = 0
    /// Rows that the worker has left to a log, less those that it took from one. Only the latter are `received`.
    package var transferred = 0
    /// The queued and in-flight rows that no log has.
    package var inMemory = 0
    package internal(set) var replies = ReplyCounters()

    package init() {}

    package var dropped: Int { droppedQueueFull + droppedExpired + droppedStopped + droppedDiscarded }
    package var addsUp: Bool { received == success + failed + dropped + queuing + inflight }

    /// EMQX's metric names, in the order of its documentation, and then Sluice's own.
    package var named: [(name: String, value: Int)] {
        [
            ("received", received), ("success", success), ("failed", failed), ("queuing", queuing),
            ("queuing_bytes", queuingBytes), ("inflight", inflight), ("retried", retried),
            ("retried.success", retriedSuccess), ("retried.failed", retriedFailed), ("dropped", dropped),
            ("dropped.expired", droppedExpired), ("dropped.queue_full", droppedQueueFull),
            ("dropped.resource_stopped", droppedStopped), ("unaffected", unaffected),
            ("dropped.discarded", droppedDiscarded),
        ]
    }

    /// Counts rows that come from a log.
    mutating func adopt(_ count: Int, bytes: Int) {
        received += count
        transferred -= count
        queuing += count
        queuingBytes += bytes
    }

    /// Counts the end of queued rows.
    @inline(__always)
    mutating func count(_ receipt: RowExit.Receipt) {
        dequeue(receipt.rows, bytes: receipt.bytes, isStored: receipt.isStored)
        switch receipt.counter {
        case .success: success += receipt.rows
        case .unaffected:
            success += receipt.rows
            unaffected += receipt.rows
        case .failed: failed += receipt.rows
        case .queueFull: droppedQueueFull += receipt.rows
        case .expired: droppedExpired += receipt.rows
        case .stopped: droppedStopped += receipt.rows
        case .discarded: droppedDiscarded += receipt.rows
        }
    }

    /// Counts queued rows that do not end here: they stay in a log for another lease.
    mutating func withdraw(_ count: Int, bytes: Int, isStored: Bool = true) {
        dequeue(count, bytes: bytes, isStored: isStored)
        received -= count
        transferred += count
    }

    /// Leaves out delivered frames that are not rows.
    mutating func ignoreDelivered(_ count: Int) {
        received -= count
        success -= count
    }

    @inline(__always)
    private mutating func dequeue(_ count: Int, bytes: Int, isStored: Bool) {
        queuing -= count
        queuingBytes -= bytes
        if !isStored { inMemory -= count }
    }

    static func += (sum: inout SinkCounters, more: SinkCounters) {
        sum.received += more.received
        sum.success += more.success
        sum.unaffected += more.unaffected
        sum.failed += more.failed
        sum.droppedQueueFull += more.droppedQueueFull
        sum.droppedExpired += more.droppedExpired
        sum.droppedStopped += more.droppedStopped
        sum.droppedDiscarded += more.droppedDiscarded
        sum.queuing += more.queuing
        sum.queuingBytes += more.queuingBytes
        sum.inflight += more.inflight
        sum.retried += more.retried
        sum.retriedSuccess += more.retriedSuccess
        sum.retriedFailed += more.retriedFailed
        sum.transferred += more.transferred
        sum.inMemory += more.inMemory
        sum.replies += more.replies
    }
}
