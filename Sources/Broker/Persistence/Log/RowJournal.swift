import Buffers
import DequeModule
import Sessions
import Storage

/// A deduplication journal for the rows in the node's own WAL. Confined to its shard. [ADR-0009]
///
/// The session log records that a QoS 2 or delayed message was published, and it commits after the WAL. A crash between
/// the two commits has the message published again. The journal names the messages in that window, so that the next run
/// does not store their rows twice. A record follows its rows in the WAL, so a torn write can repeat rows but not lose them.
final class RowJournal {
    /// A message of an earlier run, and the ids of the sinks that have its rows.
    struct Entry {
        let id: MessageID
        let sinks: Set<String>
        /// For a flow: tells its message from a later one with the same packet identifier.
        let checksum: UInt64
    }

    /// The entries that earlier runs left. Immutable once loaded.
    struct Recovered {
        fileprivate var flows: [ConnectionKey: [UInt16: Entry]] = [:]
        fileprivate(set) var delayed: [MessageID: Entry] = [:]

        /// The messages of the session's last connection, by packet identifier. A later connection may have reused these.
        func flows(of clientID: String, connectedAt: Int64) -> [UInt16: Entry] {
            flows[ConnectionKey(clientID: clientID, connectedAt: connectedAt)] ?? [:]
        }
    }

    fileprivate struct ConnectionKey: Hashable {
        let clientID: String
        let connectedAt: Int64
    }

    /// Unique id → the sinks that stored rows in one tick, and the entries of that tick.
    private static let table: UInt32 = 10
    /// Milliseconds after which a start deletes the records of earlier runs.
    private static let maxAge: Int64 = 7 * 86_400_000

    private let context: ShardContext
    private let entries = OutputBuffer()
    private let scratch = OutputBuffer()
    /// They have stored all their rows of the pending entries' messages.
    private var sinks: [String] = []
    /// A pending entry names sinks that stored its rows in an earlier run.
    private var hasEarlierRows = false
    /// In the order of their writing. `batch` is the session log's batch that makes the record obsolete.
    private var records: Deque<(id: MessageID, batch: UInt64)> = []
    /// Written, and waiting for the number of their batch.
    private var unsubmitted: [MessageID] = []

    init(context: ShardContext) { self.context = context }

    static func checksum(of message: MessageView) -> UInt64 {
        topicHash(message.topic) &* 31 &+ topicHash(message.payload)
    }

    var hasPendingEntries: Bool { !entries.isEmpty }

    func add(delayed id: MessageID, earlier: Entry?) { append(id, earlier, isFlow: false) }

    func add(_ message: MessageView, earlier: Entry?, identifier: UInt16, of session: Session) {
        append(message.id, earlier, isFlow: true)
        entries.append(littleEndian: Self.checksum(of: message))
        entries.append(littleEndian: identifier)
        entries.append(littleEndian: session.connectedAt)
        entries.append(counted: session.clientID)
    }

    private func append(_ id: MessageID, _ earlier: Entry?, isFlow: Bool) {
        entries.append(littleEndian: id.high)
        entries.append(littleEndian: id.low)
        entries.append(list: earlier?.sinks.sorted() ?? []) { entries.append(counted: $0) }
        entries.append(flag: isFlow)
        if earlier != nil { hasEarlierRows = true }
    }

    func didStoreRows(of sink: String) { if hasPendingEntries { sinks.append(sink) } }

    func discardPendingEntries() {
        entries.removeAll()
        sinks.removeAll(keepingCapacity: true)
        hasEarlierRows = false
    }

    /// Writes the pending entries, unless no sink has rows in the WAL.
    func write(to batch: StoreBatch) throws(StorageError) {
        defer { discardPendingEntries() }
        guard !sinks.isEmpty || hasEarlierRows else { return }
        let id = context.nextMessageID()
        try batch.putState(key(id), in: Self.table) { value in
            value.append(list: sinks) { value.append(counted: $0) }
            value.append(entries.bytes)
        }
        unsubmitted.append(id)
    }

    /// The commands of all messages so far are in this batch of the session log, or in an earlier one.
    func didSubmit(batch: UInt64) {
        discardPendingEntries()
        assert(batch >= records.last?.batch ?? 0, "Records are trimmed from the front, so their batches ascend.")
        for id in unsubmitted { records.append((id, batch)) }
        unsubmitted.removeAll(keepingCapacity: true)
    }

    /// Deletes the records whose commands the session log has committed.
    /// - Returns: whether there were any.
    func trim(through confirmed: UInt64, in batch: StoreBatch) -> Bool {
        let count = records.count
        while let first = records.first, first.batch <= confirmed {
            records.removeFirst()
            batch.delete(key(first.id), in: Self.table)
        }
        return records.count < count
    }

    /// Begins with the time of writing. Valid until the next call.
    private func key(_ id: MessageID) -> Bytes {
        scratch.removeAll()
        scratch.append(littleEndian: id.high)
        scratch.append(littleEndian: id.low)
        return scratch.bytes
    }

    /// Reads the entries of earlier runs, and deletes the old ones. Blocks.
    static func recover(from store: DurableStore, now: Int64) throws(StorageError) -> Recovered {
        var recovered = Recovered()
        let batch = store.makeBatch()
        try store.forEach(inTable: table) { key, value in
            let writtenAt = key.withUnsafeBytes { key in
                var input = StoredReader(key)
                return input.integer(Int64.self)
            }
            guard writtenAt > now - maxAge else { return key.withUnsafeBytes { batch.delete($0, in: table) } }
            value.withUnsafeBytes { read($0, into: &recovered) }
        }
        try store.commit(batch)
        return recovered
    }

    private static func read(_ record: Bytes, into recovered: inout Recovered) {
        var input = StoredReader(record)
        let common = Set(input.list { $0.text() })
        while !input.isAtEnd {
            let id = MessageID(high: input.integer(), low: input.integer())
            let sinks = common.union(input.list { $0.text() })
            guard input.flag() else {
                recovered.delayed[id] = Entry(id: id, sinks: sinks, checksum: 0)
                continue
            }
            let entry = Entry(id: id, sinks: sinks, checksum: input.integer())
            let (identifier, connectedAt) = (input.integer(UInt16.self), input.integer(Int64.self))
            let key = ConnectionKey(clientID: input.text(), connectedAt: connectedAt)
            recovered.flows[key, default: [:]][identifier] = entry
        }
    }
}
