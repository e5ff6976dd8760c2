package import Logging

/// Notices that a sink loses records, or that publishers wait for it: tells so at once, then what has come since, at most each ten seconds.
/// Reads no clock: times are monotonic nanoseconds.
package struct TroubleWatch {
    private static let pause: Int64 = 10_000_000_000
    /// So long after the last loss it is over.
    private static let quiet: Int64 = 60_000_000_000
    /// Publishers that wait for less are held to the sink's pace, which is what `on_full: block` is for. As long without a wait, and it is over.
    private static let patience: Int64 = 5_000_000_000

    /// As it was last told.
    package private(set) var trouble = SinkTrouble()
    /// What the counters said last.
    private var seen = SinkTrouble.Loss()
    /// Since it began.
    private var lost = SinkTrouble.Loss()
    /// Of these, what no line has told.
    private var untold = SinkTrouble.Loss()
    private var lostAt: Int64 = 0
    /// Why records were last refused for good.
    private var refusal: String?
    private var nextTelling = Int64.min
    /// Since when publishers wait without a break; 0 while they do not.
    private var heldSince: Int64 = 0
    private var lastHeldAt: Int64 = 0

    package init(hasDeadLetters: Bool = false) { trouble.hasDeadLetters = hasDeadLetters }

    /// The other side has refused records for good. ``RefusalLog`` has the lines about them.
    package mutating func refused(_ count: Int, _ reason: String, _ now: Int64) {
        lose(SinkTrouble.Loss(refused: count), now)
        refusal = reason
    }

    /// - Parameters:
    ///   - dropped: all that the sink has dropped so far.
    ///   - heldSince: since when publishers wait; 0 when they do not.
    ///   - reason: why the other side does not take what waits, if it does not.
    /// - Returns: whether ``trouble`` says something new.
    package mutating func look(
        dropped: SinkTrouble.Loss, heldSince: Int64, reason: String?, now: Int64, _ logger: Logger
    ) -> Bool {
        if dropped != seen {
            lose(dropped - seen, now)
            seen = dropped
        }
        self.heldSince = heldSince
        if heldSince != 0 { lastHeldAt = now }
        let before = trouble
        lookAtPublishers(reason, now, logger)
        if untold.total > 0 {
            if now >= nextTelling { tell(reason, now, logger) }
        } else if trouble.loss != nil, now >= lostAt + Self.quiet {
            trouble.loss = nil
            lost = SinkTrouble.Loss()
            refusal = nil
        }
        if trouble.phrases.isEmpty { trouble.reason = nil }
        return trouble != before
    }

    /// When there is something to tell whatever happens until then.
    package var due: Int64? {
        let loss = untold.total > 0 ? nextTelling : trouble.loss.map { _ in lostAt + Self.quiet }
        let hold =
            trouble.holdsPublishers
            ? (heldSince == 0 ? lastHeldAt + Self.patience : nil) : (heldSince != 0 ? heldSince + Self.patience : nil)
        return [loss, hold].compactMap { $0 }.min()
    }

    /// Tells the rest at the sink's end.
    mutating func finish(_ dropped: SinkTrouble.Loss, _ reason: String?, _ logger: Logger) {
        untold += dropped - seen
        seen = dropped
        say(reason, logger)
    }

    private mutating func lose(_ more: SinkTrouble.Loss, _ now: Int64) {
        lost += more
        untold += more
        lostAt = now
    }

    private mutating func tell(_ reason: String?, _ now: Int64, _ logger: Logger) {
        nextTelling = now + Self.pause
        trouble.loss = lost
        trouble.reason = reason ?? refusal
        say(reason, logger)
    }

    private mutating func say(_ reason: String?, _ logger: Logger) {
        var metadata: Logger.Metadata = [:]
        if let reason { metadata["sink.reason"] = "\(reason)" }
        if untold.queueFull > 0 {
            metadata["sink.lost"] = "\(untold.queueFull)"
            logger.warning("The sink's buffer is full: records were dropped and are lost.", metadata: metadata)
        }
        if untold.expired > 0 {
            metadata["sink.lost"] = "\(untold.expired)"
            logger.warning(
                trouble.hasDeadLetters
                    ? "Records have waited for longer than the buffer's max_age and are dead letters."
                    : "Records have waited for longer than the buffer's max_age: they were dropped and are lost.",
                metadata: metadata)
        }
        untold = SinkTrouble.Loss()
    }

    private mutating func lookAtPublishers(_ reason: String?, _ now: Int64, _ logger: Logger) {
        if trouble.holdsPublishers {
            guard heldSince == 0, now >= lastHeldAt + Self.patience else { return }
            trouble.holdsPublishers = false
            logger.notice("The sink's buffer has room again: publishers are read from.")
        } else if heldSince != 0, now >= heldSince + Self.patience {
            trouble.holdsPublishers = true
            trouble.reason = reason
            logger.warning(
                "The sink's buffer is full: clients that publish for it are not read from until there is room, and get no answers to their pings.",
                metadata: reason.map { ["sink.reason": "\($0)"] } ?? [:])
        }
    }
}
