/// Rows that have ended for one cause without being delivered, with the times of their events in milliseconds since 1970.
package struct LostRows: Sendable {
    package enum Cause: Sendable { case queueFull, expired, failed, stopped, discarded }

    package let cause: Cause
    package private(set) var count = 0
    private var earliest = Int64.max
    private var latest = Int64.min
    private var hasUnread = false

    init(_ cause: Cause) { self.cause = cause }

    /// Nil if some of the rows have ended without being read.
    package var times: ClosedRange<Int64>? { hasUnread || count == 0 ? nil : earliest...latest }

    mutating func add(at milliseconds: Int64) {
        count += 1
        earliest = min(earliest, milliseconds)
        latest = max(latest, milliseconds)
    }

    mutating func add(unread rows: Int) {
        count += rows
        hasUnread = true
    }
}

/// ``LostRows`` of each cause.
struct LostRowsByCause: Sendable {
    var queueFull = LostRows(.queueFull)
    var expired = LostRows(.expired)
    var failed = LostRows(.failed)
    var stopped = LostRows(.stopped)
    var discarded = LostRows(.discarded)

    func forEach(_ body: (LostRows) -> Void) {
        guard queueFull.count + expired.count + failed.count + stopped.count + discarded.count > 0 else { return }
        for rows in [queueFull, expired, failed, stopped, discarded] where rows.count > 0 { body(rows) }
    }
}
