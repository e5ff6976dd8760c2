import Glibc

/// Reads one of the system's clocks, such as `CLOCK_MONOTONIC`.
package func clockNanoseconds(_ clock: Int32) -> Int64 {
    var time = timespec()
    clock_gettime(clock, &time)
    return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
}

/// The clock that nobody sets: for distances in time.
package enum MonotonicClock {
    package static var nanoseconds: Int64 { clockNanoseconds(CLOCK_MONOTONIC) }
    package static var milliseconds: Int64 { nanoseconds / 1_000_000 }
}

/// This is the time of day since 1970, which may be set.
package enum WallClock {
    package static var nanoseconds: Int64 { clockNanoseconds(CLOCK_REALTIME) }
    package static var microseconds: Int64 { nanoseconds / 1000 }
}
