import Buffers
import RowQueue
import Storage

/// How far a machine has applied the log.
package struct MachinePosition: Equatable, Sendable {
    /// Random, made with the first store. Copies share it.
    package var lineage: UInt64
    /// How many log entries have been applied.
    package var sequence: UInt64 = 0
    /// The store belongs to a Raft group, and not to this node alone.
    package var isReplicated = false

    package init(lineage: UInt64) { self.lineage = lineage }
}

/// All that the machine knows, in memory, and the batch in which its changes go to the store. Only the bodies of queued
/// messages and the sinks' data are on disk alone. Confined to the machine's thread.
final class MachineState {
    /// The store's tables. docs/reference/log-format.md has their layouts.
    enum Table: UInt32 {
        case machine = 1, nodes, sessions, subscriptions, flows, delayed, imports
    }

    struct Import {
        /// Steps applied; `.max` when it has ended.
        var steps: UInt64 = 0
        /// The id of the session that gets the next messages.
        var session: UInt64 = 0
        /// That session was not merged, so messages that the client may have keep their packet identifiers.
        var keepsPositions = false
    }

    static let format: UInt8 = 1
    /// The name of a session's queue in the store.
    static let queuePrefix = UInt8(ascii: "s")

    let store: DurableStore
    let batch: StoreBatch
    let subscriptions = SubscriptionIndex()
    var observer: (any SessionObserver)?
    var position: MachinePosition
    /// Bytes of commands of the next entry that are applied already, since it was too large for one commit.
    var resumeOffset = 0
    var lastEpoch: UInt64 = 0
    /// Numbers sessions and queues.
    var lastID: UInt64 = 0
    var lastRelease: UInt64 = 0
    /// See ``SessionMachine/lastDataSequence``.
    var lastDataSequence: UInt64 = 0
    /// See ``LogEntry/room(_:)``.
    var room = Room.unlimited
    var nodes: [UInt64: NodeRecord] = [:]
    var sessionsByID: [UInt64: SessionState] = [:]
    var sessionsByEpoch: [UInt64: SessionState] = [:]
    /// Without those that have ended.
    var sessionsByClient: [[UInt8]: SessionState] = [:]
    var delayed: [[UInt8]: DelayedState] = [:]
    var imports: [UInt64: Import] = [:]
    var changedNodes: Set<UInt64> = []
    var changedImports: Set<UInt64> = []
    var writesCommits = true

    private let key = OutputBuffer()

    init(store: DurableStore, lineage: UInt64) {
        self.store = store
        batch = store.makeBatch()
        position = MachinePosition(lineage: lineage)
    }

    func nextID() -> UInt64 {
        lastID += 1
        assert(sessionsByID[lastID] == nil, "An id is given out once.")
        return lastID
    }

    /// The entry that is being applied adds something that a client was told is stored.
    @inline(__always)
    func noteData() { lastDataSequence = position.sequence + 1 }

    func nextEpoch() -> UInt64 {
        lastEpoch += 1
        assert(sessionsByEpoch[lastEpoch] == nil, "An epoch is granted once.")
        return lastEpoch
    }

    /// The session, if that node holds it under that epoch.
    @inline(__always)
    func session(_ epoch: UInt64, of run: UInt64) -> SessionState? {
        sessionsByEpoch[epoch].flatMap { $0.run == run ? $0 : nil }
    }

    // MARK: Writing

    /// - Parameter value: nil deletes the entry.
    func set(
        _ table: Table, _ id: UInt64, _ suffix: [UInt8] = [], value: ((OutputBuffer) -> Void)?
    ) throws(StorageError) {
        key.removeAll()
        key.append(littleEndian: id)
        key.append(suffix)
        guard let value else { return batch.delete(key.bytes, in: table.rawValue) }
        try batch.putState(key.bytes, in: table.rawValue, value: value)
    }

    func makeQueue(id: UInt64, name: [UInt8]) throws(StorageError) -> StoredQueue {
        key.removeAll()
        key.append(name)
        return try batch.makeQueue(id: id, name: key.bytes, metadata: Bytes(start: nil, count: 0), isLetIn: true)
    }

    func save(_ session: SessionState) throws(StorageError) {
        assert(
            sessionsByEpoch[session.epoch] === session && sessionsByID[session.id] === session,
            "A session is found by its epoch and by its id.")
        assert(
            session.endReason == nil || session.subscriptions.isEmpty && sessionsByClient[session.client] !== session,
            "An ended session has neither subscriptions nor a client.")
        assert(
            !session.status.isPersistent || session.status.sentBelow <= session.stored?.nextPosition ?? .max,
            "A new message does not count as sent.")
        try set(.sessions, session.id) { value in
            for number in [session.epoch, session.run, session.origin] { value.append(littleEndian: number) }
            session.header.append(to: value)
            if let position = session.firstUnreported { value.append(littleEndian: position) }
        }
    }

    func setDelayed(_ key: [UInt8], to delayed: DelayedState?) throws(StorageError) {
        self.delayed[key] = delayed
        guard let delayed else { return try set(.delayed, 0, key, value: nil) }
        try set(.delayed, 0, key) { value in
            value.append(littleEndian: delayed.run)
            value.append(littleEndian: delayed.epoch)
            value.append(delayed.value)
        }
    }

    /// - Returns: the WAL's sequence number.
    func commit() throws(StorageError) -> UInt64 {
        for run in changedNodes { try set(.nodes, run, value: nodes[run].map { $0.append }) }
        for source in changedImports {
            let state = imports[source] ?? Import()
            try set(.imports, source) { value in
                value.append(littleEndian: state.steps)
                value.append(littleEndian: state.session)
                value.append(flag: state.keepsPositions)
            }
        }
        changedNodes.removeAll(keepingCapacity: true)
        changedImports.removeAll()
        try set(.machine, 0) { [self] value in
            value.append(Self.format)
            value.append(flag: position.isReplicated)
            for number in [position.lineage, position.sequence, UInt64(resumeOffset), lastEpoch, lastID, lastRelease] {
                value.append(littleEndian: number)
            }
            value.append(littleEndian: lastDataSequence)
            if room != .unlimited { room.append(to: value) }
        }
        store.log.setBackedByRaft(position.isReplicated)
        return try writesCommits ? store.commit(batch, writingNow: true) : store.commitUnwritten(batch)
    }
}

extension NodeRecord {
    init(_ input: inout StoredReader) {
        self.init(registration: Registration(&input), isFenced: input.flag())
        registeredAt = input.integer()
        for (epoch, client) in input.list({ ($0.integer(UInt64.self), Array($0.counted())) }) {
            revoked[epoch] = client
        }
    }

    func append(to buffer: OutputBuffer) {
        registration.append(to: buffer)
        buffer.append(flag: isFenced)
        buffer.append(littleEndian: registeredAt)
        buffer.append(list: revoked.sorted { $0.key < $1.key }) { epoch, client in
            buffer.append(littleEndian: epoch)
            buffer.append(counted: client)
        }
    }
}
