import Buffers
import ConfigSchema

enum PastTime {
    /// From a duration before the present, a UTC date, or an RFC 3339 time.
    static func milliseconds(_ text: String, of name: String) throws(ControlError) -> Int64 {
        if let duration = Units.duration(text), let past = Int64(exactly: (duration / .milliseconds(1)).rounded()) {
            return WallClock.microseconds / 1000 - past
        }
        guard let nanoseconds = Timestamp.nanoseconds(text) ?? Timestamp.nanoseconds(text + "T00:00:00Z") else {
            throw ControlError(
                .invalid,
                "\(name) is a duration such as 2h, a date, or a time such as 2026-01-02T03:04:05Z, not \"\(text)\"")
        }
        return nanoseconds / 1_000_000
    }
}
