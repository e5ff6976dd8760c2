import Buffers
package import ConfigSchema
import Dispatch
import Storage
import Synchronization

/// The node's dead letters: one queue in the WAL, oldest first, bounded by age and bytes. Each entry's note is its time
/// in seconds, so expiry reads nothing from disk. Any thread except a shard's. [ADR-0023]
///
/// `@unchecked Sendable`: the timer is only cancelled after `init`; all else that changes is in `state` and `index`.
package final class DeadLetterQueue: @unchecked Sendable {
    /// Dead letters that were lost since the node started.
    package struct Losses: Sendable, Equatable {
        package var expired = 0
        package var overLimit = 0
        /// The WAL refused them, or they were damaged on disk.
        package var unstored = 0
    }

    private struct State {
        var queue: StoredQueue?
        var hasSearched = false
        var losses = Losses()
        /// Monotonic milliseconds of the last loss, while it is being reported.
        var lostAt: Int64?
    }

    private static let queueName = [UInt8(ascii: "d")]
    private static let pageSize = 256
    /// Milliseconds without a loss after which the observer is told that it is over.
    private static let quietPeriod: Int64 = 600_000

    private let records: RecordStore
    private let limits: DeadLetterSettings
    private let lossObserver: @Sendable (Losses?) -> Void
    private let state = Mutex(State())
    private let index = Mutex(DeadLetterIndex())
    private let timer = DispatchSource.makeTimerSource()

    /// - Parameter lossObserver: gets the totals when they rise, and nil once they have stopped rising.
    package init(
        records: RecordStore, limits: DeadLetterSettings = DeadLetterSettings(),
        lossObserver: @escaping @Sendable (Losses?) -> Void = { _ in }
    ) {
        self.records = records
        self.limits = limits
        self.lossObserver = lossObserver
        let seconds = Int(min(60, max(1, limits.maxAge.components.seconds / 2)))
        timer.schedule(deadline: .now() + .seconds(seconds), repeating: .seconds(seconds))
        timer.setEventHandler { [weak self] in self?.enforceLimits() }
        timer.activate()
    }

    deinit { timer.cancel() }

    package var size: (count: Int, bytes: Int) {
        enforceLimits()
        return withQueue { store, queue in store.size(of: queue) } ?? (0, 0)
    }

    package var losses: Losses { state.withLock { $0.losses } }

    /// By sink id. A call reads new letters for at most half a second, so after a restart with a long queue the counts
    /// take several calls to be complete.
    package func countsBySink() throws(SinkFailure) -> [String: Int] {
        enforceLimits()
        let deadline = ContinuousClock.now + .milliseconds(500)
        return try index.withLock { index throws(SinkFailure) in
            while ContinuousClock.now < deadline, try extend(&index) {}
            let counts = withQueue { store, queue in
                index.count { visit in store.forEachNote(in: queue) { number, _ in visit(number) } }
            }
            return counts ?? [:]
        }
    }

    /// Indexes one page.
    /// - Returns: whether more letters can be read at once.
    private func extend(_ index: inout DeadLetterIndex) throws(SinkFailure) -> Bool {
        switch read(from: index.end, { index.add($0) }) {
        case nil, .end, .pending: return false
        case .more(let next): index.end = next
        case .damaged(let number):
            try discard(damaged: number)
            index.end = number + 1
        case .failed(_, let code): throw Self.unreadable(code)
        }
        return true
    }

    private func discard(damaged number: UInt64) throws(SinkFailure) {
        try remove([number])
        update { _, state in state.losses.unstored += 1 }
    }

    private static func unreadable(_ code: Int32) -> SinkFailure {
        SinkFailure("cannot read the dead letters: \(errorText(code))")
    }

    /// Stores the letters. Those that the WAL refuses are counted as lost.
    func add(_ letters: [DeadLetter]) {
        update { store, state in
            guard let store else { return state.losses.unstored += letters.count }
            let batch = store.makeBatch()
            var added = 0
            // A letter replaces a buffered row, so it need not wait for a slow disk. A full disk refuses it.
            let isLetIn = !store.log.admission.contains(.diskFull)
            do throws(StorageError) {
                let queue =
                    if let known = state.queue { known } else { try Self.makeQueue(in: store, isLetIn: isLetIn) }
                state.queue = queue
                for letter in letters {
                    try batch.beginMessage(isLetIn: isLetIn) { letter.encode(to: $0) }
                    batch.addTarget(queue, note: UInt32(clamping: letter.time / 1000))
                    batch.endMessage()
                    added += 1
                }
            } catch { state.losses.unstored += letters.count - added }
            do throws(StorageError) { try store.commit(batch) } catch { state.losses.unstored += added }
        }
    }

    /// Calls `body` with the matching letters that exist at the time of the call, a page at a time, oldest first.
    /// - Parameter body: returns false to stop.
    package func forEachPage(
        matching filter: DeadLetterFilter, _ body: ([DeadLetter]) throws(SinkFailure) -> Bool
    ) throws(SinkFailure) {
        enforceLimits()
        let end = state.withLock { $0.queue?.nextPosition ?? 0 }
        var position: UInt64 = 0
        while position < end {
            var page: [DeadLetter] = []
            guard let outcome = read(from: position, { if $0.number < end, filter.matches($0) { page.append($0) } })
            else { throw SinkFailure("the node is stopping") }
            if !page.isEmpty { guard try body(page) else { return } }
            switch outcome {
            case .end: return
            case .more(let next): position = next
            case .pending(let next):
                try waitForDisk()
                position = next
            case .damaged(let damaged):
                try discard(damaged: damaged)
                position = damaged + 1
            case .failed(_, let code): throw Self.unreadable(code)
            }
        }
    }

    package func remove(_ numbers: [UInt64]) throws(SinkFailure) {
        let failure = withQueue { store, _ -> StorageError? in
            let batch = store.makeBatch()
            remove(numbers, in: batch)
            do throws(StorageError) { try store.commit(batch) } catch { return error }
            return nil
        }
        if case let error?? = failure { throw SinkFailure("cannot remove dead letters: \(error)") }
    }

    func remove(_ numbers: [UInt64], in batch: StoreBatch) {
        guard let queue = state.withLock({ $0.queue }) else { return }
        for number in numbers { batch.remove(number, from: queue) }
    }

    /// Waits until the WAL has written all that was committed.
    func waitForDisk() throws(SinkFailure) {
        let problem = records.withStore { store -> String? in
            do throws(StorageError) {
                return try store.log.waitForWriter(milliseconds: 10_000) ? nil : "the disk is full or too slow"
            } catch { return "\(error)" }
        }
        if case let problem?? = problem { throw SinkFailure(problem) }
    }

    private func read(from position: UInt64, _ body: (DeadLetter) -> Void) -> ReadOutcome? {
        withQueue { store, queue in
            var bytes = 0
            return StoreReader(store).read(queue, from: position, limit: Self.pageSize) { message in
                if let letter = DeadLetter(decoding: message.body, number: message.position) { body(letter) }
                bytes += message.body.count
                return bytes < 4 << 20
            }
        }
    }

    private func enforceLimits() { update { _, _ in } }

    /// Runs `change`, then applies the limits and reports losses.
    private func update(_ change: (DurableStore?, inout State) -> Void) {
        if records.withStore({ update($0, change) }) == nil { update(nil, change) }
    }

    private func update(_ store: DurableStore?, _ change: (DurableStore?, inout State) -> Void) {
        state.withLock { state in
            if let store, !state.hasSearched {
                state.queue = store.queues().first { $0.name == Self.queueName }
                state.hasSearched = true
            }
            let known = state.losses
            change(store, &state)
            if let store, let queue = state.queue { trim(queue, in: store, &state.losses) }
            let now = MonotonicClock.milliseconds
            if state.losses != known {
                state.lostAt = now
                lossObserver(state.losses)
            } else if let lostAt = state.lostAt, now - lostAt > Self.quietPeriod {
                state.lostAt = nil
                lossObserver(nil)
            }
        }
    }

    private func trim(_ queue: StoredQueue, in store: DurableStore, _ losses: inout Losses) {
        let oldest = WallClock.microseconds / 1_000_000 - limits.maxAge.components.seconds
        var expired: (positions: Range<UInt64>, messages: Int) = (0..<0, 0)
        store.forEachNote(in: queue) { position, seconds in
            guard Int64(seconds) < oldest else { return false }
            expired = (
                (expired.messages == 0 ? position : expired.positions.lowerBound)..<position + 1, expired.messages + 1
            )
            return true
        }
        func drop(_ range: (positions: Range<UInt64>, messages: Int)?) -> Int {
            guard let range, range.messages > 0 else { return 0 }
            let batch = store.makeBatch()
            batch.remove(range.positions, from: queue)
            // A failed disk has raised its own alarm, and the letters stay.
            do throws(StorageError) { try store.commit(batch) } catch { return 0 }
            return range.messages
        }
        losses.expired += drop(expired)
        losses.overLimit += drop(store.surplus(of: queue, limit: limits.maxBytes))
    }

    /// - Returns: nil without a store, or before the first dead letter.
    private func withQueue<Result>(_ body: (DurableStore, StoredQueue) -> Result) -> Result? {
        guard let queue = state.withLock({ $0.queue }) else { return nil }
        return records.withStore { body($0, queue) }
    }

    private static func makeQueue(in store: DurableStore, isLetIn: Bool) throws(StorageError) -> StoredQueue {
        let batch = store.makeBatch()
        let queue = try queueName.withBytes { name throws(StorageError) in
            try batch.makeQueue(id: store.makeQueueID(), name: name, metadata: name, isLetIn: isLetIn)
        }
        try store.commit(batch)
        return queue
    }
}
