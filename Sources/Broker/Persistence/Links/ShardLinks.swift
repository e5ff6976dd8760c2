import Buffers
import DequeModule
import Mesh

/// A shard's side of the links to other nodes: one outbox for each, posted at the end of the tick.
///
/// `@unchecked Sendable`: confined to its shard. Other threads use only ``execute(_:)`` and the shard's mailbox.
final class ShardLinks: NodeForwarding, @unchecked Sendable {
    /// A message for a shared group that has been left to another node and is not known to have reached it.
    private struct Unconfirmed {
        var number: UInt64
        var message: Message
        var group: UInt32
    }

    /// What a node that has come up is still to be sent.
    struct Replay {
        var slot: Int
        /// Buckets of retained topics; nil for the routes.
        var buckets: [Int]?
    }

    let hub: NodeLinks
    /// The owner. Set before the first tick.
    unowned(unsafe) var shard: Shard!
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
    /// Messages of this tick for groups, whose batch has no number yet.
    private var unnumbered: [(slot: Int, message: Message, group: UInt32)] = []
    private var unconfirmed: [Deque<Unconfirmed>] = Array(repeating: [], count: 64)
    private var unconfirmedSlots: UInt64 = 0
    /// By slot, the QoS 1 and 2 messages that no other subscriber gets if the node is lost.
    private var inTransit = [MessagesInTransit](repeating: MessagesInTransit(), count: 64)
    private var replays: [Replay] = []
    /// By slot: the ``MeshPeer/association`` that messages are written for; 0 while the node is down. The mesh's thread may be further.
    private var associations = [UInt64](repeating: 0, count: 64)

    /// A batch that has grown to this size does not wait for the end of the tick: the other thread finds it in the
    /// processor's cache.
    private static let batchBytes = 64 * 1024

    init(hub: NodeLinks, context: ShardContext) {
        (self.hub, self.context) = (hub, context)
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

    var hasUnpostedBatches: Bool { used != 0 || retained != nil }

    /// Runs a task in the shard's next tick. From any thread.
    func execute(_ task: @escaping @Sendable (ShardLinks) -> Void) {
        shard.scheduler.execute { [unowned self] in task(self) }
    }

    func receiveBatch(_ bytes: Bytes, lane: MeshLane, from slot: Int) {
        let receiver = LinkReceiver(shard: shard, hub: hub)
        if lane == .state { receiver.receiveRetained(bytes) } else { receiver.receiveMessages(bytes, from: slot) }
    }

    func mailboxDrained() { if hub.isPressing { hub.relieve() } }

    func confirmedAddition() -> UInt64 { hub.routes.confirmedAddition(waking: shard.mailbox) }

    // MARK: Messages

    func forward(_ message: MessageView, to nodes: UInt64) {
        // Only rules ask who published a delivered message, and all nodes have the same rules.
        let withPublisher = shard.rules.events.needsPublisher
        var left = nodes
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            if message.traits.qos > 0 { inTransit[slot].add() }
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

    func forward(
        _ message: MessageView, _ publication: inout Publication, group: SharedGroup, to slot: Int, hop: GroupHop
    ) {
        // It is remembered until the node has had it.
        if message.traits.qos == 1 { unnumbered.append((slot, publication.copy(of: message), group.number)) }
        if message.traits.qos == 2 { inTransit[slot].add() }
        let isFull = write(to: slot) { outbox in
            group.name.withUnsafeBytes { LinkMessage.append(message, group: $0, passes: hop.encoded, to: outbox) }
        }
        if isFull { post(slot) }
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
        let outbox = hub.mesh.takeBuffer()
        MessageBatch.begin(outbox, shard: context.index, wall: context.wall)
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
        let nodes = hub.postToAll(batch)
        var left = nodes
        while left != 0 {
            noteCongestion(left.trailingZeroBitCount)
            left &= left &- 1
        }
    }

    // MARK: The end of a tick

    /// Hands over what has gathered.
    func postBatches() {
        if hub.routes.hasChanges { hub.routes.postChanges() }

        postRetained()
        while used != 0 { post(used.trailingZeroBitCount) }
        if unconfirmedSlots != 0 { confirm() }
        if !replays.isEmpty { replay() }

    }

    /// What is for that node leaves now.
    func post(_ slot: Int) {
        used &= ~(1 << UInt64(slot))
        guard let batch = outboxes[slot]?.takeRetainedValue() else { return }
        outboxes[slot] = nil
        context.counters.forwardedOut.add(written)
        written = 0
        let number = hub.mesh.post(batch, to: slot, lane: .messages, association: associations[slot])
        if number == 0 {
            context.counters.countMessagesDropped(.nodeDown, inTransit[slot].dropUnposted())
        } else {
            inTransit[slot].post(as: number, acknowledged: hub.acknowledged(by: slot))
        }
        if !unnumbered.isEmpty { numberUnconfirmed(slot, number) }
        noteCongestion(slot)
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

    /// What is being written for the node was for the time before this one: it is dropped. Shared groups get it another way.
    func associate(_ slot: Int, _ association: UInt64) {
        associations[slot] = 0
        post(slot)
        associations[slot] = association
    }

    // MARK: Shared groups

    private func numberUnconfirmed(_ slot: Int, _ number: UInt64) {
        let mine = unnumbered.filter { $0.slot == slot }
        unnumbered.removeAll { $0.slot == slot }
        guard number != 0 else {
            // The node is not there: somebody else gets them, behind what is being done now.
            for entry in mine { redispatch(entry.message, entry.group) }
            return
        }
        for entry in mine {
            unconfirmed[slot].append(Unconfirmed(number: number, message: entry.message, group: entry.group))
        }
        if !mine.isEmpty { unconfirmedSlots |= 1 << UInt64(slot) }
    }

    private func confirm() {
        var slots = unconfirmedSlots
        while slots != 0 {
            let slot = slots.trailingZeroBitCount
            slots &= slots &- 1
            let acknowledged = hub.acknowledged(by: slot)
            while let first = unconfirmed[slot].first, first.number <= acknowledged { unconfirmed[slot].removeFirst() }
            if unconfirmed[slot].isEmpty { unconfirmedSlots &= ~(1 << UInt64(slot)) }
        }
    }

    /// The node is gone: what may not have reached it goes to another member. It may get there twice, as QoS 1 does.
    /// - Parameter acknowledged: the last batch that it has had.
    func nodeLost(_ peer: MeshPeer, acknowledged: UInt64) {
        let slot = peer.slot
        associate(slot, 0)
        endCongestion(slot)
        replays.removeAll { $0.slot == slot }
        context.counters.countMessagesDropped(.nodeDown, inTransit[slot].dropBatches(after: acknowledged))
        let lost = unconfirmed[slot]
        unconfirmed[slot] = []
        unconfirmedSlots &= ~(1 << UInt64(slot))
        for entry in lost where entry.number > acknowledged {
            shard.groups.redispatch(entry.message, group: entry.group)
        }
    }

    private func redispatch(_ message: Message, _ group: UInt32) {
        nonisolated(unsafe) let message = message  // immutable
        shard.execute { $0.groups.redispatch(message, group: group) }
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
        if isWaiting { shard.scheduler.wakeSoon() } else { shard.execute { _ in } }
    }
}
