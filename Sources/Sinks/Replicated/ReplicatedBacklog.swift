import Buffers
import Storage

/// A worker's access to its replicated rows while the node leads. They enter the scheduler as runs, like rows that
/// overflowed to disk. Confined to the worker's thread.
final class ReplicatedBacklog {
    private static let pagesPerRound = 16
    /// Publishers on other nodes learn of a full buffer late, so `on_full: block` accepts this much more.
    private static let blockSlack = 64 << 20

    let subscriber: QueueSubscriber
    let commits: BatchCommits
    private let rows: ReplicatedRows
    private let inbox: SinkInbox
    private let scheduler: DeliveryScheduler
    private let needsTarget: Bool
    private var term: Int?
    private var scanner: QueueScanner
    /// Rows that an earlier leader or worker has accepted are being scanned, and are not refused for lack of room.
    private var isCatchingUp = false
    /// Whether the next round is to scan on.
    private(set) var hasMore = false
    private(set) var isPaused = false

    init(
        _ rows: ReplicatedRows, _ subscriber: QueueSubscriber, _ inbox: SinkInbox, _ scheduler: DeliveryScheduler,
        needsTarget: Bool
    ) {
        self.rows = rows
        self.subscriber = subscriber
        self.inbox = inbox
        self.scheduler = scheduler
        self.needsTarget = needsTarget
        scanner = QueueScanner(inbox: inbox)
        commits = BatchCommits(wakeUp: subscriber.wakeUp)
    }

    /// Whether other nodes may still send rows.
    var isServing: Bool { term != nil && rows.isReplicated }

    /// Follows changes of leadership, and gives the scheduler the new rows. The scheduler must have no settled rows.
    /// - Returns: whether it got any.
    func update() -> Bool {
        // In this order: a pause applies to the rows that follow it in the log.
        if subscriber.hasRows.exchange(false, ordering: .acquiringAndReleasing) { hasMore = true }
        if subscriber.isChanged.exchange(false, ordering: .acquiringAndReleasing) { follow() }
        guard hasMore else { return false }
        hasMore = false
        withStore { store in
            for _ in 0..<Self.pagesPerRound {
                hasMore = scanPage(store)
                if !hasMore { break }
            }
        }
        if !hasMore { isCatchingUp = false }
        return true
    }

    private func follow() {
        if rows.term != term {
            withdraw()
            term = rows.term
        }
        isPaused = rows.isPaused(subscriber.sink.id)
        guard let term else { return }
        switch rows.claim(for: subscriber, in: term) {
        case .busy: break
        case .revoked: withdraw()
        case .granted(let entries):
            let known = Set(scanner.sources.map(\.queue.id))
            let added = entries.filter { !known.contains($0.queue.id) }
            scanner.sources += added.map { .init(queue: $0.queue, isInherited: $0.owner != $0.origin) }
            let old = Set(added.filter { !$0.isNew }.map(\.queue.id))
            if !old.isEmpty { restoreBatches(in: old) }
            hasMore = !scanner.sources.isEmpty
        }
    }

    /// Forgets the rows, which stay in the log for the next worker or leader.
    func withdraw() {
        scheduler.withdrawReplicated(unsent: commits.removeAll())
        if let term { rows.release(scanner.sources.map(\.queue.id), in: term) }
        scanner = QueueScanner(inbox: inbox)
        hasMore = false
    }

    func end() {
        withdraw()
        rows.unsubscribe(subscriber)
    }

    @discardableResult
    private func withStore<Result>(_ body: (DurableStore) -> Result) -> Result? {
        rows.store.withStore { store in term != nil && rows.term == term ? body(store) : nil } ?? nil
    }

    // MARK: Taking rows

    private func restoreBatches(in queues: Set<UInt64>) {
        isCatchingUp = true
        guard scheduler.settings.batch.isJoined, let table = rows.log?.table else { return }
        var empty = StoredRanges()
        withStore { store in
            // The store reports a table that it cannot read. The rows then form new batches.
            let saved = (try? SavedBatches.load(from: store, table: table, prefix: SavedBatches.replicatedPrefix)) ?? []
            for batch in saved.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) })
            where batch.rows.contains(where: { queues.contains($0.queue) }) {
                let run = scanner.restore(batch, store)
                if run.places.isEmpty { empty.batchKeys.append(batch.key) } else { scheduler.adopt(run) }
            }
        }
        remove(empty)
    }

    private func scanPage(_ store: DurableStore) -> Bool {
        let settings = scheduler.settings
        let limit =
            switch settings.onFull {
            case .dropOldest: Int.max
            case .dropNewest: settings.maxBytes
            case .block: 2 * settings.maxBytes + Self.blockSlack
            }
        var room = isCatchingUp ? .max : limit - scheduler.heldBytes
        var (run, refused) = (RecordOverflow.Run(enqueuedAt: nil), RecordOverflow.Run(enqueuedAt: nil))
        let hasMore = scanner.scan(store) { [scheduler] place, use in
            room -= use.bytes
            guard room >= 0 else { return refused.append(place, use) }
            run.append(place, use)
            if run.bytes >= RecordChunk.size { scheduler.adopt(exchange(&run, with: .init(enqueuedAt: nil))) }
        }
        if !run.places.isEmpty { scheduler.adopt(run) }
        if !refused.places.isEmpty { scheduler.refuse(refused) }
        return hasMore
    }

    /// - Returns: its records in order, without the damaged ones; nil if the store does not give them at present.
    func read(_ run: RecordOverflow.Run) -> RecordChunk? {
        var damaged = StoredRanges()
        defer { remove(damaged) }
        return withStore { store in
            let (reader, chunk) = (StoreReader(store), RecordChunk(capacity: run.bytes))
            for (source, positions) in run.places.ranges {
                let index = source - StoredPlace.firstReplicated
                let isRead = RunReader.read(positions, of: scanner.sources[index].queue, with: reader) {
                    damaged.append(StoredPlace(source: source, position: $0))
                } _: { message in
                    let place = StoredPlace(source: source, position: message.position)
                    guard let row = ReplicatedRow(message.body) else { return damaged.append(place) }
                    chunk.append(
                        stored: row.record, at: place,
                        use: UInt32(run.uses.first { $0.note == message.note }?.index ?? 0),
                        target: needsTarget ? row.target : [], attemptMark: row.attemptMark)
                }
                guard isRead else { return nil }
            }
            chunk.takeAgesFromEvents()
            return chunk
        } ?? nil
    }

    // MARK: Outcomes

    /// The batch's request leaves when ``commits`` returns it.
    func save(_ batch: SinkBatch) {
        guard let log = rows.log else { return }
        let places = batch.items.map(\.record.header.place)
        commits.commit(places.map { .init(queue: queueID($0.source), position: $0.position) }, of: batch, to: log)
    }

    /// Removes rows that have their final outcome, together with storing the dead letters that some have become. After
    /// the term they are the next leader's.
    func remove(_ places: StoredRanges, letters: [DeadLetter] = []) {
        guard !places.isEmpty, let term, rows.term == term, let batch = rows.log.map(RowLogBatch.init) else { return }
        for letter in letters { ReplicatedLetters.add(letter, to: batch) }
        for (source, positions) in places.ranges { batch.remove(positions, from: queueID(source)) }
        for key in places.batchKeys { batch.delete(key) }
        batch.submit()
    }

    private func queueID(_ source: Int) -> UInt64 { scanner.sources[source - StoredPlace.firstReplicated].queue.id }
}
