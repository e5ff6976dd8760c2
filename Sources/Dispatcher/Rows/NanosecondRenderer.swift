package import Buffers
import RowQueue
package import RuleEngine

/// A renderer for a store that identifies a row by its time. Events have only milliseconds, so each row gets a nanosecond within
/// its millisecond. That orders rows and measures nothing. It is stored with the row, and so survives an edit of the action.
package protocol NanosecondRenderer: RowRenderer {
    /// - Parameter nanosecond: below a million.
    func render(
        row: Value, at nanosecond: Int, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts
}

extension NanosecondRenderer {
    /// For tests and previews, whose rows are not queued.
    package func render(
        row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        try render(row: row, at: 0, into: output, context: context)
    }
}

/// Numbers one shard's rows within each millisecond. It starts at a random number, so that the rows of other shards and nodes are
/// unlikely to get the same ones. Pure.
struct NanosecondCounter {
    static let limit: UInt32 = 1_000_000
    /// So many rows of one millisecond stay in order.
    private static let room: UInt32 = 100_000

    private var millisecond = Int64.min
    private var last: UInt32 = 0

    static func start(_ id: DeliveryID) -> UInt32 {
        UInt32(withUnsafeBytes(of: id) { stableHash($0) } % UInt64(limit - room))
    }

    mutating func next(of event: RowEvent, id: DeliveryID) -> UInt32 {
        // A result of a rule's state has the same id and time when it is made again.
        if event.deliveryID != nil, event.messageID == .none { return Self.start(id) }
        last =
            exchange(&millisecond, with: event.timestamp) == event.timestamp ? (last + 1) % Self.limit : Self.start(id)
        return last
    }
}
