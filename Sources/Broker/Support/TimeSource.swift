import Glibc

/// One reading of both clocks.
struct ClockReading: Sendable {
    /// Monotonic.
    var uptimeNanoseconds: Int64
    /// Since 1970.
    var wallNanoseconds: Int64

    /// Monotonic milliseconds.
    var now: Int64 { uptimeNanoseconds / 1_000_000 }
    /// Milliseconds since 1970.
    var wall: Int64 { wallNanoseconds / 1_000_000 }
}

/// The clock of a shard, read once per tick. Callable from any thread.
protocol TimeSource: AnyObject, Sendable {
    func read() -> ClockReading
}

final class SystemTime: TimeSource {
    func read() -> ClockReading {
        ClockReading(
            uptimeNanoseconds: Self.nanoseconds(CLOCK_MONOTONIC), wallNanoseconds: Self.nanoseconds(CLOCK_REALTIME))
    }

    private static func nanoseconds(_ clock: clockid_t) -> Int64 {
        var time = timespec()
        clock_gettime(clock, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
