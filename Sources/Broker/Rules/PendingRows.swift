import Buffers
import Dispatcher
import RowQueue

/// The rows, state inputs and dead letters that a shard's rules have made since the last hand-over. Confined to its shard.
final class PendingRows {
    let stateInputs: StateInputs
    /// Whether ``store()`` may have something to write.
    private(set) var storesRows = false

    private let rowStore: (any RowStore)?
    private let shard: ShardContext
    /// The sinks that have rows.
    private var appenders: [SinkAppender] = []
    private var deadLetters: RuleLetterBatch?
    /// An acknowledgement waits for the rows, including those of the messages in the backlog.
    private var isAwaited = false
    /// Some of those rows must be replicated.
    private var needsReplication = false

    init(store: (any RowStore)?, shard: ShardContext) {
        rowStore = store
        self.shard = shard
        stateInputs = StateInputs(store)
    }

    func install(_ snapshot: RuleSnapshot) {
        stateInputs.channels = snapshot.states
        storesRows = snapshot.enabledSinks.contains(where: \.isStored) || !stateInputs.channels.isEmpty
    }

    func expectStoredRows() { storesRows = true }

    var isEmpty: Bool { appenders.isEmpty && stateInputs.isEmpty && deadLetters == nil }
    /// Whether a sink has so many rows that no more should gather.
    var isFull: Bool { appenders.contains(where: \.isFull) }
    /// Whether the cluster has other nodes.
    var hasPeers: Bool { rowStore?.hasPeers == true }
    /// Whether the next ``store()`` must include the rows of all messages so far.
    var needsAllRows: Bool { isAwaited || rowStore?.hasPendingJournalEntries == true }

    /// The appender has got its first row since the last hand-over.
    @inline(__always)
    func add(_ appender: SinkAppender) { appenders.append(appender) }

    func add(_ letter: DeadLetter, of rule: InstalledRule) {
        let batch = deadLetters ?? RuleLetterBatch(rule.letters.store)
        batch.add(letter, mayReplicate: rowStore != nil && rule.replicatesLetters)
        deadLetters = batch
        storesRows = true
    }

    /// Makes the tick's acknowledgements wait for the rows.
    /// - Parameter replicated: whether a sink has `buffer.replicate: always`.
    @inline(__always)
    func awaitCommit(replicated: Bool) {
        isAwaited = true
        if replicated { needsReplication = true }
    }

    /// Makes the tick's acknowledgements wait for the dead letters.
    /// - Returns: false if there are none.
    @inline(__always)
    func awaitDeadLetters() -> Bool {
        guard deadLetters != nil else { return false }
        isAwaited = true
        return true
    }

    /// Adds what belongs in a log to the tick's commit.
    func store() {
        let areAwaited = exchange(&isAwaited, with: false)
        let areRequired = exchange(&needsReplication, with: false)
        for appender in appenders where appender.isStored {
            rowStore?.store(appender, areAwaited: appender.requiresReplication ? areRequired : areAwaited)
        }
        if !stateInputs.isEmpty { stateInputs.store(now: shard.now) }
        if deadLetters != nil { storeDeadLetters(areAwaited: areAwaited) }
        rowStore?.writeJournal()
    }

    @inline(never)
    private func storeDeadLetters(areAwaited: Bool) {
        guard let batch = deadLetters.take() else { return }
        if let rowStore { rowStore.store(batch, areAwaited: areAwaited) } else { _ = batch.storeLocal() }
    }

    /// Commits the stored rows, and gives all rows to the sinks' workers.
    func handOver() {
        if storesRows {
            store()
            // A worker may remove them from the log at once.
            rowStore?.commitRows()
        }
        for appender in appenders { appender.handOver() }
        appenders.removeAll(keepingCapacity: true)
    }
}
