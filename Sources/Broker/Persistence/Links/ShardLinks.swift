import Buffers
import Mesh
import Synchronization

/// A shard's side of the links to other nodes: one outbox for each, posted at the end of the tick.
///
/// `@unchecked Sendable`: confined to its shard. Other threads use only ``execute(_:)``, ``acknowledged()`` and
/// ``scheduler``.
final class ShardLinks: NodeForwarding, @unchecked Sendable {
    /// What a node that has come up is still to be sent.
    struct Replay {
        var slot: Int
        /// Buckets of retained topics; nil for the routes.
        var buckets: [Int]?
    }

    let hub: NodeLinks
    let scheduler: TaskScheduler
    /// They retain this component. ``connect(receiver:groups:sessions:)`` sets them.
    private(set) unowned(unsafe) var receiver: LinkReceiver!
    private(set) unowned(unsafe) var sessions: SessionTable!
    private let events: RuleEvents
    private let context: ShardContext
    /// The batches that are being written, by slot. Owned here, by hand: to count references for each message costs as much as to
    /// write its header.
    private let outboxes: UnsafeMutablePointer<Unmanaged<OutputBuffer>?>
    /// One for each of them.
    private let writers: UnsafeMutablePointer<ShortMessage.Writer>
    private var used: UInt64 = 0
    /// Messages that are not in the counters yet.
    private var written = 0
    private var retained: OutputBuffer?
    /// Nodes whose links carry more than they should, by slot.
    var congested: UInt64 {
        get { context.congestion.nodes }
        set { context.congestion.nodes = newValue }
    }
    /// The nodes whose outbox has a message of QoS 1 or 2.
    private var needsNumber: UInt64 = 0
    /// Of the last numbered batch.
    private var lastNumber: UInt64 = 0
    private var confirmations = BatchConfirmations()
    private let outages: NodeOutages
    /// The nodes whose batches are held, even if their links are up again.
    private var suspended: UInt64 = 0
    /// By slot, of the node that was up last.
    private var incarnations = [UInt64?](repeating: nil, count: 64)
    /// By slot, when a node that may return was declared down, in milliseconds since 1970.
    private var lostAt: [Int: Int64] = [:]
    /// The nodes that lack acknowledged messages, as the other nodes have been told.
    private var lagging: UInt64 = 0
    /// The next acknowledgement of any node wakes the shard.
    private let awaitsAcknowledgement = Atomic<Bool>(false)
    private var replays: [Replay] = []
    /// By slot: the ``MeshPeer/association`` that messages are written for; 0 while the node is down. The mesh's thread may be further.
    private var associations = [UInt64](repeating: 0, count: 64)

    /// A batch that has grown to this size does not wait for the end of the tick: the other thread finds it in the
    /// processor's cache.
    private static let batchBytes = 64 * 1024

    init(hub: NodeLinks, events: RuleEvents, drops: DropReporter, scheduler: TaskScheduler, context: ShardContext) {
        (self.hub, self.events, self.scheduler, self.context) = (hub, events, scheduler, context)
        outages = NodeOutages(hub: hub, drops: drops, scheduler: scheduler, context: context)
        outboxes = .allocate(capacity: 64)
        outboxes.initialize(repeating: nil, count: 64)
        writers = .allocate(capacity: 64)
        writers.initialize(repeating: ShortMessage.Writer(), count: 64)
    }

    deinit {
        for slot in 0..<64 { outboxes[slot]?.release() }
        outboxes.deallocate()
        writers.deallocate()
    }

    /// Call it before the first tick.
    func connect(receiver: LinkReceiver, groups: SharedGroupDispatcher, sessions: SessionTable) {
        (self.receiver, outages.groups, self.sessions) = (receiver, groups, sessions)
    }

    var hasUnpostedBatches: Bool { used != 0 || retained != nil }

