/// The sentinels' last answer, and when to ask again. Pure: times are parameters, in monotonic milliseconds.
struct SentinelSchedule {
    private static var interval: ClosedRange<Int64> { 1000...10_000 }
    /// For so long after a sentinel has named it, a primary is used although none answers.
    private static var maxAge: Int64 { 30_000 }
    /// For so long after a ``SentinelWatch`` has got an answer, new connections do not ask again.
    private static var maxWatchedAge: Int64 { 5000 }
    /// A ``SentinelWatch`` ends when no connection has been used for so long.
    private static var maxIdleTime: Int64 { 60_000 }

    private(set) var primary: RedisPrimary?
    private(set) var nextCheck: Int64 = 0
    private var answeredAt: Int64 = 0
    private var usedAt: Int64 = 0
    /// Whether the last query was answered by a sentinel that is not cut off from the others.
    private var isSettled = true
    private var isWatched = false

    /// Whether the caller has to ask. While connections are in steady use, the others go on meanwhile.
    mutating func claimCheck(_ now: Int64) -> Bool {
        usedAt = now
        guard now >= nextCheck else { return false }
        let isCovered = isWatched && now < answeredAt + Self.maxAge
        if isCovered || now < nextCheck + Self.interval.lowerBound { postpone(until: now + Self.interval.lowerBound) }
        return !isCovered
    }

    /// - Returns: false if a better answer has arrived meanwhile.
    mutating func noteAnswer(_ primary: RedisPrimary, isLastResort: Bool, startedAt: Int64, now: Int64) -> Bool {
        guard !isLastResort || !isSettled || answeredAt <= startedAt else { return false }
        self.primary = primary
        answeredAt = now
        isSettled = !isLastResort
        noteEnd(startedAt: startedAt, now: now)
        return true
    }

    /// - Returns: the primary, if it may still be used.
    mutating func noteSilence(startedAt: Int64, now: Int64) -> RedisPrimary? {
        isSettled = false
        noteEnd(startedAt: startedAt, now: now)
        return now < answeredAt + Self.maxAge ? primary : nil
    }

    /// Whether the caller has to start a ``SentinelWatch``.
    mutating func claimWatch() -> Bool { !isSettled && !exchange(&isWatched, with: true) }

    /// Whether the ``SentinelWatch`` has to ask again. Otherwise it has ended.
    mutating func continueWatch(_ now: Int64) -> Bool {
        isWatched = !isSettled && now < usedAt + Self.maxIdleTime
        return isWatched
    }

    mutating func cancelWatch() { isWatched = false }

    func watchedPrimary(_ now: Int64) -> RedisPrimary? {
        isWatched && now < answeredAt + Self.maxWatchedAge ? primary : nil
    }

    /// Silent sentinels must not take more than a small part of the time.
    private mutating func noteEnd(startedAt: Int64, now: Int64) {
        postpone(until: now + min(max(5 * (now - startedAt), Self.interval.lowerBound), Self.interval.upperBound))
    }

    private mutating func postpone(until time: Int64) { nextCheck = min(time, answeredAt + Self.maxAge) }
}
