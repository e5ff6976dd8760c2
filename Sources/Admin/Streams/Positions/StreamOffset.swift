import ConfigSchema

/// Where a subscription begins, as its client writes it.
package enum StreamOffset: Equatable {
    /// Milliseconds since 1970; 0 for `earliest`.
    case time(Int64)
    case cursor(StreamCursor)

    /// A smaller number is in seconds or milliseconds, and would read everything. A larger one is in nanoseconds, and would read
    /// nothing.
    private static let microseconds: Range<Int64> = 100_000_000_000_000..<10_000_000_000_000_000

    /// - Parameter now: milliseconds since 1970.
    package init?(_ text: String, now: Int64) {
        if text == "earliest" || text == "0" {
            self = .time(0)
        } else if text == "latest" {
            self = .time(now)
        } else if let duration = Units.duration(text.hasPrefix("-") ? String(text.dropFirst()) : text) {
            self = .time(max(1, now - Int64(duration / .milliseconds(1))))
        } else if let microseconds = Int64(text) {
            guard Self.microseconds.contains(microseconds) else { return nil }
            // Rows have milliseconds, so `ts + 1` would skip the other messages of its millisecond if it were rounded up.
            self = .time(microseconds / 1000)
        } else if let nanoseconds = Timestamp.nanoseconds(text) {
            self = .time(max(1, nanoseconds / 1_000_000))
        } else if let cursor = StreamCursor(text) {
            self = .cursor(cursor)
        } else {
            return nil
        }
    }
}
