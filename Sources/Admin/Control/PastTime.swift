import ConfigSchema
import Glibc

/// The zone of times that are typed or shown without an offset.
package enum LocalZone: Sendable {
    /// This process's, from `TZ` or the system.
    case system
    /// Seconds east of UTC.
    case fixed(Int)

    /// From `UTC`, `+08:00`, `-0530`, `+8` or `UTC+8`.
    package init?(offset text: String) {
        if ["utc", "gmt", "z"].contains(text.lowercased()) {
            self = .fixed(0)
            return
        }
        guard let match = text.wholeMatch(of: #/(?i:utc|gmt)?([+-])([0-9]{1,2})(?::?([0-5][0-9]))?/#),
            let hours = Int(match.2), hours < 24
        else { return nil }
        self = .fixed((match.1 == "-" ? -1 : 1) * (hours * 3600 + (match.3.flatMap { Int($0) } ?? 0) * 60))
    }

    /// Seconds east of UTC at that time.
    package func offset(at milliseconds: Int64) -> Int {
        if case .fixed(let seconds) = self { return seconds }
        var (seconds, parts) = (time_t(milliseconds / 1000), tm())
        tzset()
        localtime_r(&seconds, &parts)
        return parts.tm_gmtoff
    }

    package func text(_ milliseconds: Int64) -> String {
        Timestamp.rfc3339(milliseconds: milliseconds, offset: offset(at: milliseconds))
    }

    /// The first time at which the zone's clocks show what UTC shows at `shown`; nil if they skip it.
    fileprivate func time(showing shown: Int64) -> Int64? {
        [-86_400_000, 86_400_000].map { shown - Int64(offset(at: shown + $0)) * 1000 }
            .filter { $0 + Int64(offset(at: $0)) * 1000 == shown }.min()
    }
}

/// The start or the end of a period, as people type it.
package enum PastTime {
    /// `2026-01-02`, which is a date in UTC whatever the zone.
    package static func isUTCDate(_ text: String) -> Bool { text.wholeMatch(of: #/[0-9]{4}-[0-9]{2}-[0-9]{2}/#) != nil }

    /// - Parameter mayBeEmpty: true if a cursor has its own period.
    package static func period(since: String?, until: String?, in zone: LocalZone, mayBeEmpty: Bool, now: Int64)
        throws(ControlError)
        -> (since: Int64?, until: Int64?)
    {
        let start = try since.map { text throws(ControlError) in try milliseconds(text, of: "since", in: zone, now: now)
        }
        let end = try until.map { text throws(ControlError) in try milliseconds(text, of: "until", in: zone, now: now) }
        // A program that polls may ask for no time at all.
        let isExact = [since, until].allSatisfy { $0.flatMap(Timestamp.nanoseconds) != nil }
        guard !mayBeEmpty, let start, let end, start > end || start == end && !isExact else { return (start, end) }
        let next = start == end ? "until is exclusive; for one day, give the next day as until" : "swap them"
        throw ControlError(
            .invalid,
            "the period is empty: since is \(zone.text(max(0, start))), and until is \(zone.text(max(0, end)))\nNext: \(next)"
        )
    }

    /// - Parameters:
    ///   - name: what errors call it.
    ///   - now: milliseconds since 1970, like the result.
    package static func milliseconds(
        _ text: String, of name: String, in zone: LocalZone = .system, now: Int64
    ) throws(ControlError) -> Int64 {
        if let duration = Units.duration(text), let past = Int64(exactly: (duration / .milliseconds(1)).rounded()) {
            return now - past
        }
        let trimmed = text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        if let number = Int64(trimmed), number > 0, [10, 13].contains(trimmed.count) {
            return trimmed.count == 10 ? number * 1000 : number
        }
        let dated = trimmed.contains(#/^[0-9]{1,2}[:：]/#) ? "\(zone.text(now).prefix(10)) \(trimmed)" : trimmed
        guard let (shown, offset) = parts(of: dated) else {
            throw ControlError(
                .invalid,
                "\(name) must be a duration such as 2h, a time such as \"2026-01-02 09:00\" or 2026-01-02T09:00:00Z, a date, or a row's timestamp, not \"\(text)\""
            )
        }
        guard let nanoseconds = Timestamp.nanoseconds(shown) else {
            throw ControlError(.invalid, "\(name) is \"\(text)\", which is not a valid date or time from 1970 to 2199")
        }
        guard let time = (offset ?? (isUTCDate(trimmed) ? .fixed(0) : zone)).time(showing: nanoseconds / 1_000_000)
        else {
            throw ControlError(
                .invalid, "\(name) is \"\(text)\", which the change to daylight saving time skips\nNext: add an offset")
        }
        return time
    }

    /// - Returns: the date and the time as RFC 3339 in UTC, and the zone if the text has one.
    private static func parts(of text: String) -> (shown: String, offset: LocalZone?)? {
        let date = #/([0-9]{4})(?:[-/.年]([0-9]{1,2})[-/.月]([0-9]{1,2})日?|([0-9]{2})([0-9]{2}))/#
        let time = #/(?:[Tt ]?([0-9]{1,2})[:：]([0-9]{2})(?:[:：]([0-9]{2})(?:[.,]([0-9]*))?)? ?(.*))?/#
        guard let day = text.prefixMatch(of: date), let clock = text[day.range.upperBound...].wholeMatch(of: time)
        else {
            return nil
        }
        let offset = clock.5.flatMap { $0.isEmpty ? nil : String($0) }
        let zone = offset.flatMap(LocalZone.init(offset:))
        guard offset == nil || zone != nil else { return nil }
        func two(_ digits: Substring?) -> String { String(("00" + (digits ?? "")).suffix(2)) }
        let shown =
            "\(day.1)-\(two(day.2 ?? day.4))-\(two(day.3 ?? day.5))T\(two(clock.1)):\(two(clock.2)):\(two(clock.3))"
        return (shown + ".\(clock.4 ?? "0")Z", zone)
    }
}
