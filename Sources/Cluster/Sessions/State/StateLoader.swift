import Buffers
import RowQueue
import Storage

/// Reads a ``MachineState`` from its store. Entries whose session was lost to damage are deleted.
struct StateLoader {
    private let state: MachineState

    private var orphans: [(table: MachineState.Table, id: UInt64, suffix: [UInt8])] = []

    static func load(_ state: MachineState) throws(StorageError) {
        var loader = StateLoader(state: state)
        try loader.loadMachine()
        try loader.loadSessions()
        try loader.loadQueues()
        for orphan in loader.orphans { try state.set(orphan.table, orphan.id, orphan.suffix, value: nil) }
    }

    private init(state: MachineState) { self.state = state }

    private static func read(
        _ table: MachineState.Table, of state: MachineState,
        _ body: (_ id: UInt64, _ suffix: [UInt8], _ value: inout StoredReader) -> Void
    ) throws(StorageError) {
        try state.store.forEach(inTable: table.rawValue) { key, value in
            let id = key.withUnsafeBytes { bytes in
                var input = StoredReader(bytes)
                return input.integer(UInt64.self)
            }
            value.withUnsafeBytes { bytes in
                var input = StoredReader(bytes)
                body(id, Array(key.dropFirst(8)), &input)
            }
        }
    }

    private func loadMachine() throws(StorageError) {
        var format = MachineState.format
        try Self.read(.machine, of: state) { _, _, input in
            format = input.byte()
            state.position.isReplicated = input.flag()
            (state.position.lineage, state.position.sequence) = (input.integer(), input.integer())
            state.resumeOffset = Int(clamping: input.integer(UInt64.self))
            (state.lastEpoch, state.lastID, state.lastRelease) = (input.integer(), input.integer(), input.integer())
            state.lastDataSequence = input.isAtEnd ? state.position.sequence : input.integer()
            if !input.isAtEnd { state.room = Room(&input) }
        }
        guard format == MachineState.format else {
            throw .unsupportedFormat(path: state.store.log.options.directory, version: UInt32(format))
        }
        try Self.read(.nodes, of: state) { run, _, input in state.nodes[run] = NodeRecord(&input) }
        try Self.read(.delayed, of: state) { _, key, input in
            let delayed = DelayedState(run: input.integer(), epoch: input.integer(), value: Array(input.rest))
            state.delayed[key] = delayed
            state.lastEpoch = max(state.lastEpoch, delayed.epoch)
        }
        try Self.read(.imports, of: state) { source, _, input in
            state.imports[source] = .init(
                steps: input.integer(), session: input.integer(), keepsPositions: input.flag())
        }
    }

    private mutating func loadSessions() throws(StorageError) {
        let state = state
        try Self.read(.sessions, of: state) { id, _, input in
            let (epoch, run, origin): (UInt64, UInt64, UInt64) = (input.integer(), input.integer(), input.integer())
            let image = SessionImage(&input)
            let session = SessionState(id: id, client: image.client)
            (session.epoch, session.run, session.origin) = (epoch, run, origin)
            (session.status, session.record, session.endReason) = (image.status, image.record, image.endReason)
            if !input.isAtEnd { session.firstUnreported = input.integer(UInt64.self) }
            state.sessionsByID[id] = session
            state.sessionsByEpoch[epoch] = session
            if image.endReason == nil { state.sessionsByClient[image.client] = session }
            // The machine's own entry may be an older one after damage.
            (state.lastEpoch, state.lastID) = (max(state.lastEpoch, epoch), max(state.lastID, id))
        }
        try Self.read(.subscriptions, of: state) { id, filter, input in
            // Damage may have taken the record that removed an ended session's subscription.
            guard let session = state.sessionsByID[id], session.endReason == nil else {
                return orphans.append((.subscriptions, id, filter))
            }
            let subscription = StoredSubscription(&input)
            session.subscriptions[filter] = subscription
            _ = state.subscriptions.add(subscription, of: session)
        }
        try Self.read(.flows, of: state) { id, key, input in
            guard let session = state.sessionsByID[id] else { return orphans.append((.flows, id, key)) }
            guard !key.isEmpty else { return session.lastFlowNumber = input.integer() }
            guard let flow = FlowKey(key) else { return orphans.append((.flows, id, key)) }
            if flow.isInbound {
                session.flows.insert(flow.identifier)
            } else {
                session.released[flow.identifier] = input.integer(UInt64.self)
            }
        }
    }

    private func loadQueues() throws(StorageError) {
        for queue in state.store.queues() {
            state.lastID = max(state.lastID, queue.id)
            guard queue.name.first == MachineState.queuePrefix else { continue }
            guard let session = state.sessionsByID[queue.id] else {
                state.batch.drop(queue)
                continue
            }
            session.stored = queue
            state.store.forEachNote(in: queue) { position, note in
                session.queue.insert(QueueEntry(position: position, QueueNote(rawValue: note)))
                return true
            }
        }
        for session in state.sessionsByID.values where session.status.isPersistent {
            if session.stored == nil {
                session.stored = try state.makeQueue(id: session.id, name: [MachineState.queuePrefix])
            }
            session.stored?.skip(to: session.status.sentBelow)
        }
    }
}

/// The key of a QoS 2 flow in the store, after the session's id.
struct FlowKey {
    let isInbound: Bool
    let identifier: UInt16

    init(isInbound: Bool, _ identifier: UInt16) { (self.isInbound, self.identifier) = (isInbound, identifier) }

    init?(_ bytes: [UInt8]) {
        guard bytes.count == 3 else { return nil }
        self.init(isInbound: bytes[0] != 0, UInt16(bytes[1]) | UInt16(bytes[2]) << 8)
    }

    var bytes: [UInt8] { [isInbound ? 1 : 0, UInt8(identifier & 0xFF), UInt8(identifier >> 8)] }
}
