package import Buffers
package import Storage
import Synchronization

/// What a node knows of a queue's rows elsewhere.
package struct QueueView: Sendable, Equatable {
    /// The cores that send the replicated rows.
    package var senders: [String] = []
    /// By node, that of the senders other than this node.
    var health: [String: QueueHealth] = [:]
    /// Nil if the action has no part in a shared log, or no core can be asked.
    package var sharedRows: Int?
    package var sharedBytes = 0
    /// On a core, the ids of the streams that have the shared rows.
    var sharedStreamIDs: [UInt64] = []
    /// The rows that only other nodes have.
    package var peerRows = 0
    /// On the leader, the replicated rows if no core can send them.
    package var unattendedRows = 0

    /// That of the other senders together; nil if there are none.
    package var remote: QueueHealth? { senders.compactMap { health[$0] }.reduce(nil) { $0?.merged(with: $1) ?? $1 } }
}

/// The rows of one action, through all its edits, on this node and in the cluster. Any thread. [ADR-0037]
package final class ActionQueue: Sendable {
    /// The nodes that can have its action's connection at one time. [ADR-0048]
    package enum Senders: UInt8, Sendable {
        case all
        /// Any one node, which the lease determines.
        case one
        case leader
    }

    struct Binding: Equatable {
        var entry: QueueCatalog.Entry
        var clusterID: UInt64 = 0
        /// Of the local streams that are created from here on.
        var localRank: UInt64 = 1

        var localStream: StreamName { StreamName(scope: entry.key, rank: localRank, action: entry.action.id) }
        var sharedStream: StreamName { entry.action.stream(in: clusterID) }
    }

    struct Flags: OptionSet {
        let rawValue: UInt8

        /// It may have rows in the local log, which new rows must not overtake.
        static let hasLocalRows = Flags(rawValue: 1 << 0)
        static let paused = Flags(rawValue: 1 << 1)
        /// The replicated rows fill its buffer. See ``SharedFill``, also for ``overfull``.
        static let fullElsewhere = Flags(rawValue: 1 << 2)
        /// The move of the local rows ends only if publishers wait a moment.
        static let awaitsMove = Flags(rawValue: 1 << 3)
        /// A read has failed during the move. It stays set until the move ends, because a shard notices only at the end of
        /// its tick that it has to hold messages instead of refusing them.
        static let moveStalled = Flags(rawValue: 1 << 4)
        /// No core can send its replicated rows, and they fill its buffer.
        static let unattended = Flags(rawValue: 1 << 5)
        /// The shared log has rows that new rows must not overtake, even if only one core is left.
        static let hasSharedRows = Flags(rawValue: 1 << 6)
        static let overfull = Flags(rawValue: 1 << 7)
    }

    private struct State {
        var binding: Binding
        var reader: (any QueueReader)?
        var view = QueueView()
        var share = QueueShare()
        /// A ``RowPlace`` has an index, from 1 on.
        var streams: [RowStream] = []
        var indexes: [[UInt64]: Int] = [:]
        /// Writers between their choice of the local log and their commit, and how often one has chosen it.
        var localWriters = 0
        var localWrites = 0
        var pendingPauses = 0
        /// The last of its streams that the shared catalog was seen to have.
        var listedStream: StreamName?
    }

    let logs: RowLogs
    private let state: Mutex<State>
    private let rawFlags = Atomic<UInt8>(0)
    private let rawIsUnlisted = Atomic(false)
    private let rawIsSentByOthers = Atomic(false)
    private let takesConnectionEvents = Atomic(false)
    private let changes = Atomic(0)
    private let damagedRows = Atomic(0)
    private let rawSenders = Atomic(Senders.all.rawValue)

    init(_ binding: Binding, logs: RowLogs) {
        self.logs = logs
        state = Mutex(State(binding: binding))
        bind(binding)
    }

    // MARK: Identity

    var binding: Binding { state.withLock { $0.binding } }
    /// Rises when ``binding`` changes.
    var version: Int { changes.load(ordering: .acquiring) }
    package var action: ActionIdentity { binding.entry.action }
    package var isRemoved: Bool { binding.entry.removedAt != nil }

    /// What a record of the node's WAL may call it: by its key, or as versions up to 0.2 did.
    package var storedNames: [String] {
        let entry = binding.entry
        return ["#\(entry.key)"] + (entry.releasedID.map { [$0] } ?? [])
    }

    func bind(_ binding: Binding) {
        state.withLock { state in
            state.binding = binding
            updateListing(state)
            set(.paused, binding.entry.isPaused == true)
            if logs.streams.streams(of: binding.entry.key).size(in: logs.local).rows > 0 { set(.hasLocalRows, true) }
        }
        changes.wrappingAdd(1, ordering: .releasing)
    }

    /// Whether the node cannot run its action, and no other node has announced it. The shared log would take its rows
    /// for those of a removed action.
    var isUnlisted: Bool { rawIsUnlisted.load(ordering: .acquiring) }

    /// Whether the node cannot run its action, and a core can. Its rows then use the shared log even if that has one core.
    var isSentByOthers: Bool {
        get { rawIsSentByOthers.load(ordering: .acquiring) }
        set { rawIsSentByOthers.store(newValue, ordering: .releasing) }
    }

    func noteListed(_ stream: StreamName) {
        state.withLock { state in
            state.listedStream = stream
            updateListing(state)
        }
    }

    private func updateListing(_ state: State) {
        let isUnlisted = state.binding.entry.action.isUnavailable && state.listedStream != state.binding.sharedStream
        rawIsUnlisted.store(isUnlisted, ordering: .releasing)
    }

    // MARK: The worker

    var reader: (any QueueReader)? { state.withLock { $0.reader } }

    package func attach(_ reader: any QueueReader) {
        state.withLock { $0.reader = reader }
        noteChange()
    }

    package func detach(_ reader: any QueueReader) {
        state.withLock { if $0.reader === reader { $0.reader = nil } }
        noteChange()
    }

    /// The reader's readiness or health has changed.
    package func noteChange() { logs.signal.noteChange() }

    /// Has ``QueueReader/pump()`` called.
    package func requestPump() { logs.signal.noteRequest(of: ObjectIdentifier(self)) }

    /// Local rows were found damaged when they were moved to the shared log.
    func noteDamaged(rows: Int) {
        damagedRows.add(rows, ordering: .relaxed)
        reader?.wake()
    }

    /// Those since the last call, for the worker to count.
    package func takeDamagedRows() -> Int { damagedRows.exchange(0, ordering: .relaxed) }

    // MARK: State

    var flags: Flags { Flags(rawValue: rawFlags.load(ordering: .acquiring)) }

    func set(_ flag: Flags, _ isSet: Bool) {
        if isSet {
            rawFlags.bitwiseOr(flag.rawValue, ordering: .acquiringAndReleasing)
        } else {
            rawFlags.bitwiseAnd(~flag.rawValue, ordering: .acquiringAndReleasing)
        }
    }

    package internal(set) var view: QueueView {
        get { state.withLock { $0.view } }
        set { state.withLock { $0.view = newValue } }
    }

    package internal(set) var share: QueueShare {
        get { state.withLock { $0.share } }
        set { state.withLock { $0.share = newValue } }
    }

    package var fullQueues: FullQueues { logs.fullQueues }

    package var senders: Senders {
        get { Senders(rawValue: rawSenders.load(ordering: .acquiring)) ?? .all }
        set {
            let before = rawSenders.exchange(newValue.rawValue, ordering: .acquiringAndReleasing)
            if before != newValue.rawValue { noteChange() }
        }
    }

    /// Its action uses a connection that only the leader has, so the leader gets its lease.
    var followsLeader: Bool { senders == .leader }

    /// Whether its action's connection is on another node.
    package var isConnectedElsewhere: Bool {
        needsOneSender && (!logs.shared.isLeading || !followsLeader && view.remote != nil)
    }

    /// Its rows have to reach one node, even from the replicants of a single core.
    private var needsOneSender: Bool { senders != .all && logs.shared.conditions.contains(.hasPeers) }

    /// Whether the cluster has two or more cores.
    package var isReplicated: Bool { logs.shared.conditions.contains(.replicated) }
    package var isPaused: Bool { flags.contains(.paused) }
    package var isFullElsewhere: Bool { flags.contains(.fullElsewhere) }
    /// Whether the replicated rows exceed the buffer by more than waiting publishers can explain.
    package var isOverfull: Bool { flags.contains(.overfull) }

    /// The rows in the node's own WAL.
    package var localSize: (rows: Int, bytes: Int) { logs.streams.streams(of: binding.entry.key).size(in: logs.local) }

    /// The rows that no other node has.
    package var ownRows: Int { localSize.rows + (reader?.health.memoryRows ?? 0) }

    /// The rows in the shared log. On a core, this includes those that have arrived since ``view`` was updated.
    package var sharedRows: Int {
        let view = view
        return max(view.sharedRows ?? 0, logs.shared.store.size(ofQueues: view.sharedStreamIDs).rows)
    }

    /// Those of all nodes.
    package var clusterRows: Int { ownRows + sharedRows + view.peerRows }

    var hasPendingPause: Bool { state.withLock { $0.pendingPauses > 0 } }

    func countPendingPause(_ change: Int) { state.withLock { $0.pendingPauses += change } }

    /// Sets the pause in the shared catalog.
    @discardableResult
    func submitPause(_ isPaused: Bool) -> CommitOutcome {
        let batch = RowLogBatch()
        ControlRecord.pause(binding.sharedStream, isPaused).append(to: batch)
        let outcome = CommitOutcome()
        countPendingPause(1)
        logs.shared.submit(batch) { [self] isCommitted in
            countPendingPause(-1)
            outcome.finish(isCommitted)
        }
        return outcome
    }

    // MARK: The choice of the log, for an action that replicates

    /// Its rows have to be in one order from here on, even those of the replicants of a single core. [ADR-0067]
    package func noteConnectionEvents() {
        if !takesConnectionEvents.exchange(true, ordering: .acquiringAndReleasing) { noteChange() }
    }

    var belongsInSharedLog: Bool {
        logs.shared.conditions.contains(.replicated) || flags.contains(.hasSharedRows) || needsOneSender
            || isSentByOthers
            || takesConnectionEvents.load(ordering: .acquiring) && logs.shared.conditions.contains(.hasPeers)
    }

    /// Whether the node has to store and send the rows itself.
    var isFallingBack: Bool { logs.shared.conditions.contains(.refusing) || lacksSender }

    /// Whether no core would send further rows in the shared log.
    var lacksSender: Bool { !logs.isAnnounced || flags.contains(.unattended) || isUnlisted }

    /// Whether the shared log takes rows, but not as fast as they come.
    package var holdsPublishers: Bool {
        (logs.shared.conditions.contains(.behind) || flags.contains(.awaitsMove)) && belongsInSharedLog
            && !isFallingBack
    }

    /// Whether the cores take no rows at present.
    package var isSharedLogRefusing: Bool { logs.shared.conditions.isSuperset(of: [.replicated, .refusing]) }

    /// Whether rows that must be replicated cannot be at present, or would overtake local rows that cannot be read.
    package var refusesRows: Bool {
        isSharedLogRefusing
            || (flags.contains(.moveStalled) || isUnlisted) && logs.shared.conditions.contains(.replicated)
    }

    /// Whether a row that must be replicated would overtake local rows, which are on their way.
    package var isMoving: Bool { hasRowsToMove && !flags.contains(.moveStalled) }

    /// The same, also while they cannot be read.
    package var hasRowsToMove: Bool { flags.contains(.hasLocalRows) && belongsInSharedLog && !isFallingBack }

    func beginLocalWrite() {
        let isFirst = state.withLock { state in
            state.localWriters += 1
            state.localWrites += 1
            defer { set(.hasLocalRows, true) }
            return !flags.contains(.hasLocalRows)
        }
        if isFirst { noteChange() }
    }

    func endLocalWrite() {
        state.withLock { state in
            assert(state.localWriters > 0, "A local write ends once.")
            state.localWriters -= 1
        }
    }

    /// Nil while a writer has local rows that it has not committed.
    var settledLocalWrites: Int? { state.withLock { $0.localWriters == 0 ? $0.localWrites : nil } }

    /// Lets new rows go to the shared log, unless one was written locally since ``settledLocalWrites`` had that value.
    func endMove(after writes: Int) -> Bool {
        state.withLock { state in
            guard state.localWrites == writes else { return false }
            assert(state.localWriters == 0, "A move ends only when all local rows are committed.")
            set([.hasLocalRows, .awaitsMove, .moveStalled], false)
            return true
        }
    }

    /// Commits rows from outside the shards. The closure may use ``QueueWriter/store(_:into:begin:)``.
    /// - Returns: the commit's sequence number; nil without a store.
    package func commitLocally(
        _ fill: (StoreBatch, _ begin: ((OutputBuffer) -> Void) throws(StorageError) -> Void) throws(StorageError) ->
            Void
    ) throws(StorageError) -> UInt64? {
        let result = logs.local.store.withStore { store in
            let batch = store.makeBatch()
            let filled = Result { () throws(StorageError) in
                try fill(batch) { body throws(StorageError) in
                    try batch.beginMessage(isLetIn: !store.log.admission.contains(.diskFull), body)
                }
            }
            return Result { () throws(StorageError) in try store.commit(batch) }.flatMap { sequence in
                filled.map { sequence }
            }
        }
        return try result?.get()
    }

    // MARK: Places

    func index(of stream: RowStream, isShared: Bool) -> Int {
        let name = [isShared ? 1 : 0, stream.id, stream.name.scope]
        return state.withLock { state in
            if let known = state.indexes[name] { return known }
            state.streams.append(stream)
            state.indexes[name] = state.streams.count
            return state.streams.count
        }
    }

    /// Index 0 is that of the place's stream 1.
    var indexedStreams: [RowStream] { state.withLock { $0.streams } }
}
