package import Buffers
package import Logging
package import RowQueue
package import Storage
import Synchronization
package import Windows

/// The state of a node's rules. Owns the thread that runs the operators while the node leads the session log. Any thread.
/// [ADR-0040]
///
/// `@unchecked Sendable`: ``shared`` and ``thread`` are under `lock`. The rest belongs to that thread, or without one to
/// the caller of ``poll()``.
package final class StateService: StateLogObserver, @unchecked Sendable {
    /// What other threads leave for the next pass.
    private struct Work {
        var isWoken = false
        var isChanged = false
        var grown: Set<UInt64> = []
        var report: LeaderReport?
        var drains: [Drain] = []
        var queries: [@Sendable (StateWorker) -> Void] = []
    }

    private struct Drain {
        let states: Set<StateName>
        let deadline: Int64
        let done: @Sendable () -> Void
    }

    /// Milliseconds, like the next two.
    private static let drainTimeout: Int64 = 60_000
    private static let queryTimeout = 3000
    /// For which inputs gather under load, so that the thread does not wake for each commit.
    private static let linger: Int64 = 2

    package let log: SharedRowLog
    private let runtime: any Runtime
    private let lock = Monitor()
    private var shared: (rules: StateRuleSet?, work: Work, isClosed: Bool) = (nil, Work(), false)
    private var thread: NamedThread?
    private var worker: StateWorker?
    private var reports = ReportExchange()
    private var drains: [Drain] = []

    package init(node: String, log: SharedRowLog, host: any StateHost, runtime: any Runtime, logger: Logger) {
        self.log = log
        self.runtime = runtime
        worker = StateWorker(
            WorkerContext(log: log, host: host, runtime: runtime, logger: logger, node: node) { [weak self] in
                self?.post { _ in }
            })
        log.observe(self)
    }

    package func startThread() throws(StorageError) {
        let started = try NamedThread("rule-state", orThrow: StorageError.noThread) { [self] in
            while let (delay, hadInputs) = runPass() {
                if hadInputs, delay >= Self.linger { runtime.sleep(milliseconds: Self.linger) }
                let left = hadInputs ? delay - Self.linger : delay
                lock.withLock { if !shared.work.isWoken, left > 0 { lock.wait(milliseconds: left) } }
            }
        }
        lock.withLock { thread = started }
    }

    /// Does the thread's work, for a node that has none.
    /// - Returns: whether there is more at once.
    package func poll() -> Bool { runPass().map { $0.delay <= 0 || lock.withLock { shared.work.isWoken } } ?? false }

    /// Ends the thread. What no checkpoint has is still in the inputs.
    package func close() {
        lock.withLock { shared.isClosed = true }
        post { _ in }
        lock.withLock { thread.take() }?.join()
        worker = nil
        for drain in exchange(&drains, with: []) + lock.withLock({ exchange(&shared.work.drains, with: []) }) {
            drain.done()
        }
    }

    /// Once the shards use these rules.
    /// - Parameter done: called when the states that have ended with them are drained, or after a minute.
    package func install(_ rules: StateRuleSet, done: @escaping @Sendable () -> Void) {
        let isAwaited = lock.withLock {
            let ended = Set(exchange(&shared.rules, with: rules)?.channels.keys.filter { !rules.has($0) } ?? [])
            shared.work.isChanged = true
            guard !ended.isEmpty, !shared.isClosed else { return false }
            shared.work.drains.append(Drain(states: ended, deadline: runtime.now + Self.drainTimeout, done: done))
            return true
        }
        post { _ in }
        if !isAwaited { done() }
    }

    /// Blocks for up to three seconds.
    /// - Returns: nil unless this node leads and answers.
    package func status(of ruleID: String, key: String?, limit: Int) -> StateStatus? {
        ask { $0.status(of: ruleID, key: key, limit: limit) }
    }

    /// Blocks like ``status(of:key:limit:)``, and is nil when that is.
    package func place(of id: StateTraceID, isMessage: Bool, in ruleID: String) -> StatePlace? {
        ask { $0.place(of: id, isMessage: isMessage, in: ruleID) }
    }

    private func ask<Answer: Sendable>(_ query: @escaping @Sendable (StateWorker) -> Answer?) -> Answer? {
        guard log.leadership != nil else { return nil }
        let done = runtime.makeSemaphore()
        let pending = Pending<Answer?> { done.signal() }
        post { $0.queries.append { pending.finish(query($0)) } }
        done.wait(milliseconds: Self.queryTimeout)
        return pending.answer ?? nil
    }

    /// Ends all that a rule remembers of a key. Blocks for up to three seconds.
    /// - Parameter key: as a status shows it.
    package func forget(_ key: String, of ruleID: String) -> ForgetOutcome {
        guard log.leadership != nil else { return .notRunning }
        let done = runtime.makeSemaphore()
        let outcome = Pending<ForgetOutcome> { done.signal() }
        post { work in
            work.queries.append { [weak self] worker in
                worker.forget(key, of: ruleID) {
                    outcome.finish($0.map { $0 ? .forgotten : .unknownKey } ?? .notRunning)
                }
                // The next pass writes the checkpoint.
                self?.post { _ in }
            }
        }
        done.wait(milliseconds: Self.queryTimeout)
        return outcome.answer ?? .unconfirmed
    }

    package func logChanged() { post { $0.isChanged = true } }
    package func received(stateReport: Bytes) {
        post { $0.report = LeaderReport(stateReport, clusterID: log.clusterID) }
    }

    package func queuesGrew(_ queues: [StateQueue]) {
        if log.leadership != nil { post { for queue in queues { $0.grown.insert(queue.id) } } }
    }

    private func post(_ change: (inout Work) -> Void) {
        lock.withLock {
            change(&shared.work)
            if !exchange(&shared.work.isWoken, with: true) { lock.wakeAll() }
        }
    }

    /// - Returns: milliseconds for which the thread may sleep, and whether a queue had grown; nil once it is closed.
    private func runPass() -> (delay: Int64, hadInputs: Bool)? {
        let (rules, work, isClosed) = lock.withLock {
            (shared.rules, shared.isClosed ? Work() : exchange(&shared.work, with: Work()), shared.isClosed)
        }
        guard !isClosed, let worker else { return nil }
        var due = worker.pass(rules, isChanged: work.isChanged, grown: work.grown)
        let now = runtime.now
        let known = reports.latest.full
        due = min(due, reports.update(own: worker.report, received: work.report, log, now: now))
        if work.isChanged || reports.latest.full != known {
            for (name, channel) in rules?.channels ?? [:] {
                channel.isFull.store(reports.latest.full.contains(name), ordering: .relaxed)
            }
        }
        for query in work.queries { query(worker) }
        drains = (drains + work.drains).filter { drain in
            // A rollback makes an ended state active again, and then it never drains.
            let isDraining = reports.latest.live.contains { drain.states.contains($0) && rules?.has($0) != true }
            guard now < drain.deadline, isDraining else {
                drain.done()
                return false
            }
            due = min(due, drain.deadline)
            return true
        }
        return (min(due, now + 60_000) - now, !work.grown.isEmpty)
    }
}
