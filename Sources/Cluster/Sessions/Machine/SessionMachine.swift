package import Buffers
package import RowQueue
package import Storage

/// The sessions of a cluster, their queues, delayed messages and the sinks' backlogs: a deterministic state machine over
/// a store with atomic commits. [ADR-0031]
///
/// Applying reads no clock, setting, random number or hash order, and refuses nothing. Confined to one thread.
package final class SessionMachine {
    package enum Failure: Error {
        case storage(StorageError)
        /// The entry is of a later version. To skip it would be to diverge.
        case unknownEntry
    }

    /// The `endReason` of a session that an import has replaced.
    package static let replacedReason = UInt8.max
    /// One batch of a node can fan out to more than a commit may hold, so it is committed in parts of this size.
    private static let maxCommitBytes = 16 << 20

    /// Gets the payload of each ``Command/retain(_:)``.
    package var mergeRetained: (Bytes) -> Void = { _ in }

    let state: MachineState
    let sinks: SharedQueueTable
    private let queues: MessageQueues

    /// Reads the state from the store. Blocks.
    /// - Parameter lineage: for an empty store.
    package init(store: DurableStore, lineage: UInt64) throws(StorageError) {
        precondition(store.log.options.hasAtomicCommits, "The machine's store recovers whole commits.")
        state = MachineState(store: store, lineage: lineage)
        try StateLoader.load(state)
        queues = MessageQueues(state)
        sinks = SharedQueueTable(store)
    }

    // MARK: Reading

    package var store: DurableStore { state.store }
    package var position: MachinePosition { state.position }
    package var lastEpoch: UInt64 { state.lastEpoch }
    /// The last entry that has added a message, a row or a subscription.
    package var lastDataSequence: UInt64 { state.lastDataSequence }
    /// See ``LogEntry/room(_:)``.
    package var room: Room { state.room }
    package var nodes: [UInt64: NodeRecord] { state.nodes }
    /// In no order, and with those that have ended and are being drained.
    package var sessions: some Collection<SessionState> { state.sessionsByEpoch.values }
    package var delayed: [[UInt8]: DelayedState] { state.delayed }
    package var filters: some Collection<FilterKey> { state.subscriptions.filters.keys }
    /// The exclusive or of the filters' digests.
    package var filterDigest: UInt64 { state.subscriptions.digest }

    /// In no order.
    package var broadcasts: [Broadcast] { state.subscriptions.broadcasts }
    /// Rises when ``groupMembers`` may have changed.
    package var groupVersion: UInt64 { state.subscriptions.groupVersion }
    /// By `group/filter`. Takes time in proportion to the members of all groups.
    package var groupMembers: [[UInt8]: GroupMembers] {
        state.subscriptions.candidates.mapValues { GroupMembers($0, nodes: state.nodes) }
    }
    /// The online persistent members of the session's shared groups.
    package func onlinePeers(of session: SessionState) -> [SessionState] {
        state.subscriptions.onlinePeers(of: session)
    }
    package func session(epoch: UInt64) -> SessionState? { state.sessionsByEpoch[epoch] }

    /// Commands that were skipped because no record of the store can hold them.
    package private(set) var oversizedCommands = 0
    package var observer: (any SessionObserver)? {
        get { state.observer }
        set { state.observer = newValue }
    }

    /// Equal on machines that have applied the same entries and committed them. It covers the positions and sizes of
    /// messages, but not their bytes. Takes time in proportion to the state.
    package var digest: UInt64 {
        var digest = StateDigest()
        for session in state.sessionsByEpoch.values.sorted(by: { $0.id < $1.id }) {
            for number in [session.id, session.epoch, session.run, session.stored?.nextPosition ?? 0] {
                digest.add(number)
            }
            if let position = session.firstUnreported { digest.add(position) }
            digest.add(OutputBuffer.encode(session.image.append))
            for index in 0..<session.queue.count { digest.add(session.queue[index].rawValue) }
        }
        for (_, node) in state.nodes.sorted(by: { $0.key < $1.key }) { digest.add(OutputBuffer.encode(node.append)) }
        for (_, delayed) in state.delayed.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            digest.add(delayed.run)
            digest.add(delayed.value)
        }
        for (id, queue) in sinks.byID.sorted(by: { $0.key < $1.key }) {
            for number in [id, queue.nextPosition, UInt64(store.size(of: queue).messages)] { digest.add(number) }
        }
        return digest.value
    }

    /// The queues of the sinks' rows.
    package var rowQueues: [StoredQueue] { Array(sinks.byID.values) }

    /// Those of them that have got entries since the last call.
    package func takeGrownRowQueues() -> [StoredQueue] { sinks.takeGrown() }

    // MARK: Applying

    /// Writes what has been applied to the store, as one atomic commit.
    /// - Returns: the WAL's sequence number.
    @discardableResult
    package func commit() throws(StorageError) -> UInt64 { try state.commit() }

    /// - Parameter writes: false leaves the next commits in memory until the store's next write.
    package func setWritesCommits(_ writes: Bool) { state.writesCommits = writes }

    /// Marks the store as a Raft group's, or as this node's alone, with the next commit.
    package func setReplicated(_ isReplicated: Bool) { state.position.isReplicated = isReplicated }

    /// Applies the entry that follows ``position``.
    package func apply(_ bytes: Bytes) throws(Failure) {
        guard let entry = LogEntry(bytes) else { throw .unknownEntry }
        var isKnown = true
        do throws(StorageError) {
            switch entry {
            case .batch(let run, let number, let commands): isKnown = try apply(commands, number: number, from: run)
            case .register(let registration): try NodeTable(state: state).register(registration)
            case .fence(let run, let heirs): try NodeTable(state: state).fence(run, heirs: heirs)
            case .barrier(let token): state.observer?.reachedBarrier(token)
            case .room(let room): state.room = room
            case .removeDamaged(let epoch, let position):
                guard let session = state.sessionsByEpoch[epoch], position < .max else { break }
                try queues.acknowledge(position..<position + 1, of: session)
            }
        } catch { throw .storage(error) }
        guard isKnown else { throw .unknownEntry }
        state.position.sequence += 1
        state.resumeOffset = 0
    }

    /// Passes on the retained changes of an entry that the store has already, since the node's own WAL may lack them.
    package func replayRetained(_ bytes: Bytes) {
        if case .batch(_, _, let commands) = LogEntry(bytes) { replayRetained(in: commands) }
    }

    private func replayRetained(in commands: Bytes) {
        var input = StoredReader(commands)
        while !input.isAtEnd, let command = Command(&input) {
            if case .retain(let change) = command { mergeRetained(change) }
        }
    }

    /// - Returns: false at a command of a later version.
    private func apply(_ commands: Bytes, number: UInt64, from run: UInt64) throws(StorageError) -> Bool {
        guard let node = state.nodes[run], !node.isFenced, number == node.registration.confirmed + 1 else {
            return true
        }
        let isFresh = number >= node.registration.firstFreshBatch
        replayRetained(in: Bytes(rebasing: commands.prefix(state.resumeOffset)))
        var input = StoredReader(Bytes(rebasing: commands.dropFirst(state.resumeOffset)))
        while !input.isAtEnd {
            guard var command = Command(&input) else { return false }
            var source: UInt64 = 0
            var isApplied = isFresh
            if case .importStep(let id, let step) = command {
                guard let next = Command(&input) else { return false }
                (command, source) = (next, id)
                isApplied = isFresh && SessionImports(state: state, queues: queues).takeStep(step, of: id)
            } else if case .ifHeld(let epoch) = command {
                guard let next = Command(&input) else { return false }
                command = next
                isApplied = isFresh && state.session(epoch, of: run) != nil
            } else if case .sink = command {
                isApplied = true
            }
            do throws(StorageError) { if isApplied { try apply(command, from: run, source: source) } } catch {
                // Every core skips it alike; failing would stop them all, at each start.
                guard error == .tooLarge else { throw error }
                oversizedCommands += 1
            }
            guard state.batch.byteCount > Self.maxCommitBytes else { continue }
            state.resumeOffset = commands.count - input.rest.count
            try commit()
        }
        state.nodes[run]?.registration.confirmed = number
        state.changedNodes.insert(run)
        state.observer?.changed(node: run)
        return true
    }

    private func apply(_ command: Command, from run: UInt64, source: UInt64) throws(StorageError) {
        let table = SessionTable(state: state)
        var imports: SessionImports { SessionImports(state: state, queues: queues) }
        func held(_ epoch: UInt64) -> SessionState? { state.session(epoch, of: run) }
        switch command {
        case .publish(let publish): try queues.publish(publish, from: run)
        case .acknowledge(let epoch, let positions):
            if let session = held(epoch) { try queues.acknowledge(positions, of: session) }
        case .reported(let epoch, let position):
            if let session = held(epoch) { try queues.markReported(below: position, of: session) }
        case .attach(let attach): try table.attach(attach, from: run)
        case .handOver(let epoch, let client, let holder):
            try table.handOver(epoch: epoch, client: client, from: run, to: holder)
        case .update(let epoch, let status, let record):
            guard let session = held(epoch) else {
                // The session may have changed shards, and its CONNACK waits for this batch there.
                state.observer?.revoked(epoch: epoch, client: [], from: Holder(run: run, shard: status.shard))
                return
            }
            try table.update(session, status, record: record)
        case .delete(let epoch, let reason, let sentBelow, let reportsDrops):
            guard let session = held(epoch), session.endReason == nil else { return }
            session.status.sentBelow = min(max(session.status.sentBelow, sentBelow), session.stored?.nextPosition ?? 0)
            try table.end(session, reason: reason, reportsDrops: reportsDrops)
        case .forget(let epoch): state.nodes[run]?.revoked[epoch] = nil
        case .subscribe(let epoch, let subscription):
            state.noteData()
            if let session = held(epoch) { try table.subscribe(session, subscription) }
        case .unsubscribe(let epoch, let filter):
            if let session = held(epoch) { try table.unsubscribe(session, from: filter) }
        case .beginFlow(let epoch, let identifier):
            if let session = held(epoch) { try table.beginFlow(session, identifier) }
        case .beginNumberedFlow(let epoch, let number):
            if let session = held(epoch) { try table.beginFlow(session, number: number) }
        case .endFlow(let epoch, let identifier):
            if let session = held(epoch) { try table.endFlow(session, identifier) }
        case .received(let epoch, let identifier, let position):
            guard let session = held(epoch), position < .max else { return }
            try table.release(session, identifier)
            try queues.acknowledge(position..<position + 1, of: session)
        case .completed(let epoch, let identifier):
            if let session = held(epoch) { try table.complete(session, identifier) }
        case .enqueue(let epoch, let qos, let identifier, let body):
            guard let session = held(epoch) else { return }
            try queues.enqueue(body, in: session, qos: qos, isRetained: true, QueueTarget(identifiers: [identifier]))
        case .retain(let change): mergeRetained(change)
        case .delay(let key, let value):
            state.noteData()
            try state.setDelayed(Array(key), to: DelayedState(run: run, epoch: 0, value: Array(value)))
        case .undelay(let key): if state.delayed[Array(key)]?.run == run { try state.setDelayed(Array(key), to: nil) }
        case .sink(let command):
            if case .append(let name, _, _) = command, !name.elementsEqual(ReservedQueue.control) { state.noteData() }
            try sinks.apply(command, to: state.batch) { name throws(StorageError) in
                try state.makeQueue(id: state.nextID(), name: name)
            }
        case .importStep, .ifHeld: break
        case .importEnd(let source): try imports.end(source)
        case .importSession(let image, let origin): try imports.add(image, origin: origin, source: source, from: run)
        case .importMessage(let position, let note, let body):
            try imports.add(body, note, position: position, source: source)
        case .importDelayed(let key, let value):
            state.noteData()
            try NodeTable(state: state).grant(delayed: Array(key), value: Array(value), to: run)
        }
    }
}
