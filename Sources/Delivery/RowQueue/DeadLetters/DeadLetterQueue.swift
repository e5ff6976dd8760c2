import Buffers
import Storage
import Synchronization

/// The node's dead letters, and on the leader those of replicated rows. Each log's queue of them is oldest first. They count
/// against the share of their action or rule, and are deleted only by limits that the user has set.
/// Any thread except a shard's. [ADR-0037]
package final class DeadLetterQueue: Sendable {
    /// Dead letters that were lost since the node started.
    package struct Losses: Sendable, Equatable {
        package var expired = 0
        package var overLimit = 0
        /// Of rules, beyond their own bound.
        package var overRuleLimit = 0
        /// The WAL refused them, or they were damaged on disk.
        package var unstored = 0
    }

    private struct State {
        var limits: (maxAge: Int64, maxBytes: Int) = (.max, .max)
        var observer: @Sendable (Losses?) -> Void = { _ in }
        var losses = Losses()
        /// Monotonic milliseconds of the last loss, while it is being reported.
        var lostAt: Int64?
        var nextCheck: Int64 = 0
        var lastCheck: Int64 = 0
    }

    /// Milliseconds without a loss after which the observer is told that it is over.
    private static let quietPeriod: Int64 = 600_000

    package let rules: RuleLetterStore
    private let logs: RowLogs
    private let contents: @Sendable (_ isShared: Bool) -> LogContents?
    private let state = Mutex(State())
    /// By the id of the log's queue.
    private let indexes = Mutex<[[UInt64]: DeadLetterIndex]>([:])
    /// The budget has used these tallies last. The key is true for those of the shared log.
    private let lastTallies = Mutex<[Bool: [DeadLetterIndex.Tally]]>([:])
    /// The shared log still shows dead letters whose removal has been submitted.
    private let isTrimming = Atomic(false)

    /// - Parameter contents: nil for the shared log unless this node leads.
    init(_ logs: RowLogs, contents: @escaping @Sendable (_ isShared: Bool) -> LogContents?) {
        self.logs = logs
        self.contents = contents
        rules = RuleLetterStore(logs)
    }

    /// - Parameters:
    ///   - maxAge: nil for no limit, like `maxBytes`.
    ///   - observer: gets the totals when they rise, and nil once they have stopped rising.
    package func limit(maxAge: Duration?, maxBytes: Int?, observer: @escaping @Sendable (Losses?) -> Void) {
        state.withLock { state in
            state.limits = (maxAge?.components.seconds ?? .max, maxBytes ?? .max)
            state.observer = observer
        }
    }

    var sources: [DeadLetterSource] {
        [false, true].compactMap { isShared in
            contents(isShared).map { DeadLetterSource(logs.log(isShared: isShared), $0) }
        }
    }

    /// Whether this node answers for the dead letters of replicated rows.
    package var hasShared: Bool { contents(true) != nil }

    package var losses: Losses { state.withLock { $0.losses } }

    package var size: (count: Int, bytes: Int) {
        enforceLimits()
        return sources.flatMap(\.sizes).reduce((0, 0)) { ($0.0 + $1.count, $0.1 + $1.bytes) }
    }

    /// Those that no other node has.
    package var ownCount: Int { sources.filter { !$0.log.isShared }.flatMap(\.sizes).reduce(0) { $0 + $1.count } }

    /// By action id. A call reads new dead letters for at most half a second, so after a restart with a long queue the counts
    /// take several calls to be complete.
    /// - Parameter includesRemoved: whether those of removed actions count, whose ids other actions may have.
    package func countsBySink(includesRemoved: Bool = false) throws(SinkFailure) -> [String: Int] {
        enforceLimits()
        let deadline = logs.runtime.now + 500
        var sum: [String: Int] = [:]
        for source in sources {
            if includesRemoved { sum.merge(source.contents.parkedRows(in: source.log), uniquingKeysWith: +) }
            for queue in source.ruleQueues { sum[queue.sink, default: 0] += queue.count }
            defer { countDamaged(in: source) }
            let tallies = try indexes.withLock { indexes throws(SinkFailure) in
                try self.tallies(in: source, &indexes, until: deadline)
            }
            for tally in tallies {
                let (owner, count) = (tally.owner, tally.count)
                let entry = source.entry(key: owner.key, sink: owner.sink)
                guard includesRemoved || entry.map({ $0.removedAt == nil }) == true else { continue }
                sum[entry.map(source.contents.catalog.shownID) ?? owner.sink, default: 0] += count
            }
        }
        return sum
    }

    /// The sizes in one log for the budget, by ``DeadLetter/sink``. Those of actions are estimates, and are missing while
    /// they are small beside the free room. On the queues' thread.
    func sizes(isShared: Bool, free: Room) -> [String: Room] {
        guard let source = contents(isShared).map({ DeadLetterSource(logs.log(isShared: isShared), $0) }) else {
            return [:]
        }
        var sizes = Dictionary(source.ruleQueues.map { ($0.sink, Room(bytes: $0.bytes, entries: $0.count)) }) { $1 }
        let stored = source.log.withQueue(named: ReservedQueue.deadLetters) { $0.size(of: $1) } ?? (0, 0)
        let total = Room(bytes: stored.1, entries: stored.0)
        guard free.scaled(by: 1 / 64).isFilled(by: total) else { return sizes }
        let deadline = logs.runtime.now + 10
        // The last tallies apply while a command has the index, or a read fails, which the store reports.
        let fresh = indexes.withLockIfAvailable { try? self.tallies(in: source, &$0, until: deadline) }
        let tallies = lastTallies.withLock { last in
            if case let fresh?? = fresh { last[isShared] = fresh }
            return last[isShared] ?? []
        }
        for tally in tallies {
            guard let entry = source.entry(key: tally.owner.key, sink: tally.owner.sink), entry.removedAt == nil else {
                continue
            }
            let size = Room(bytes: tally.bytes, entries: tally.count)
            sizes[entry.action.id] = (sizes[entry.action.id] ?? .zero) + size
        }
        return sizes
    }

    /// Measures the stored dead letters of each rule and action. The bytes of an action's are an estimate.
    func parts(in source: DeadLetterSource) throws(SinkFailure) -> [QueuePart] {
        let isShared = source.log.isShared
        let ofRules = source.ruleQueues.map {
            QueuePart(
                sink: $0.sink, isShared: isShared, deadLetters: $0.count, bytes: $0.bytes,
                oldest: source.timeOfLetter(in: $0.id))
        }
        guard let id = source.log.queueID(named: ReservedQueue.deadLetters) else { return ofRules }
        let tallies = try indexes.withLock { indexes throws(SinkFailure) in
            try self.tallies(in: source, &indexes, until: logs.runtime.now + 200)
        }
        return ofRules
            + tallies.map { tally in
                let entry = source.entry(key: tally.owner.key, sink: tally.owner.sink)
                return QueuePart(
                    sink: entry.map(source.contents.catalog.shownID) ?? tally.owner.sink, isShared: isShared,
                    deadLetters: tally.count, bytes: tally.bytes,
                    oldest: source.timeOfLetter(in: id, from: tally.first))
            }
    }

    /// Reads new dead letters until the deadline.
    private func tallies(
        in source: DeadLetterSource, _ indexes: inout [[UInt64]: DeadLetterIndex], until deadline: Int64
    ) throws(SinkFailure) -> [DeadLetterIndex.Tally] {
        guard let id = source.log.queueID(named: ReservedQueue.deadLetters) else { return [] }
        let name = [source.log.isShared ? logs.shared.clusterID | 1 : 0, id]
        var index = indexes.removeValue(forKey: name) ?? DeadLetterIndex()
        defer { indexes[name] = index }
        let end = source.log.store.withStore { $0.ends(of: [id])[id] ?? 0 } ?? 0
        let hasNew = source.log.withQueue(named: ReservedQueue.deadLetters) {
            $0.firstPosition(of: $1, from: index.end)
        }
        if case .some(.none) = hasNew { index.end = max(index.end, end) }
        if case .some(.some) = hasNew {
            _ = try source.forEachStored(from: index.end) { page in
                for letter in page { index.add(letter, at: letter.place.position) }
                return logs.runtime.now < deadline
            }
        }
        let now = logs.runtime.now
        return source.log.withQueue(named: ReservedQueue.deadLetters) { store, queue in
            let stored = store.size(of: queue)
            let unread = Int(clamping: store.ends(of: [id])[id] ?? 0) - Int(clamping: index.end)
            // A count visits all dead letters under the store's lock, so a million get at most one a second.
            if index.count + unread != stored.messages, now - index.countedAt >= stored.messages / 1000 {
                index.countedAt = now
                index.recount { visit in store.forEachNote(in: queue) { position, _ in visit(position) } }
            }
            return index.tallies(of: Room(bytes: stored.bytes, entries: stored.messages))
        } ?? []
    }

    /// The removed actions that this node knows of.
    package var removedActions: [(id: String, name: String?)] {
        sources.map(\.contents.catalog).flatMap { catalog in
            catalog.entries.filter { $0.removedAt != nil }.map { (catalog.shownID(of: $0), $0.action.name) }
        }
    }

    /// Stores the dead letters of local rows. It must precede the rows' removal.
    /// - Returns: false if the WAL refuses them.
    package func add(_ letters: [DeadLetter]) -> Bool {
        guard !letters.isEmpty else { return true }
        let batch = RowLogBatch()
        for letter in letters { letter.append(to: batch) }
        let outcome = CommitOutcome()
        logs.local.submit(batch, completion: outcome.finish)
        enforceLimits()
        return outcome.isCommitted == true
    }

    /// Counts dead letters that the WAL has refused, and whose rows are lost.
    package func noteUnstored(_ count: Int) { enforceLimits(unstored: count) }

    /// Calls `body` with the matching dead letters that exist at the time of the call, a page at a time. Those of one action
    /// come in their order, and a page is of one log.
    /// - Parameter body: returns false to stop.
    package func forEachPage(
        matching filter: DeadLetterFilter, _ body: ([DeadLetter]) throws(SinkFailure) -> Bool
    ) throws(SinkFailure) {
        enforceLimits()
        for source in sources where filter.isReplicated.map({ $0 == source.log.isShared }) ?? true {
            defer { countDamaged(in: source) }
            guard try forEachPage(ofRulesIn: source, matching: filter, body) else { return }
            guard filter.owners.contains(.actions) else { continue }
            let catalog = source.contents.catalog
            var owners: [DeadLetterIndex.Owner: (sink: String, key: UInt64?)] = [:]
            func visit(_ page: [DeadLetter]) throws(SinkFailure) -> Bool {
                let matching = page.map { stored in
                    let owner = DeadLetterIndex.Owner(key: stored.key, sink: stored.sink)
                    let known =
                        owners[owner] ?? source.entry(key: owner.key, sink: owner.sink).map {
                            (catalog.shownID(of: $0), $0.removedAt == nil ? $0.key : nil)
                        } ?? (owner.sink, nil)
                    owners[owner] = known
                    var letter = stored
                    letter.sink = known.sink
                    letter.owner = known.key
                    return letter
                }.filter(filter.matches)
                return matching.isEmpty ? true : try body(matching)
            }
            guard try source.forEachStored(visit) else { return }
            for (entry, _, _) in source.contents.parked(in: source.log)
            where filter.matches(
                sink: catalog.shownID(of: entry), cause: DeadLetter.removedCause, time: entry.removedAt ?? 0)
            {
                guard try source.forEachParked(of: entry, visit) else { return }
            }
        }
    }

    /// - Returns: false if `body` has stopped it.
    private func forEachPage(
        ofRulesIn source: DeadLetterSource, matching filter: DeadLetterFilter, _ body: DeadLetterSource.Visitor
    ) throws(SinkFailure) -> Bool {
        guard filter.owners.contains(.rules) else { return true }
        for queue in source.ruleQueues where filter.sinks?.contains(queue.sink) != false {
            let goesOn = try source.forEach(inQueue: queue.id) { page throws(SinkFailure) in
                let matching = page.filter(filter.matches)
                return matching.isEmpty ? true : try body(matching)
            }
            guard goesOn else { return false }
        }
        return true
    }

    /// Blocks until they are removed.
    /// - Parameters:
    ///   - letters: of one log.
    ///   - batch: commands for that log, which are committed together with the removal.
    package func remove(_ letters: [DeadLetter], in batch: RowLogBatch = RowLogBatch()) throws(SinkFailure) {
        guard let isShared = letters.first?.isShared else { return }
        guard !isShared || hasShared else { throw DeadLetterSource.closed }
        for place in letters.map(\.place) { batch.remove(place.position..<place.position + 1, from: place.queue) }
        defer { logs.signal.noteChange() }
        try logs.log(isShared: isShared).commit(batch, on: logs.runtime, timeout: logs.timeouts.commit)
    }

    // MARK: Limits

    private func countDamaged(in source: DeadLetterSource) {
        if !source.reader.lost.isEmpty { enforceLimits(unstored: source.reader.removeLost()) }
    }

    /// - Returns: milliseconds until it is due again.
    func enforceLimitsIfDue() -> Int64 {
        let now = logs.runtime.now
        // Other nodes add to the replicated dead letters, and only the leader trims them.
        let leadsCores = logs.shared.isLeading && logs.shared.conditions.contains(.replicated)
        let (isDue, next) = state.withLock { state in
            if leadsCores || rules.hasChanges { state.nextCheck = min(state.nextCheck, state.lastCheck + 1000) }
            let isDue = now >= state.nextCheck
            if isDue {
                state.lastCheck = now
                state.nextCheck = now + 1000 * min(leadsCores ? 1 : 60, max(1, state.limits.maxAge / 2))
            }
            return (isDue, state.nextCheck)
        }
        if isDue { enforceLimits() }
        return next - now
    }

    /// Applies the limits and reports losses.
    private func enforceLimits(unstored: Int = 0) {
        let clock = logs.runtime.read()
        state.withLock { state in
            let known = state.losses
            let limits = state.limits
            let refused = rules.takeLosses()
            state.losses.unstored += unstored + refused.unstored
            state.losses.overRuleLimit += refused.overLimit
            for log in logs.shared.isLeading ? [logs.local, logs.shared] : [logs.local] as [any RowLog] {
                trim(log, before: clock.wall / 1000 - limits.maxAge, maxBytes: limits.maxBytes, &state.losses)
            }
            if state.losses != known {
                state.lostAt = clock.now
                state.observer(state.losses)
            } else if let lostAt = state.lostAt, clock.now - lostAt > Self.quietPeriod {
                state.lostAt = nil
                state.observer(nil)
            }
        }
    }

    private typealias Oldest = (positions: Range<UInt64>, messages: Int)

    /// Removes the dead letters that are older than a time in seconds, and the oldest of each queue that is too large.
    private func trim(_ log: any RowLog, before oldest: Int64, maxBytes: Int, _ losses: inout Losses) {
        guard !log.isShared || !isTrimming.load(ordering: .acquiring) else { return }
        let batch = RowLogBatch()
        var counted = losses
        let ruleQueues = log.queueIDs(withPrefix: ReservedQueue.ruleLettersPrefix).sorted { $0.value < $1.value }
        for name in [ReservedQueue.deadLetters] + ruleQueues.map(\.key) {
            let isOfRule = name != ReservedQueue.deadLetters
            _ = log.withQueue(named: name) { store, queue in
                let expired = Self.expired(before: oldest, in: store, queue)
                let surplus = store.surplus(of: queue, limit: isOfRule ? rules.maxBytes : maxBytes)
                // Both begin with the oldest dead letter, so one includes the other.
                let excess = max(0, (surplus?.messages ?? 0) - (expired?.messages ?? 0))
                guard let removed = excess > 0 ? surplus : expired else { return }
                batch.remove(removed.positions, from: queue.id)
                counted.expired += expired?.messages ?? 0
                if isOfRule { counted.overRuleLimit += excess } else { counted.overLimit += excess }
            }
        }
        guard !batch.isEmpty else { return }
        let outcome = CommitOutcome()
        if log.isShared { isTrimming.store(true, ordering: .releasing) }
        log.submit(batch) { [self, isShared = log.isShared] isCommitted in
            outcome.finish(isCommitted)
            if isShared { isTrimming.store(false, ordering: .releasing) }
        }
        // A failed disk has raised its own alarm.
        if outcome.isCommitted != false { losses = counted }
    }

    private static func expired(before oldest: Int64, in store: DurableStore, _ queue: StoredQueue) -> Oldest? {
        var expired: Oldest?
        store.forEachNote(in: queue) { position, seconds in
            guard Int64(seconds) < oldest else { return false }
            expired = ((expired?.positions.lowerBound ?? position)..<position + 1, (expired?.messages ?? 0) + 1)
            return true
        }
        return expired
    }
}
