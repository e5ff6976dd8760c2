/// The time beyond its timeout that a large request gets, since buffers on the way take its body long before the receiver has
/// it. One for each connector. Pure: times are in nanoseconds.
///
/// It is one more timeout at first. It doubles with each timeout, and then follows the time that such requests take. It never
/// exceeds what the bodies in flight need on a very slow link.
struct UploadAllowance {
    /// 32 kbit/s.
    private static let timePerByte: Int64 = 250_000
    private static let longest: Int64 = 600_000_000_000

    /// Of the running large requests, which share the link.
    var bytesInFlight = 0
    private var learned: Int64 = 0
    /// Of the last request that has timed out. The answer to a much smaller one says nothing about it.
    private var slowBodyBytes = 0

    /// - Parameter sharedBytes: the most that was in flight during the request.
    func time(timeout: Int64, sharedBytes: Int) -> Int64 {
        min(max(timeout, learned), Int64(sharedBytes) * Self.timePerByte, Self.longest)
    }

    mutating func noteTimeout(bodyBytes: Int, allowed: Int64) {
        learned = max(learned, 2 * allowed)
        slowBodyBytes = bodyBytes
    }

    mutating func noteAnswer(bodyBytes: Int, after duration: Int64) {
        if 2 * bodyBytes >= slowBodyBytes { learned = 2 * duration }
    }
}