    /// Runs a task in the shard's next tick. From any thread.
    func execute(_ task: @escaping @Sendable (ShardLinks) -> Void) {
        scheduler.execute { [unowned self] in task(self) }
    }

    /// The shard has emptied its mailbox, so the nodes that were paused may resume.
    func mailboxDrained() { if hub.isPressing { hub.relieve() } }

    /// The last addition to this node's routes that all other nodes have. The shard is woken when it rises next.
    func confirmedAddition() -> UInt64 { hub.routes.confirmedAddition(waking: scheduler.mailbox) }

    /// The last ``ShardContext/forwardedRound`` that publishers no longer wait for. The shard is woken when it can rise.
    func confirmedRound() -> UInt64 { confirmations.confirmedRound }

    /// A node has acknowledged a batch of messages. From any thread.
    func acknowledged() {
        if awaitsAcknowledgement.exchange(false, ordering: .acquiringAndReleasing) { scheduler.wake() }
    }

    // MARK: Messages

    func forward(_ message: MessageView, to nodes: UInt64) {
        // Only rules ask who published a delivered message, and all nodes have the same rules.
        let withPublisher = events.needsPublisher
        if message.traits.qos > 0 { awaitConfirmation(by: nodes) }
        for slot in Slots(nodes) {
            let isFull = write(to: slot) { outbox in
                if withPublisher {
                    LinkMessage.append(message, group: Bytes(start: nil, count: 0), passes: 0, to: outbox)
                } else {
                    writers[slot].append(message, to: outbox)
                }
            }
            if isFull { post(slot) }
        }
    }

    func forward(_ message: MessageView, group: SharedGroup, to slot: Int, hop: GroupHop) {
        if message.traits.qos > 0 { awaitConfirmation(by: 1 << UInt64(slot)) }
        let isFull = write(to: slot) { outbox in
            group.name.withUnsafeBytes { LinkMessage.append(message, group: $0, passes: hop.encoded, to: outbox) }
        }
        if isFull { post(slot) }
    }

    @inline(never)
    func hold(_ message: MessageView, _ publication: inout Publication, route: Route) -> Bool {
        let unreachable = route.unreachable
        let awaited = unreachable.awaited & ~outages.overflowed
        let isTaken = route.hasSubscribers || context.congestion.hasUnknownSubscribers
        var isHeld = false
        var missesGroup = route.groups.isEmpty && unreachable.groups.isEmpty
        for (group, nodes) in unreachable.groups {
            guard let slot = Slots(nodes & awaited).min() else {
                missesGroup = true
                continue
            }
            let copy = publication.copy(of: message)
            outages.add(.init(message: copy, group: group.key, isReported: !isTaken && !isHeld), for: slot)
            forward(message, group: group, to: slot, hop: GroupHop(passes: 0, isForStored: false))
            isHeld = true
        }
        let subscribed = unreachable.subscribed & awaited & ~outages.overflowed
        if let slot = Slots(subscribed).min() {
            if !isTaken, !isHeld {
                outages.add(.init(message: publication.copy(of: message), group: nil, isReported: true), for: slot)
            }
            forward(message, to: subscribed)
            isHeld = true
        }
        // The nodes may have subscribers that this one does not know yet.
        outages.miss(message.topic, for: .subscribers, on: unreachable.outages & ~subscribed, at: context.wall)
        if missesGroup { outages.miss(message.topic, for: .groups, on: unreachable.outages, at: context.wall) }
        return isHeld
    }

    @inline(__always)
    private func awaitConfirmation(by nodes: UInt64) {
        needsNumber |= nodes
        context.forwardedRound = confirmations.round
    }

    /// - Returns: whether the batch should leave.
    @inline(__always)
    private func write(to slot: Int, _ appendMessage: (OutputBuffer) -> Void) -> Bool {
        begin(slot)
        written += 1
        return outboxes[slot]?._withUnsafeGuaranteedRef { outbox in
            appendMessage(outbox)
            return outbox.count > Self.batchBytes
        } ?? false
    }

