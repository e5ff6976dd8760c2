import DequeModule
import HeapModule

/// Decides whose turn it is among a sink's destinations, so that failing ones do not hold up the others. Confined to the
/// worker's thread. [ADR-0037]
final class Destinations {
    private struct Timer: Comparable {
        let time: Int64
        let destination: Destination

        static func < (one: Timer, other: Timer) -> Bool {
            (one.time, one.destination.key) < (other.time, other.destination.key)
        }
        static func == (one: Timer, other: Timer) -> Bool {
            one.time == other.time && one.destination === other.destination
        }
    }

    /// Beyond this number, a failing destination without rows is forgotten.
    private static let maxRemembered = 4096
    /// For so long, a success shows that the receiver as a whole works.
    private static let successMemory: Int64 = 10 * .second
    /// Between the requests to a receiver that answers, but only with failures.
    private static let maxProbeInterval: Int64 = 100 * .millisecond

    /// Batches do not wait to be full.
    private(set) var isFlushing = false
    /// While it is set, no batch waits for more rows.
    var isUrgent = false {
        didSet { if isUrgent != oldValue { for destination in all { _ = change(destination.key) } } }
    }
    private let settings: WorkerSettings
    /// That of the key 0, which is the only one of most sinks.
    private let main: Destination
    private var others: [UInt64: Destination] = [:]
    private var changed: [Destination] = []
    /// Those that can start a request.
    private var healthy = Deque<Destination>()
    private var failing = Deque<Destination>()
    private var timers = Heap<Timer>()
    private var outage = Outage()
    /// The latest successes of two different destinations, the newer first.
    private var latest: [(key: UInt64, at: Int64)] = []
    private var recentlyFailed = Deque<UInt64>()
    private var firstKey: UInt64?
    /// Whether two different ones have had rows.
    private(set) var areShared = false

    /// Consecutive failures of different destinations. Their own breakers would not stop a sink with a URL for each row.
    private struct Outage {
        var failures = 0
        var lastKey: UInt64?
        var nextStart: Int64 = 0
        var interval: Int64 = 0
        var hasNoConnection = false
    }

    /// Whether rows have had other destinations than the main one.
    private(set) var areSeveral = false
    /// Whether no connection can be made at present, so that no destination is better off.
    var areUnreachable: Bool { outage.hasNoConnection }
    var isPaced: Bool { outage.interval > 0 }

    init(_ settings: WorkerSettings) {
        self.settings = settings
        main = Destination(key: 0, settings)
    }

    /// Creates it if need be. It is examined again before the next turn.
    @inline(__always)
    func change(_ key: UInt64) -> Destination {
        let destination = key == 0 ? main : other(key)
        if !exchange(&destination.isChanged, with: true) { changed.append(destination) }
        return destination
    }

    func find(_ key: UInt64) -> Destination? { key == 0 ? main : others[key] }

    private func other(_ key: UInt64) -> Destination {
        if let known = others[key] { return known }
        let made = Destination(key: key, settings)
        others[key] = made
        areSeveral = true
        firstKey = firstKey ?? key
        if key != firstKey { areShared = true }
        return made
    }

    private var all: [Destination] { [main] + others.values.sorted { $0.key < $1.key } }

    // MARK: Turns

    /// Takes the next one that can start a request. It gets another turn after a ``change(_:)``.
    func next(_ now: Int64, prefersFailing: Bool) -> Destination? {
        refresh(now)
        guard outage.nextStart <= now else { return nil }
        // In an outage the newest rows are the most likely to be for a destination that works.
        while let destination = prefersFailing && !isPaced
            ? failing.popFirst() ?? healthy.popFirst()
            : (isPaced ? healthy.popLast() : healthy.popFirst()) ?? failing.popFirst()
        {
            destination.isListed = false
            if nextStart(of: destination, now) <= now { return destination }
            schedule(destination, now)
        }
        return nil
    }

    /// When ``next(_:prefersFailing:)`` has a result.
    func nextTurn(_ now: Int64) -> Int64 {
        refresh(now)
        return max(hasTurn ? now : timers.min?.time ?? .max, outage.nextStart)
    }

    /// Whether one could start a request, as of the last ``nextTurn(_:)``.
    var hasTurn: Bool { !healthy.isEmpty || !failing.isEmpty }

    /// When it can begin a new batch.
    func readyAt(_ destination: Destination, _ now: Int64) -> Int64 {
        let ready = destination.ready
        // Batches stay in memory, which the other destinations need.
        guard ready.first != nil,
            !areSeveral || destination.breaker.failures == 0 || destination.waitingBytes <= settings.memoryBytes / 8
        else { return .max }
        let batch = settings.batch
        let admittedAt = destination.breaker.blockedUntil(now, forNewRows: true) ?? .min
        guard batch.maxWait > .zero, !isFlushing, !isUrgent, ready.rows < batch.maxMessages,
            // No other rows may join a part of a halved batch.
            ready.bytes < batch.maxBytes, ready.first?.rows.first?.part.attempts == 0
        else { return admittedAt }
        return max(ready.since.addingSaturating(batch.maxWait.nanoseconds), admittedAt)
    }

    private func nextStart(of destination: Destination, _ now: Int64) -> Int64 {
        guard destination.waiting > 0 else { return readyAt(destination, now) }
        let retry = min(destination.nextRetry?.time ?? .max, destination.nextProbe(settings))
        return min(
            readyAt(destination, now), max(retry, destination.breaker.blockedUntil(now, forNewRows: false) ?? .min))
    }

    private func refresh(_ now: Int64) {
        for destination in changed {
            destination.isChanged = false
            schedule(destination, now)
        }
        changed.removeAll(keepingCapacity: true)
        while let first = timers.min, first.time <= now || first.time != first.destination.timer {
            timers.removeMin()
            guard first.time == first.destination.timer else { continue }
            first.destination.timer = .max
            schedule(first.destination, now)
        }
    }

