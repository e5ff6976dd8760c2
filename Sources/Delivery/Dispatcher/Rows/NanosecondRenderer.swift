package import Buffers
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
    /// - Parameter nanosecond: from the start of the millisecond; see ``NanosecondCounter``.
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