    /// Has a batch for a node, which leaves at the end of the tick.
    @inline(__always)
    func begin(_ slot: Int) { if outboxes[slot] == nil { beginBatch(slot) } }

    @inline(never)
    private func beginBatch(_ slot: Int) {
        assert(used & 1 << UInt64(slot) == 0, "A node is marked as used only while it has an outbox.")
        let outbox = hub.mesh.takeBuffer()
        MessageBatch.messages.begin(outbox, shard: context.index, wall: context.wall)
        outboxes[slot] = Unmanaged.passRetained(outbox)
        writers[slot] = ShortMessage.Writer()
        used |= 1 << UInt64(slot)
    }

    // MARK: Retained messages

    func forward(retained message: MessageView, _ stamp: RetainedStamp) {
        RetainedBatch.append(message, stamp, to: retainedBatch())
        if let retained, retained.count > RetainedBatch.batchBytes { postRetained() }
    }

    func forward(deletionOf topic: Bytes, _ stamp: RetainedStamp) {
        RetainedBatch.append(deleted: topic, stamp, to: retainedBatch())
        if let retained, retained.count > RetainedBatch.batchBytes { postRetained() }
    }

    private func retainedBatch() -> OutputBuffer {
        if let retained { return retained }
        let batch = OutputBuffer(capacity: 1024)
        RetainedBatch.begin(batch, wall: context.wall)
        retained = batch
        return batch
    }

    private func postRetained() {
        guard let batch = retained else { return }
        retained = nil
        for slot in Slots(hub.postToAll(batch)) { noteCongestion(slot) }
    }

    // MARK: The end of a tick

    /// Hands over what has gathered.
    func postBatches() {
        if hub.routes.hasChanges { hub.routes.postChanges() }

        postRetained()
        while used != 0 { post(used.trailingZeroBitCount) }
        assert(needsNumber == 0 && written == 0, "A round ends when all its messages have been posted.")
        confirmations.endRound()
        if confirmations.isPending { confirm() }
        if confirmations.lagging | outages.nodes != lagging { announceLagging() }
        if !replays.isEmpty { replay() }
    }

    private func confirm() {
        // An exchange, so that either the acknowledgement is seen here, or the mesh's thread sees the flag.
        _ = awaitsAcknowledgement.exchange(true, ordering: .acquiringAndReleasing)
        confirmations.update(now: context.now) { [hub] in hub.acknowledged(by: $0) }
        if !confirmations.isPending { awaitsAcknowledgement.store(false, ordering: .relaxed) }
    }

    private func announceLagging() {
        lagging = confirmations.lagging | outages.nodes
        hub.witness.announce(lagging: Slots(lagging).compactMap { incarnations[$0] }, behind: context.index)
    }

    func timerTick() {
        confirmations.timerTick { [hub] in hub.acknowledged(by: $0) }
        outages.expire()
    }

    /// What is for that node leaves now.
    func post(_ slot: Int) {
        used &= ~(1 << UInt64(slot))
        guard let batch = outboxes[slot]?.takeRetainedValue() else { return }
        outboxes[slot] = nil
        context.counters.forwardedOut.add(written)
        written = 0
        let bit: UInt64 = 1 << UInt64(slot)
        let isNumbered = needsNumber & bit != 0 && incarnations[slot] != nil
        needsNumber &= ~bit
        if isNumbered {
            lastNumber += 1
            MessageBatch.numbered.seal(batch, with: .init(number: lastNumber, sentAt: context.wall))
        }
        if let number = send(batch, to: slot), isNumbered { confirmations.add(number, to: slot, now: context.now) }
        noteCongestion(slot)
    }

