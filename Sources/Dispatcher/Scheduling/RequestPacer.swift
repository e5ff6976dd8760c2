import ConfigSchema

/// Spaces requests evenly for `rate_limit`. Pure: times are parameters, in monotonic nanoseconds.
struct RequestPacer {
    /// Timers fire late by about a millisecond. Requests may catch up by this much, or high rates would not be reached.
    private static let catchUp: Int64 = 5_000_000

    private let interval: Int64
    /// The earliest time for the next request.
    private(set) var nextStart: Int64 = 0

    init(_ rate: Rate?) { interval = rate.map { $0.per.nanoseconds / Int64(max(1, $0.count)) } ?? 0 }

    mutating func requestStarted(_ now: Int64) {
        guard interval > 0 else { return }
        nextStart = (now - nextStart > Self.catchUp ? now : nextStart).addingSaturating(interval)
    }
}
