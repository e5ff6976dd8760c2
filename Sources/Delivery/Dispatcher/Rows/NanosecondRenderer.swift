package import Buffers
import RowQueue
package import RuleEngine

/// When a row's message was received, in milliseconds since 1970. That is before ``RowEvent/timestamp`` if the message is
/// replayed or delayed, or has waited in a source. An event without a message has its own time.
package struct MessageTime: Equatable, Sendable {
    package var milliseconds: Int64
    /// The event's column `timestamp`. A row with another `timestamp` has a time that its rule has chosen.
    package var timestampColumn: Int64

    package init(_ milliseconds: Int64, timestampColumn: Int64? = nil) {
        self.milliseconds = milliseconds
        self.timestampColumn = timestampColumn ?? milliseconds
    }
}

/// A renderer for a store that identifies a row by its time. Messages have only milliseconds, so each row gets a nanosecond within
/// its millisecond. That orders rows and measures nothing. Both are stored with the row, and so survive an edit of the action.
package protocol NanosecondRenderer: RowRenderer {
    /// - Parameter nanosecond: below a million.
    func render(
        row: Value, at time: MessageTime, nanosecond: Int, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts
}

extension NanosecondRenderer {
    /// For a row that is not queued, and has no message.
    package func render(
        row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        try render(row: row, at: MessageTime(context.eventMilliseconds), nanosecond: 0, into: output, context: context)
    }
}

/// Numbers one shard's rows within each millisecond. It starts at a random number, so that the rows of other shards and nodes are
/// unlikely to get the same ones. Pure.
struct NanosecondCounter {
    static let limit: UInt32 = 1_000_000
    /// So many rows of one millisecond stay in order.
    private static let room: UInt32 = 100_000

    /// The last two milliseconds, since the rows of a replay or a source alternate with live ones.
    private var latest = (millisecond: Int64.min, nanosecond: UInt32(0))
    private var previous = (millisecond: Int64.min, nanosecond: UInt32(0))

    static func start(_ id: DeliveryID) -> UInt32 {
        UInt32(withUnsafeBytes(of: id) { stableHash($0) } % UInt64(limit - room))
    }

    mutating func next(of event: RowEvent, id: DeliveryID) -> UInt32 {
        guard !event.isResult else {
            return Self.start(DeliveryID(high: id.high, low: 0)) + UInt32((id.low >> 16) % UInt64(Self.room))
        }
        let millisecond = event.messageTime.milliseconds
        if millisecond != latest.millisecond { swap(&latest, &previous) }
        if millisecond == latest.millisecond {
            latest.nanosecond = (latest.nanosecond + 1) % Self.limit
        } else {
            latest = (millisecond, Self.start(id))
        }
        return latest.nanosecond
    }
}