    private func schedule(_ destination: Destination, _ now: Int64) {
        let start = nextStart(of: destination, now)
        if start > now {
            if exchange(&destination.timer, with: start) != start, start != .max {
                timers.insert(Timer(time: start, destination: destination))
            }
        } else if !exchange(&destination.isListed, with: true) {
            if destination.breaker.failures > 0 { failing.append(destination) } else { healthy.append(destination) }
        }
        guard destination !== main, destination.isIdle,
            destination.breaker.failures == 0 || others.count > Self.maxRemembered,
            others[destination.key] === destination
        else { return }
        others[destination.key] = nil
    }

    // MARK: Outcomes

    func started(_ destination: Destination, _ now: Int64) {
        destination.breaker.attempt()
        destination.triedAt = now
        destination.inflight += 1
        if isPaced { outage.nextStart = now + outage.interval }
    }

    /// It has given a final answer.
    func succeeded(_ destination: Destination, _ now: Int64) {
        destination.hasAnswered = true
        if areSeveral { noteSuccess(of: destination.key, now) }
        let wasPaused =
            destination.failure.map { $0.verdict.isPause && $0.verdict.fault?.namesRequest != true } ?? false
        destination.failure = nil
        if destination.breaker.succeeded() || wasPaused { destination.hurry(now, overridesServer: false) }
        let ended = exchange(&outage, with: Outage())
        guard ended.hasNoConnection, areSeveral else { return }
        for other in all where other.failure?.verdict.fault?.concernsAllDestinations == true {
            change(other.key).breaker.hurry(now)
            other.hurry(now, overridesServer: false)
        }
    }

    private func noteSuccess(of key: UInt64, _ now: Int64) {
        if latest.first?.key == key { return latest[0].at = now }
        if latest.count == 2 { latest.removeLast() }
        latest.insert((key, now), at: 0)
    }

    private func othersWork(besides destination: Destination, _ now: Int64) -> Bool {
        latest.contains { $0.key != destination.key && now - $0.at < Self.successMemory }
    }

    /// Whether a failure may mean that the receiver is overloaded. That of one destination among working ones counts once.
    func isSignOfLoad(failureOf destination: Destination, _ now: Int64) -> Bool {
        guard areShared else { return true }
        guard destination.breaker.failures == 0 else { return false }
        guard !recentlyFailed.contains(destination.key) else { return !othersWork(besides: destination, now) }
        if recentlyFailed.count == 32 { recentlyFailed.removeFirst() }
        recentlyFailed.append(destination.key)
        return true
    }

    /// - Parameter notBefore: the time that the receiver has asked for, or 0.
    func failed(_ destination: Destination, _ verdict: Verdict, _ blame: RowJudge.Blame, notBefore: Int64, _ now: Int64)
    {
        let wasClosed = destination.breaker.isClosed
        destination.breaker.failed(now, notBefore: notBefore, effect: effect(of: verdict, blame, at: destination))
        if verdict.fault == .overload { destination.breaker.pause(until: notBefore) }
        guard blame != .rows else { return }
        destination.failure = (destination.failure?.since ?? now, verdict)
        outage.hasNoConnection = verdict.fault?.concernsAllDestinations == true
        guard wasClosed, settings.breaker.failures > 0,
            outage.hasNoConnection || !othersWork(besides: destination, now),
            exchange(&outage.lastKey, with: destination.key) != destination.key
        else { return }
        outage.failures += 1
        guard outage.failures >= max(2, settings.breaker.failures), now >= outage.nextStart - outage.interval else {
            return
        }
        let longest = settings.breaker.openFor.nanoseconds
        outage.interval = min(
            max(20 * .millisecond, 2 * outage.interval),
            outage.hasNoConnection ? longest : min(longest, Self.maxProbeInterval))
        outage.nextStart = now + outage.interval
    }

    private func effect(of verdict: Verdict, _ blame: RowJudge.Blame, at destination: Destination)
        -> CircuitBreaker.Effect
    {
        guard blame != .rows else { return .none }
        guard verdict.isPause, verdict.fault?.namesRequest != true else {
            return blame == .receiver ? .counts : .countsForRetries
        }
        guard verdict.fault == .denied else { return .opens }
        // One denial after a success may concern its rows alone. The next request tells.
        return destination.hasAnswered && destination.breaker.failures == 0 ? .counts : .opensLongest
    }

    /// Closes all breakers, and makes all retries due.
    func endBackoff(_ now: Int64) {
        outage = Outage()
        for destination in all {
            change(destination.key).breaker.close()
            destination.hurry(now, overridesServer: true)
        }
    }

    /// From here on nothing waits: not for a fuller batch, and not for a retry that is scheduled.
    func flush(_ now: Int64) {
        guard !exchange(&isFlushing, with: true) else { return }
        outage = Outage()
        for destination in all {
            change(destination.key).breaker.hurry(now)
            destination.hurry(now, overridesServer: true)
        }
    }

    /// Whether a new row would have to wait for the breaker.
    func isBlocked(_ now: Int64) -> Bool { blockedUntil(now) != nil }

    func blockedUntil(_ now: Int64) -> Int64? {
        areSeveral
            ? (outage.nextStart > now ? outage.nextStart : nil) : main.breaker.blockedUntil(now, forNewRows: true)
    }

    /// Whether the rows that wait for a fuller batch have one destination, and how many they are.
    var filling: (rows: Int, bytes: Int)? {
        areSeveral || main.ready.first == nil ? nil : (main.ready.rows, main.ready.bytes)
    }
}
