import Buffers
import DequeModule
import RowQueue
import RuleEngine
import Storage
import Synchronization

/// Queues rows for one version of a sink from outside the shards: dead letters, and an archive's trace records. Any thread.
///
/// `@unchecked Sendable`: the appender and ``recent`` are used under `lock`.
final class RowInjector: @unchecked Sendable {
    /// What has become of the rows of one call.
    struct Injection {
        /// The commands for rows that go to the shared log, for the caller to submit.
        let shared = RowLogBatch()
        /// Of the commit to the node's own WAL; 0 if there was none.
        var walSequence: UInt64 = 0
        /// False if the sink has dropped some, because its buffer is full or it has ended.
        var isAccepted = true
    }

    /// Stands for the rule of an archive's frames that hold only trace records.
    static let recordsRuleID = "@trace"

    /// The `place` of these rows among a rule's uses of the sink. They do not count as the rule's own rows.
    static let place = Int(Int32.min)

    private let version: SinkVersion
    private let inbox: SinkInbox
    let queue: ActionQueue
    private let runtime: any Runtime
    private let lock = Mutex(())
    private lazy var appender = SinkAppender(version, inbox, queue, runtime: runtime)
    /// What has gone to the shared log so lately that the queue's view may lack it.
    private var recent = Deque<(at: Int64, bytes: Int)>()

    init(_ version: SinkVersion, _ inbox: SinkInbox, _ queue: ActionQueue, runtime: any Runtime) {
        self.version = version
        self.inbox = inbox
        self.queue = queue
        self.runtime = runtime
    }

    func use(
        ruleID: String, undefinedAs: JSON.UndefinedEncoding, payloadEncoding: PayloadEncoding,
        jsonTextOutputs: Set<String>? = nil, fieldLists: FieldListOutputs = FieldListOutputs(),
        hasErrorAction: Bool = false
    ) -> RuleUse {
        let index = inbox.withBuffer { $0.uses.index(of: UseKey(ruleID: ruleID, place: Self.place)) }
        return RuleUse(
            ruleID: ruleID, undefinedAs: undefinedAs, payloadEncoding: payloadEncoding,
            jsonTextOutputs: jsonTextOutputs, fieldLists: fieldLists, hasErrorAction: hasErrorAction, index: index)
    }

    var archiveKey: UInt64 { version.definition.archiveKey }
    var isStored: Bool { version.settings.isStored }

    /// Queues the records, if there are any, and empties them. Only within ``inject(_:)``.
    func append(records: OutputBuffer, at milliseconds: Int64, to appender: SinkAppender) {
        if !records.isEmpty { appender.append(records: records.bytes, at: milliseconds) }
        records.removeAll()
    }

    /// The bytes in the sink's buffer, wherever they are.
    var heldBytes: Int {
        let unseen = lock.withLock { _ in
            while let first = recent.first, runtime.now - first.at > 1000 { recent.removeFirst() }
            return recent.reduce(0) { $0 + $1.bytes }
        }
        let (held, hasLocalRows) = inbox.withBuffer { ($0.heldBytes, $0.scannedEnds != nil) }
        return max(held, queue.view.sharedBytes + unseen + (hasLocalRows ? 0 : queue.localSize.bytes))
    }

    /// Counts bytes that another appender gives to the shared log, until the queue's view has them.
    func noteUnseen(bytes: Int) { lock.withLock { _ in recent.append((runtime.now, bytes)) } }

    /// Whether that many more bytes leave a tenth of the buffer for new rows. An empty buffer takes anything.
    func hasRoom(for bytes: Int, beside held: Int) -> Bool {
        // Dead letters only change their place within the budget, unless the sink would drop rows for them.
        let limit = min(version.settings.maxBytes, version.settings.onFull.drops ? queue.share.bytes : .max)
        return held + bytes <= limit / 10 * 9 || held == 0 && bytes <= limit
    }

    /// Queues the rows that `append` makes, and stores them if the sink's buffer is on disk.
    /// - Throws: if the WAL refuses the rows. They are queued in memory nevertheless.
    func inject(_ append: (SinkAppender) -> Void) throws(StorageError) -> Injection {
        var injection = Injection()
        let failure = lock.withLock { _ -> StorageError? in
            let appender = appender
            append(appender)
            defer { injection.isAccepted = appender.handOver() }
            let bytes = appender.pendingBytes
            guard appender.isStored, bytes > 0 else { return nil }
            guard !appender.replicate(into: injection.shared.commands, isAwaited: false) else {
                recent.append((runtime.now, bytes))
                return nil
            }
            do throws(StorageError) {
                let sequence = try queue.commitLocally { batch, begin throws(StorageError) in
                    try appender.store(into: batch, begin: begin)
                }
                injection.walSequence = sequence ?? 0
                return nil
            } catch { return error }
        }
        if let failure { throw failure }
        return injection
    }
}
