package import Buffers
package import RowQueue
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

/// Numbers one shard's rows within each millisecond. Each shard of a node has its own part of the millisecond. It starts at a random
/// number in that part, so that the rows of other nodes are unlikely to get the same ones. Pure.
package struct NanosecondCounter {
    static let limit: UInt32 = 1_000_000
    /// So many results of one millisecond stay in order.
    private static let room: UInt32 = 100_000

    /// The last two milliseconds, since the rows of a replay or a source alternate with live ones.
    private var latest = (millisecond: Int64.min, nanosecond: UInt32(0))
    private var previous = (millisecond: Int64.min, nanosecond: UInt32(0))

    private let part: Range<UInt32>

    package init(shard: Int = 0, of shards: Int = 1) {
        let width = Self.limit / UInt32(shards)
        part = UInt32(shard) * width..<UInt32(shard + 1) * width
    }

    /// It leaves a tenth of the part for the rows that follow.
    static func start(_ id: DeliveryID, in part: Range<UInt32> = 0..<limit) -> UInt32 {
        part.lowerBound + UInt32(withUnsafeBytes(of: id) { stableHash($0) } % UInt64(part.count - part.count / 10))
    }

    mutating func next(of event: RowEvent, id: DeliveryID) -> UInt32 {
        guard !event.isResult else {
            return Self.start(DeliveryID(high: id.high, low: 0)) + UInt32((id.low >> 16) % UInt64(Self.room))
        }
        return next(in: event.messageTime.milliseconds, id: id)
    }

    package mutating func next(in millisecond: Int64, id: DeliveryID) -> UInt32 {
        if millisecond != latest.millisecond { swap(&latest, &previous) }
        if millisecond == latest.millisecond {
            latest.nanosecond = (latest.nanosecond + 1) % Self.limit
        } else {
            latest = (millisecond, Self.start(id, in: part))
        }
        return latest.nanosecond
    }
}
