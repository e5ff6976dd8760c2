package import ConfigSchema

/// Spaces requests or rows evenly for `rate_limit`. Pure: times are parameters, in monotonic nanoseconds.
package struct RequestPacer {
    /// Timers fire late by about a millisecond. Requests may catch up by this much, or high rates would not be reached.
    private static let catchUp: Int64 = 5_000_000

    private let interval: Int64
    /// The earliest time for the next request.
    package private(set) var nextStart: Int64 = 0

    /// - Parameter previous: one whose last request or row the first of this one keeps its distance from.
    package init(_ rate: Rate?, after previous: RequestPacer? = nil) {
        interval = rate.map { $0.per.nanoseconds / Int64(max(1, $0.count)) } ?? 0
        if let previous, previous.nextStart > 0 { requestStarted(previous.nextStart - previous.interval) }
    }

    /// How many the limit allows in that time; at least one.
    package func count(in time: Int64) -> Int { interval > 0 ? max(1, Int(time / interval)) : .max }

    /// - Parameter cost: what it counts as.
    package mutating func requestStarted(_ now: Int64, cost: Int = 1) {
        guard interval > 0 else { return }
        let (time, overflows) = interval.multipliedReportingOverflow(by: Int64(cost))
        nextStart = (now - nextStart > Self.catchUp ? now : nextStart).addingSaturating(overflows ? .max : time)
    }
}
