import Access
import Buffers
import JSONTree
import RowQueue
import Storage

/// The open connections of a node without peers, in its WAL, so that the next run raises their ends after a crash. They
/// share the commits of their events' rows, which a session's record does only in a cluster. Confined to its shard. [ADR-0067]
///
///     the hash of the client id and peer name (8) · connected at (8) → client id · user name · attributes · connection
final class ConnectionJournal {
    private static let table: UInt32 = 12
    /// Present while the table has all open connections. Its value is the time at which that began.
    private static let completeKey: [UInt8] = [0]

    /// Whether it records the shard's connections.
    private(set) var isActive = false
    /// It retains this component. ``PersistenceRoles`` sets it before the first tick.
    unowned(unsafe) var sessions: SessionTable!

    private let logs: ShardLogs
    /// Since when earlier runs have recorded all their connections.
    private var completeSince: Int64?
    /// The keys of the older connections that the last run has left.
    private var olderKeys: Set<[UInt8]> = []
    private var mayHaveEntries = false

    init(_ logs: ShardLogs) { self.logs = logs }

    /// Reads what the last run has left. Before the shards run.
    /// - Returns: the ends of its connections, oldest first.
    static func recover(from store: DurableStore, for journals: [ConnectionJournal], now: Int64) throws(StorageError)
        -> [PresenceEvent]
    {
        var ends: [PresenceEvent] = []
        var since: Int64?
        try store.forEach(inTable: table) { key, value in
            if key == completeKey {
                since = value.withUnsafeBytes {
                    var input = StoredReader($0)
                    return input.integer(Int64.self)
                }
            } else if let end = value.withUnsafeBytes({ decode($0, now: now) }) {
                ends.append(end)
            }
        }
        let olderKeys = Set(ends.lazy.filter { $0.connection.connectedAt < since ?? .max }.map(key))
        for journal in journals {
            (journal.completeSince, journal.olderKeys) = (since, olderKeys)
            journal.mayHaveEntries = since != nil || !ends.isEmpty
        }
        return ends.sorted { $0.connection.connectedAt < $1.connection.connectedAt }
    }

    /// Whether a connection in a session's record has got its end through the journal. An older one may be that of a node
    /// that has left.
    func covers(_ end: PresenceEvent) -> Bool {
        end.connection.connectedAt >= completeSince ?? .max || olderKeys.contains(Self.key(of: end))
    }

    /// Begins with the first listener, and ends when the node has peers. A `$SYS` subscriber that comes and goes would
    /// otherwise rewrite all connections each time.
    func update(hasListeners: Bool) {
        if !logs.hasPeers, isActive || hasListeners {
            if !isActive, logs.local != nil { begin() }
        } else if mayHaveEntries {
            end()
        }
    }

    /// Precedes the rows of a start, and follows those of an end, so a torn write can repeat an end but not lose it.
    func record(_ event: PresenceEvent) {
        guard isActive else { return }
        if event.start == nil {
            write { batch in Self.key(of: event).withUnsafeBytes { batch.delete($0, in: Self.table) } }
        } else {
            put(event)
        }
    }

    private func begin() {
        (isActive, mayHaveEntries) = (true, true)
        for session in sessions.settled {
            guard let connection = session.connection?.summary else { continue }
            put(PresenceEvent(.lost(at: 0), of: connection, in: session))
        }
        put(Self.completeKey) { $0.append(littleEndian: completeSince ?? logs.context.wall) }
    }

    /// Blocks for the disk. It is repeated if that fails.
    private func end() {
        (isActive, completeSince, olderKeys) = (false, nil, [])
        guard let local = logs.local, local.commit() else { return }
        write { batch throws(StorageError) in
            try local.store.forEach(inTable: Self.table) { key, _ in
                key.withUnsafeBytes { batch.delete($0, in: Self.table) }
            }
            mayHaveEntries = false
        }
    }

    private func put(_ event: PresenceEvent) {
        put(Self.key(of: event)) { value in
            value.append(counted: event.clientID)
            value.append(optional: event.username.map { Array($0.utf8) })
            value.append(counted: event.attributes.flatMap { $0.isEmpty ? nil : $0.json.text } ?? "")
            event.connection.append(to: value)
        }
    }

    private func put(_ key: [UInt8], value: (OutputBuffer) -> Void) {
        write { batch throws(StorageError) in
            try key.withUnsafeBytes { key in
                Result { () throws(StorageError) in try batch.putState(key, in: Self.table, value: value) }
            }.get()
        }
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
