/// When each message is due. Time that is lost to a full target is not made up beyond a tenth of a second.
struct Pace {
    let speed: Double?
    let rate: Double?
    private var origin: (instant: ContinuousClock.Instant, time: Int64)?

    init(speed: Double?, rate: Double?) { (self.speed, self.rate) = (speed, rate) }

    mutating func isDue(_ time: Int64, number: Int) -> Bool {
        guard speed != nil || rate != nil else { return true }
        let start = origin ?? (.now, time)
        let due = max(
            speed.map { (Double(time) - Double(start.time)) / 1000 / $0 } ?? 0, rate.map { Double(number) / $0 } ?? 0)
        let lateness = (.now - start.instant) / .seconds(1) - due
        origin = (start.instant + .seconds(max(0, lateness - 0.1)), start.time)
        return lateness >= 0
    }
}
