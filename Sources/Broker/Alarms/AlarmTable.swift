import Buffers
package import Logging
package import Problems
import Synchronization

/// The alarms of a node: those that are active, by name, and those that are over, both bounded. In memory: a restart
/// forgets them, and what is still wrong raises its alarm again.
///
/// Any thread. Changes of one name are announced in their order when they are made in order.
package final class AlarmTable: Sendable {
    /// Alarms that may be active at once; names come from the configuration, so this is far away.
    package static let activeLimit = 1000

    private struct State {
        var active: [AlarmID: Alarm] = [:]
        /// In the order in which they ended.
        var history: [Alarm] = []
        var announce: (@Sendable (Alarm) -> Void)?
        /// Changes from before anybody could be told.
        var unannounced: [Alarm] = []
        var isClosed = false
    }

    private let options: AlarmOptions
    private let logger: Logger
    private let clock: @Sendable () -> Int64
    private let state = Mutex(State())

    /// - Parameter clock: microseconds since 1970.
    package init(
        _ options: AlarmOptions, logger: Logger, clock: @escaping @Sendable () -> Int64 = AlarmTable.microseconds
    ) {
        self.options = options
        self.logger = logger
        self.clock = clock
    }

    /// Activates an alarm. One that is active already goes on: it takes over the message and details, and nobody is told.
    /// - Returns: false when it was active, or when too many are.
    @discardableResult
    package func activate(_ problem: Problem) -> Bool {
        assert(problem.id.kind.subject == nil || problem.id.subject != nil, "The alarm's name has its subject.")
        let now = clock()
        var problem = problem
        problem.cause = ShortForm.naming(problem.cause)
        problem.next = problem.next.map { ShortForm.naming($0) }
        let isNew = state.withLock { state -> Bool in
            if state.active[problem.id] != nil {
                state.active[problem.id]?.problem = problem
                return false
            }
            guard state.active.count < Self.activeLimit else { return false }
            let alarm = Alarm(problem: problem, activatedAt: now)
            state.active[problem.id] = alarm
            Self.announce(alarm, &state)
            return true
        }
        if isNew, options.logs {
            logger.warning(
                "An alarm was activated.",
                metadata: ["alarm.name": "\(problem.id.name)", "alarm.message": "\(problem.message)"])
        }
        return isNew
    }

    /// Ends an alarm, which goes to the history.
    /// - Returns: false when there is none with that id.
    @discardableResult
    package func deactivate(_ id: AlarmID) -> Bool {
        let now = clock()
        let wasActive = state.withLock { state -> Bool in
            guard var alarm = state.active.removeValue(forKey: id) else { return false }
            alarm.deactivatedAt = max(now, alarm.activatedAt)
            prune(&state, now, limit: max(0, options.historyLimit - 1))
            if options.historyLimit > 0 { state.history.append(alarm) }
            Self.announce(alarm, &state)
            return true
        }
        // A notice, but written at every level that shows the activation, so that no alarm seems to last forever.
        if wasActive, options.logs, logger.logLevel <= .warning {
            logger.handler.log(
                event: LogEvent(
                    level: .notice, message: "An alarm was deactivated.", metadata: ["alarm.name": "\(id.name)"],
                    source: nil, file: #fileID, function: #function, line: #line))
        }
        return wasActive
    }

    /// Activates the alarm, or ends it if there is no problem.
    package func set(_ id: AlarmID, to problem: Problem?) {
        assert(problem == nil || problem?.id == id, "The problem is that of the alarm.")
        if let problem { activate(problem) } else { deactivate(id) }
    }

    /// Activates `problems`, and ends the other alarms of these kinds. One call at a time for each kind.
    package func replace(_ kinds: AlarmKind..., with problems: [Problem]) {
        let ids = Set(problems.map(\.id))
        for alarm in activated where kinds.contains(alarm.id.kind) && !ids.contains(alarm.id) { deactivate(alarm.id) }
        for problem in problems { activate(problem) }
    }

    /// In the order in which they were activated.
    package var activated: [Alarm] {
        state.withLock { $0.active.values.sorted { ($0.activatedAt, $0.name) < ($1.activatedAt, $1.name) } }
    }

    /// Those that are over, in the order in which they ended.
    package var history: [Alarm] {
        let now = clock()
        return state.withLock { state in
            prune(&state, now, limit: options.historyLimit)
            return state.history
        }
    }

    package func clearHistory() { state.withLock { $0.history = [] } }

    private func prune(_ state: inout State, _ now: Int64, limit: Int) {
        let expired = state.history.prefix { ($0.deactivatedAt ?? 0) <= now - options.historyPeriod }.count
        state.history.removeFirst(max(expired, state.history.count - limit))
    }

    private static func announce(_ alarm: Alarm, _ state: inout State) {
        if let announce = state.announce {
            announce(alarm)
        } else if !state.isClosed, state.unannounced.count < activeLimit {
            state.unannounced.append(alarm)
        }
    }

    /// From now on changes are told to `announce`, those from before first.
    /// - Parameter announce: hands the alarm on to another thread: it is called under the table's lock.
    func open(_ announce: @escaping @Sendable (Alarm) -> Void) {
        state.withLock { state in
            for alarm in state.unannounced { announce(alarm) }
            state.unannounced = []
            state.announce = announce
        }
    }

    /// The node stops: nobody is told any more.
    func close() {
        state.withLock { state in
            state.announce = nil
            state.unannounced = []
            state.isClosed = true
        }
    }

    /// The wall clock.
    package static let microseconds: @Sendable () -> Int64 = { WallClock.microseconds }
}
