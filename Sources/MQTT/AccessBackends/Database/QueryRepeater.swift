import Access
import Buffers

/// Repeats a pool's ``OverdueRequests`` on a thread of its own.
///
/// `@unchecked Sendable`: `monitor` guards the variables, also those of the races.
final class QueryRepeater: @unchecked Sendable {
    /// The two attempts of one query.
    final class Race: @unchecked Sendable {
        fileprivate let secondAttempt: @Sendable (Race) -> Void
        fileprivate var isDecided = false

        init(secondAttempt: @escaping @Sendable (Race) -> Void) { self.secondAttempt = secondAttempt }
    }

    private let monitor = Monitor()
    private var overdue: OverdueRequests<Race>
    /// Until when the thread sleeps, in monotonic milliseconds.
    private var wakeTime = Int64.max
    private var isStopped = false

    /// - Parameter timeout: of a query, in milliseconds.
    init(timeout: Int64) { overdue = OverdueRequests(timeout: timeout) }

    func start() throws(AccessFailure) {
        try NamedThread("access-repeat", orThrow: AccessFailure.noThread) { [self] in
            while let race = nextRace() { race.secondAttempt(race) }
        }.detach()
    }

    func stop() {
        monitor.withLock {
            isStopped = true
            monitor.wakeOne()
        }
    }

    /// The first attempt begins on a reused connection.
    func watch(_ race: Race, lastUse: Int64, deadline: Int64) {
        monitor.withLock {
            overdue.add(race, lastUse: lastUse, deadline: deadline, now: MonotonicClock.milliseconds)
            if overdue.nextTime ?? .max < wakeTime { monitor.wakeOne() }
        }
    }

    func isDecided(_ race: Race) -> Bool { monitor.withLock { race.isDecided } }

    /// - Returns: whether the caller's result is the first, and so the one that counts.
    func decide(_ race: Race) -> Bool {
        monitor.withLock {
            overdue.remove(race)
            return !exchange(&race.isDecided, with: true)
        }
    }

    private func nextRace() -> Race? {
        monitor.withLock {
            while !isStopped {
                let now = MonotonicClock.milliseconds
                if let race = overdue.takeOverdue(now: now) { return race }
                wakeTime = overdue.nextTime ?? .max
                if wakeTime == .max { monitor.wait() } else { monitor.wait(milliseconds: wakeTime - now) }
            }
            return nil
        }
    }
}
