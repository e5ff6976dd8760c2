import Access
import Buffers
import JSONTree
import RowQueue
import Storage

/// This table keeps each connection event whose rows are in the node's own WAL, until the session log has confirmed the
/// change of the session's record. The two stores share no commit, so a crash between them would otherwise lose or repeat
/// an end. Only its shard uses it. [ADR-0067]
///
///     the hash of the client id and peer name (8) · connected at (8) → client id · user name · attributes · connection
///
/// The value is empty once the connection has ended.
final class UnconfirmedEvents {
    private struct Entry {
        let clientID: String
        /// This is set if the log did not know the open connection's session at the start. Such a session stays on its shard.
        var session: Session?

        var isUnregistered: Bool { session.map { $0.registration == nil && !$0.isTerminated } ?? false }
    }

    private static let table: UInt32 = 12

    private let logs: ShardLogs
    /// The table has these entries for this shard, and also those that a trim waits for.
    private var entries: [[UInt8]: Entry] = [:]
    /// The previous run has left these keys.
    private var recoveredKeys: Set<[UInt8]> = []
    /// One trim runs at a time. Otherwise the first could delete an end whose batch only the second waits for.
    private var isTrimming = false

    init(_ logs: ShardLogs) { self.logs = logs }

    var isEmpty: Bool { entries.isEmpty }

    /// Reads what the previous run has left, and gives it to the first shard. Call it before the shards run.
    /// - Returns: the ends of the connections that were open, oldest first.
    static func recover(from store: DurableStore, for shards: [UnconfirmedEvents], now: Int64) throws(StorageError)
        -> [PresenceEvent]
    {
        var ends: [PresenceEvent] = []
        var entries: [[UInt8]: Entry] = [:]
        try store.forEach(inTable: table) { key, value in
            let end = value.withUnsafeBytes { decode($0, now: now) }
            entries[key] = Entry(clientID: end?.clientID ?? "")
            if let end { ends.append(end) }
        }
        let keys = Set(entries.keys)
        for shard in shards { shard.recoveredKeys = keys }
        shards.first?.entries = entries
        return ends.sorted { $0.connection.connectedAt < $1.connection.connectedAt }
    }

    /// A session's record must not end a connection again that the previous run has left here.
    func wasRecovered(_ event: PresenceEvent) -> Bool {
        !recoveredKeys.isEmpty && recoveredKeys.contains(Self.key(of: event))
    }

    /// Call it before the event's rows are stored, so that a torn write cannot leave a start without its end.
    func addStart(_ event: PresenceEvent, of session: Session?) {
        let entry = Entry(clientID: event.clientID, session: session?.registration == nil ? session : nil)
        put(Self.key(of: event), entry) { value in
            value.append(counted: event.clientID)
            value.append(optional: event.username.map { Array($0.utf8) })
            value.append(counted: event.attributes.flatMap { $0.isEmpty ? nil : $0.json.text } ?? "")
            event.connection.append(to: value)
        }
    }

    /// Call it after the event's rows are stored, and before the session's record changes.
    func addEnd(_ event: PresenceEvent) {
        let key = Self.key(of: event)
        if entries[key]?.isUnregistered == true { return delete(key) }
        put(key, Entry(clientID: event.clientID)) { _ in }
        logs.writer.followsWAL = true
    }

    /// Deletes the entries that the shard's batches so far make unnecessary, when the log has confirmed those batches.
    func trim(keeping backlog: PresenceBacklog) {
        assert(logs.writer.commands.isEmpty, "The changes of the records have been submitted.")
        let due = entries.filter { !$0.value.isUnregistered && backlog[$0.value.clientID] == nil }
        guard !due.isEmpty, !isTrimming else { return }
        isTrimming = true
        for key in due.keys { entries[key] = nil }
        logs.holds.add(walSequence: 0, batch: logs.writer.lastBatch) { [unowned self] isCommitted in
            isTrimming = false
            for (key, entry) in due where entries[key] == nil {
                if isCommitted { delete(key) } else { entries[key] = entry }
            }
        }
    }

    func removeAll() { entries = [:] }

    private func put(_ key: [UInt8], _ entry: Entry, value: (OutputBuffer) -> Void) {
        write { batch throws(StorageError) in
            try key.withUnsafeBytes { key in
                Result { () throws(StorageError) in try batch.putState(key, in: Self.table, value: value) }
            }.get()
            entries[key] = entry
        }
    }

    private func delete(_ key: [UInt8]) {
        entries[key] = nil
        write { batch in key.withUnsafeBytes { batch.delete($0, in: Self.table) } }
    }

    private func write(_ body: (StoreBatch) throws(StorageError) -> Void) {
        do throws(StorageError) { try logs.local?.write(body) } catch {
            logs.context.lines.warning(
                "Cannot update the stored connections; after a crash, a disconnection event may be missing or repeated.",
                metadata: ["error": "\(error)"])
        }
    }

    private static func key(of event: PresenceEvent) -> [UInt8] {
        let hash = stableHash(text: event.clientID, seed: stableHash(text: event.connection.peerName, seed: 0))
        return withUnsafeBytes(of: (hash.littleEndian, event.connection.connectedAt.littleEndian)) { Array($0) }
    }

    private static func decode(_ value: Bytes, now: Int64) -> PresenceEvent? {
        var input = StoredReader(value)
        let clientID = input.text()
        let username = input.optional().map { String(decoding: $0, as: UTF8.self) }
        let attributes = ClientAttributes(JSONValue(Array(input.counted())))
        let end = PresenceEvent(
            change: .lost(at: now), connection: ConnectionSummary(&input), clientID: clientID, username: username,
            attributes: attributes)
        return input.hasFailed ? nil : end
    }
}
