import Buffers
import Glibc

package typealias Nanoseconds = Int

/// Unix time that advances monotonically, so that stamps compare between processes and survive a clock step.
package struct ClientClock {
    private let offset = Self.read(CLOCK_REALTIME) - Self.read(CLOCK_MONOTONIC)

    package var now: Nanoseconds { Self.read(CLOCK_MONOTONIC) + offset }
    package static var processCPUTime: Nanoseconds { read(CLOCK_PROCESS_CPUTIME_ID) }

    private static func read(_ clock: clockid_t) -> Nanoseconds { Int(clockNanoseconds(clock)) }
}
