import RowQueue

/// Why a row is dropped. The raw values are stored in traces.
enum DropPolicy: String {
    /// `buffer.on_full`.
    case queueFull = "queue_full"
    /// `buffer.max_age`, for a sink that does not keep expired rows.
    case maxAge = "max_age"
    /// The Message Expiry Interval of a row for another broker.
    case messageExpiry = "expired"
    /// `buffer.mode: memory`, after `shutdown.drain_timeout`.
    case stopped
    /// An operator has discarded the row.
    case discarded
}

/// Why a row cannot be delivered.
struct RowFailure {
    static let skippedCause = "skipped"
    static let maxAttemptsCause = "max_attempts"

    /// See ``DeadLetter/cause``.
    let cause: String
    let reason: String
    var attempts = 0
    var lastAttempt: DeliveryAttempt?
    /// False unless the frame is a request of the action as it is. The mask knows the secrets of no other version.
    var isRendered = true

    static func unrendered(_ reason: String) -> RowFailure {
        RowFailure(cause: DeadLetter.invalidCause, reason: reason, isRendered: false)
    }

    var isExpired: Bool { cause == DropPolicy.maxAge.rawValue }

    /// For alarms and the log output.
    var summary: String {
        switch cause {
        case Self.skippedCause: reason + ", skipped"
        case Self.maxAttemptsCause: reason + ", on the last attempt"
        default: reason
        }
    }
}

/// A row that has failed and has not ended yet. It counts as queued, and stays in its log, until it has a ``Fate``.
struct FailedRow {
    /// Where its dead letter is.
    enum Fate {
        case stored
        /// The action's `dead_letter` targets have committed it, some of them as these messages.
        case forwarded([OutgoingMessage])
        /// The node has no WAL, or the WAL has refused the dead letter of a row that was in memory only.
        case lost
    }

    let frame: [UInt8]
    let failure: RowFailure

    func withFrame<Result>(_ body: (RowFrame) -> Result) -> Result {
        frame.withUnsafeBytes { bytes in
            guard let frame = RowFrame(checking: bytes) else { preconditionFailure("A failed row has a whole frame.") }
            return body(frame)
        }
    }
}

/// Rows that have ended without being delivered.
package struct RowLosses: Equatable, Sendable {
    var queueFull = 0
    var expired = 0
    /// Refused, out of attempts, skipped, not renderable or damaged.
    var failed = 0
    /// Those of ``expired`` that are dead letters.
    var keptExpired = 0
    /// Those of ``failed`` that are dead letters.
    var keptFailed = 0

    var total: Int { queueFull + expired + failed }
    var kept: Int { keptExpired + keptFailed }

    static func += (sum: inout RowLosses, more: RowLosses) {
        sum.queueFull += more.queueFull
        sum.expired += more.expired
        sum.failed += more.failed
        sum.keptExpired += more.keptExpired
        sum.keptFailed += more.keptFailed
    }
}
