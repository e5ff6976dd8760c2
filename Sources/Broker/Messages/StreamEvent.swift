/// An open reader of a stream. Any thread.
package protocol StreamReading: Sendable {
    /// - Parameter bytes: the ``StreamEvent/cost`` of events that have been sent or skipped.
    func release(bytes: Int)
    func close()
}

/// What a reader of a stream gives its client.
package enum StreamEvent: Sendable {
    case message(StreamMessage)
    case gap(StreamGap)
    /// All earlier messages have been given, and the reader is at this cursor.
    case caughtUp(cursor: String)
    /// The reader has come this far without finding a message.
    case progress(cursor: String)
    /// The archive cannot be read at the moment. The reader keeps trying.
    case paused
    /// The stream no longer exists. No event follows.
    case closed

    /// The bytes that it takes until it is sent.
    package var cost: Int { if case .message(let message) = self { message.content.byteCount } else { 96 } }
}

/// A period from which a reader may lack messages. Times are milliseconds since 1970.
package struct StreamGap: Sendable, Hashable {
    package let cause: String
    package var since: Int64
    /// Not included; nil while it lasts.
    package var until: Int64?

    package init(_ cause: String, since: Int64, until: Int64?) {
        self.cause = cause
        self.since = since
        self.until = until
    }
}
