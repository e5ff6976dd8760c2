package import Archive
import Broker
import Buffers
import Dispatcher
import Logging
import RowQueue
import RuleFiles
import RuleSets
import Sinks
import Synchronization

/// Since when a node can have received messages.
package struct DataDirectoryAge: Sendable {
    /// Whether no node has used it before.
    var isNew = false
    /// Milliseconds since 1970.
    var createdAt: Int64?

    package init(isNew: Bool = false, createdAt: Int64? = nil) {
        self.isNew = isNew
        self.createdAt = createdAt
    }
}

/// Keeps this node's coverage records up to date with its rules and its archives' queues. A thread reviews them every
/// second. Any thread. [ADR-0052]
package final class CoverageKeeper: Sendable {
    private struct State {
        var isLoaded = false
        var isStopped = false
        var hasBrokenRules = false
        var thread: NamedThread?
        var lastFailure: String?
        /// By archive, its counters when its record was last saved for their sake.
        var saved: [String: (counters: SinkCounters, at: Int64)] = [:]
        /// By archive, the queues of its removed actions until their workers have ended.
        var draining: [String: [ActionQueue]] = [:]
    }

    /// Milliseconds for which a shard may hold a row before its queue shows it.
    private static let handOverTime: Int64 = 1000
    /// How far the stored ``CoverageRecord/writtenUntil`` of an archive with a stored buffer may fall behind.
    private static let saveInterval: Int64 = 60_000
    private static let reviewsPerListing = 5
    /// The metrics that show whether the node has had anything to record.
    private static let arrivals = ["client.connect", "messages.publish"]

    private let node: BrokerNode
    private let rules: ActiveRules
    private let directory: DataDirectoryAge
    private let startedAt: Int64
    private let logger: Logger
    private let state = Mutex(State())
    private let sleeper = Monitor()

    init(node: BrokerNode, rules: ActiveRules, directory: DataDirectoryAge, logger: Logger) {
        self.node = node
        self.rules = rules
        self.directory = directory
        self.logger = logger
        startedAt = node.runtime.read().wall
    }

    package var hasBrokenRules: Bool { state.withLock { $0.hasBrokenRules } }
    private var book: CoverageBook { rules.environment.coverage }
    private var now: Int64 { node.runtime.read().wall }

    // MARK: Rule changes

    /// Runs `install`, and records what it has changed. The caller installs one rule set at a time.
    func recording(_ loaded: LoadedRules, _ install: () throws(SinkFailure) -> ActiveRules.Changes) throws(SinkFailure)
        -> ActiveRules.Changes
    {
        // A simulated node has no archive folder.
        guard node.hasThreads else { return try install() }
        if !state.withLock({ exchange(&$0.isLoaded, with: true) }) { load() }
        state.withLock { $0.hasBrokenRules = !loaded.broken.isEmpty }
        let defined = loaded.definition.archiveRecordings
        guard !defined.isEmpty || !book.records.isEmpty else { return try install() }
        let hadSources = rules.sourceStatuses.contains { $0.received > 0 }
        let before = now
        let queues = Dictionary(book.records.map { ($0.archive, self.queues(of: $0)) }) { $1 }
        let changes = try install()
        let change = before...max(before, now)
        let isIdle = !hadSources && !node.metrics.contains { Self.arrivals.contains($0.name) && $0.value > 0 }
        for (recording, actions) in defined {
            book.add(
                CoverageRecord(
                    archive: recording.archive, node: node.name,
                    earlier: directory.isNew && isIdle ? .idle : .notStarted,
                    now: before))
            let sinks = actions.compactMap(rules.runtime.sink)
            let isResumed = changes.backlog.contains {
                $0.effect == .resumed && actions.contains($0.target ?? $0.action)
            }
            book.update(recording.archive) { record in
                let wasRemoved = record.periods.last?.state == .removed
                if wasRemoved, isResumed, let index = record.losses.lastIndex(where: { $0.cause == .unwritten }) {
                    record.losses.remove(at: index)
                }
                record.enter(
                    recording.state == .recording && sinks.isEmpty ? .cannotRun : recording.state,
                    events: recording.events, during: change, idleSince: isIdle ? startedAt : nil)
                record.actions = actions
                record.nodeCreatedAt = record.nodeCreatedAt ?? directory.createdAt
                record.isVolatile = record.isVolatile || sinks.contains { !$0.isStored }
            }
            state.withLock { $0.draining[recording.archive] = nil }
        }
        for record in book.records where !defined.contains(where: { $0.recording.archive == record.archive }) {
            end(record, queues[record.archive] ?? [], isBroken: Self.isBroken(record, in: loaded), during: change)
        }
        save()
        return changes
    }

    private func end(
        _ record: CoverageRecord, _ queues: [ActionQueue], isBroken: Bool, during change: ClosedRange<Int64>
    ) {
        book.update(record.archive) { $0.enter(isBroken ? .cannotRun : .removed, events: nil, during: change) }
        guard !isBroken, record.periods.last?.state != .removed else { return }
        state.withLock { $0.draining[record.archive] = queues }
    }

    /// Whether the rules have the archive, but with an error on this node.
    private static func isBroken(_ record: CoverageRecord, in loaded: LoadedRules) -> Bool {
        record.actions.contains { id in
            loaded.broken[id] != nil
                || loaded.broken["rule:\(id.drop { $0 != ":" }.dropFirst().prefix { $0 != "~" })"] != nil
        }
    }

    private func load() {
        for problem in book.load(node: node.name, now: startedAt) {
            logger.warning(
                "An archive's coverage record cannot be read; its past is unknown.", metadata: ["error": "\(problem)"])
        }
        for record in book.records where record.isVolatile {
            book.update(record.archive) { record in
                record.add(
                    loss: CoverageGap(.crashed, since: min(record.writtenUntil, startedAt - 1), until: startedAt))
                record.isVolatile = false
            }
        }
    }

    // MARK: Queues

    private func queues(of record: CoverageRecord) -> [ActionQueue] {
        rules.runtime.queues.queues.filter { record.actions.contains($0.action.id) }
    }

    /// The rows that the archive has yet to write; nil if there are none. It has a `detail` if they are not being written.
    package func backlog(of record: CoverageRecord) -> CoverageGap? {
        let sinks = rules.runtime.sinks.filter { record.actions.contains($0.id) }
        let statuses = sinks.map { $0.status() }
        let idle = queues(of: record).filter { queue in !queue.isRemoved && !sinks.contains { $0.queue === queue } }
        let idleRows = idle.reduce(0) { $0 + $1.ownRows }
        let rows = statuses.reduce(idleRows) { $0 + $1.counters.queuing + $1.counters.inflight }
        guard rows > 0 else { return nil }
        let reason =
            idleRows > 0
            ? "the archive is not running"
            : statuses.contains(where: \.isPaused) ? "the archive is paused" : statuses.compactMap(\.state.reason).first
        var since = record.writtenUntil
        if reason == nil, let age = statuses.compactMap(\.oldestAge).max() {
            since = max(since, now - Int64(age / .milliseconds(1)) - Self.handOverTime)
        }
        return CoverageGap(.queued, since: since, until: nil, count: rows, detail: reason)
    }

    /// The dead letters that the removal of its actions has made.
    private func removedRows(of record: CoverageRecord) -> Int {
        var filter = DeadLetterFilter()
        filter.sinks = Set(record.actions)
        filter.exactCause = DeadLetter.removedCause
        var rows = 0
        do {
            try rules.runtime.queues.deadLetters.forEachPage(matching: filter) { page in
                rows += page.count
                return !state.withLock { $0.isStopped }
            }
        } catch {
            logger.warning("Cannot count a removed archive's queued rows.", metadata: ["error": "\(error)"])
        }
        return rows
    }

    private func review(_ record: CoverageRecord) {
        let time = now
        let backlog = backlog(of: record)
        let writtenUntil = backlog?.since ?? time - Self.handOverTime
        let sinks = rules.runtime.sinks.filter { record.actions.contains($0.id) }
        if let queues = state.withLock({ $0.draining[record.archive] }) {
            guard sinks.isEmpty else { return }
            state.withLock { $0.draining[record.archive] = nil }
            // An action that was removed while the node was stopped has had no queue in this run.
            let rows =
                queues.isEmpty
                ? removedRows(of: record)
                : queues.filter(\.isRemoved).reduce(0) { $0 + $1.localSize.rows }
            if rows > 0 {
                let until = record.periods.last?.since ?? time
                book.note(CoverageGap(.unwritten, since: nil, until: until + 1, count: rows), of: record.archive)
            }
        }
        let isVolatile = sinks.contains { !$0.isStored }
        book.update(record.archive) { $0.isVolatile = isVolatile || $0.isVolatile && backlog != nil }
        book.update(record.archive, isStored: false) { $0.writtenUntil = max(min($0.writtenUntil, time), writtenUntil) }
        guard let counters = sinks.first?.status().counters else { return }
        state.withLock { state in
            let saved = state.saved[record.archive] ?? (SinkCounters(), 0)
            guard saved.counters != counters, isVolatile || time - saved.at >= Self.saveInterval else { return }
            state.saved[record.archive] = (counters, time)
            book.setNeedsSave(record.archive)
        }
    }

    private func review(listsFiles: Bool) {
        let records = book.records
        guard !records.isEmpty else { return }
        records.forEach(review)
        save { () throws(ArchiveError) in
            guard listsFiles else { return }
            book.note(try rules.environment.archives.own.files().map(\.entry))
            try book.prune()
        }
    }

    private func save(after prepare: () throws(ArchiveError) -> Void = {}) {
        var failure: String?
        do { try prepare() } catch { failure = error.description }
        do { try book.save() } catch { failure = error.description }
        guard state.withLock({ exchange(&$0.lastFailure, with: failure) }) != failure, let failure else { return }
        logger.warning("Cannot store an archive's coverage record; retrying.", metadata: ["error": "\(failure)"])
    }

    // MARK: Starting and stopping

    /// Once the queues' logs are open.
    func start() throws(ControlError) {
        guard node.hasThreads else { return }
        let thread = try NamedThread("archive-cover", orThrow: { _ in ControlError(.failed, "cannot start a thread") })
        { [self] in
            for round in 1... {
                sleeper.withLock { if !state.withLock({ $0.isStopped }) { sleeper.wait(milliseconds: 1000) } }
                guard !state.withLock({ $0.isStopped }) else { return }
                review(listsFiles: round % Self.reviewsPerListing == 0)
            }
        }
        state.withLock { $0.thread = thread }
    }

    /// While the sinks still run.
    func stop() {
        sleeper.withLock {
            state.withLock { $0.isStopped = true }
            sleeper.wakeAll()
        }
        guard let thread = state.withLock({ $0.thread.take() }) else { return }
        thread.join()
        review(listsFiles: true)
    }

    /// After the sinks have stopped, and have reported the rows that this has lost.
    func close() {
        for record in book.records where !rules.runtime.sinks.contains(where: { record.actions.contains($0.id) }) {
            book.update(record.archive) { $0.isVolatile = false }
            book.setNeedsSave(record.archive)
        }
        save()
    }
}