    /// - Returns: the batch's number on its lane; nil if it is held instead.
    private func send(_ batch: OutputBuffer, to slot: Int) -> UInt64? {
        let isSuspended = suspended & 1 << UInt64(slot) != 0
        let number = isSuspended ? 0 : hub.mesh.post(batch, to: slot, lane: .messages, association: associations[slot])
        guard number == 0 else { return number }
        withExtendedLifetime(batch) { outages.hold(batch.bytes, for: slot) }
        return nil
    }

    private func noteCongestion(_ slot: Int) {
        guard hub.isCongested(slot, above: hub.highWaterMark) else { return }
        congested |= 1 << UInt64(slot)
        if hub.mesh.backlog(of: slot) > 2 * hub.highWaterMark { context.congestion.overfullNodes |= 1 << UInt64(slot) }
    }

    private func endCongestion(_ slot: Int) {
        congested &= ~(1 << UInt64(slot))
        context.congestion.overfullNodes &= congested
    }

    func updateCongestion() {
        var candidates = congested
        while candidates != 0 {
            let slot = candidates.trailingZeroBitCount
            candidates &= candidates &- 1
            guard !hub.isCongested(slot, above: hub.highWaterMark / 2) else {
                continue
            }
            endCongestion(slot)
        }

    }

    // MARK: Links

    /// - Parameters:
    ///   - endsOutage: ``resume(_:)`` follows.
    ///   - isReturning: it is the process that the messages are held for.
    func nodeUp(_ peer: MeshPeer, endsOutage: Bool, isReturning: Bool) {
        let (slot, bit) = (peer.slot, UInt64(1) << UInt64(peer.slot))
        post(slot)
        associations[slot] = peer.association
        incarnations[slot] = peer.incarnation
        suspended = endsOutage ? suspended | bit : suspended & ~bit
        if let wall = lostAt.removeValue(forKey: slot), !isReturning { outages.noteRestart(of: slot, lostAt: wall) }
        if !endsOutage { outages.giveUp(slot) }
        if lagging != 0 { announceLagging() }
    }

    /// - Parameters:
    ///   - unacknowledged: this shard's batches, oldest first.
    ///   - mayReturn: whether the node gets their messages if it returns.
    func nodeDown(_ slot: Int, unacknowledged: [OutputBuffer], mayReturn: Bool) {
        associations[slot] = 0
        suspended |= 1 << UInt64(slot)
        post(slot)
        endCongestion(slot)
        replays.removeAll { $0.slot == slot }
        confirmations.remove(slot)
        for batch in unacknowledged { withExtendedLifetime(batch) { outages.hold(batch.bytes, for: slot) } }
        if mayReturn { lostAt[slot] = context.wall } else { outages.giveUp(slot) }
    }

    /// Sends a node what it has missed. The router has its routes again.
    func resume(_ slot: Int) {
        post(slot)
        suspended &= ~(1 << UInt64(slot))
        for batch in outages.resume(slot) {
            if let number = send(batch, to: slot) { confirmations.skip(number, to: slot) }
        }
        noteCongestion(slot)
    }

    // MARK: Replays

    func add(_ replay: Replay) {
        replays.removeAll { $0.slot == replay.slot && ($0.buckets == nil) == (replay.buckets == nil) }
        replays.append(replay)
    }

    /// A batch of each in a turn of the loop, while its link has room.
    private func replay() {
        var isWaiting = false
        for index in replays.indices.reversed() {
            let slot = replays[index].slot
            guard !hub.isCongested(slot, above: hub.highWaterMark / 2) else {
                isWaiting = true
                continue
            }
            let isDone =
                replays[index].buckets == nil
                ? hub.routes.postChunk(to: slot)
                : hub.postRetainedChunk(to: slot, &replays[index].buckets, wall: context.wall)
            guard isDone, replays.remove(at: index).buckets != nil else { continue }
            _ = hub.mesh.post(StateBatch.retainedEnd.signal, to: slot, lane: .state, association: associations[slot])
        }
        guard !replays.isEmpty else { return }
        if isWaiting { scheduler.wakeSoon() } else { scheduler.execute {} }
    }
}
