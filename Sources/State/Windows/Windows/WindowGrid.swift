import RuleEngine

/// The instants at which aligned windows begin and end, in milliseconds since 1970.
///
/// Hops of up to an hour have a constant length. Longer ones follow the zone's clock: each begins when the clock first
/// shows its start or a later time, so a day has 23 or 25 hours when the clock changes.
final class WindowGrid {
    private static let hour: Int64 = 3_600_000

    private let hop: WindowKind.Hop
    /// Of a hop on the local clock, unless it is a number of months.
    private let length: Int64
    /// What is added to a time so that the boundaries are multiples of the length.
    private let phase: Int64
    /// Nil if the phase includes a constant offset.
    private let zone: NamedTimeZone?
    private let isUniform: Bool
    /// The hop that was last looked up.
    private var cached: (number: Int64, span: Range<Int64>) = (0, 0..<0)

    init(_ hop: WindowKind.Hop, in zone: NamedTimeZone?) {
        self.hop = hop
        length = hop.maxLength
        let isShort = length <= Self.hour
        // 1970 began on a Thursday.
        let monday = if case .weeks = hop { 3 * WindowKind.day } else { Int64(0) }
        phase = monday + (isShort ? zone?.offset(at: StateClock.maxTime) ?? 0 : 0)
        self.zone = isShort ? nil : zone
        isUniform = if case .months = hop { false } else { isShort || zone == nil }
    }

    /// The hop that has this time.
    @inline(__always)
    func hop(at time: Int64) -> Range<Int64> {
        if !cached.span.contains(time) { find(time) }
        return cached.span
    }

    /// The boundary so many hops after the start of the hop that has this time.
    func boundary(_ time: Int64, plus hops: Int64) -> Int64 {
        let span = hop(at: time)
        return hops == 1 ? span.upperBound : start(of: cached.number + hops)
    }

    private func find(_ time: Int64) {
        let local = time + (zone?.offset(at: time) ?? 0)
        var number: Int64
        if case .months(let count) = hop, let date = Civil(seconds: Civil.floorDivide(Int(local), by: 1000)) {
            number = Int64(Civil.floorDivide((date.year - 1970) * 12 + date.month - 1, by: Int(count)))
        } else {
            number = Int64(Civil.floorDivide(Int(local + phase), by: Int(length)))
        }
        // A clock that was set back shows the times of an earlier hop again.
        while !isUniform, start(of: number + 1) <= time { number += 1 }
        cached = (number, min(time, start(of: number))..<start(of: number + 1))
    }

    private func start(of number: Int64) -> Int64 {
        guard case .months(let count) = hop else { return instant(number * length - phase) }
        let months = Int(number * count)
        let years = Civil.floorDivide(months, by: 12)
        let date = Civil(year: 1970 + years, month: months - 12 * years + 1, day: 1, hour: 0, minute: 0, second: 0)
        return instant(Int64(date.seconds) * 1000)
    }

    /// When the clock first shows this time or a later one.
    private func instant(_ local: Int64) -> Int64 {
        guard let zone else { return local }
        let before = zone.offset(at: local - WindowKind.day)
        let after = zone.offset(at: local + WindowKind.day)
        if zone.offset(at: local - before) == before { return local - before }
        if before <= after, zone.offset(at: local - after) != after {
            // The clock skips it.
            var low = local - after
            var high = local - before
            while low < high {
                let middle = low + (high - low) / 2
                if zone.offset(at: middle) == before { low = middle + 1 } else { high = middle }
            }
            return low
        }
        return local - after
    }
}
