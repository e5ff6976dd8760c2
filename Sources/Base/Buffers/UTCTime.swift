internal import Glibc

/// Converts between seconds since 1970 and dates in UTC.
package enum UTCTime {
    /// - Parameter format: a format of `strftime`.
    /// - Returns: an empty text if the year does not fit into 32 bits.
    package static func text(_ seconds: Int64, format: String) -> String {
        var (time, parts) = (time_t(seconds), tm())
        guard gmtime_r(&time, &parts) != nil else { return "" }
        var text = [UInt8](repeating: 0, count: 64)
        let count = strftime(&text, text.count, format, &parts)
        return String(decoding: text.prefix(count), as: UTF8.self)
    }

    /// The start of a day. A month or day beyond its range carries over, so February 30 is in March.
    package static func seconds(year: Int32, month: Int32, day: Int32) -> Int64 {
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (year - 1900, month - 1, day)
        return Int64(timegm(&parts))
    }
}
