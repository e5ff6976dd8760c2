import Buffers
import Cluster
import DequeModule

/// A shard's side of the links to other nodes: one outbox for each, posted at the end of the tick.
///
/// Confined to the shard's thread.
final class ShardLinks {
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
    private let rules: RuleStage
    unowned(unsafe) let shard: PersistentShard
    /// The batches that are being written, by slot. Owned here, by hand: to count references for each message costs as much as to
    /// write its header.
    private let outboxes: UnsafeMutablePointer<Unmanaged<OutputBuffer>?>
    /// One for each of them.
    private let writers: UnsafeMutablePointer<ShortMessage.Writer>
    /// Nodes that are up and read a ``ShortMessage``.
    private var readingShort: UInt64 = 0
    private var used: UInt64 = 0
    /// Messages that are not in the counters yet.
    private var written = 0
    private var retained: OutputBuffer?
    /// Nodes whose links carry more than they should, by slot.
    var congested: UInt64 {
        get { shard.congestion.nodes }
        set { shard.congestion.nodes = newValue }
    }
    /// Messages of this tick for groups, whose batch has no number yet.
    private var unnumbered: [(slot: Int, message: Message, group: UInt32)] = []
    private var unconfirmed: [Deque<Unconfirmed>] = Array(repeating: [], count: 64)
    private var unconfirmedSlots: UInt64 = 0
    private var replays: [Replay] = []
    /// By slot: the ``MeshPeer/association`` that messages are written for; 0 while the node is down. The mesh's thread may be further.
    private var associations = [UInt64](repeating: 0, count: 64)
    /// By slot: what persistent sessions there are still to get.
    var handoffs: [Handoff?] = Array(repeating: nil, count: 64)
    /// Nodes that are back and may have more of what waits for them on disk.
    var waiting: UInt64 = 0
    /// Answers to questions of other nodes: by slot and asking shard.
    private var answers: [Int: OutputBuffer] = [:]
    /// By slot and asking shard: QoS 2 messages that may come again until their node says otherwise, with their questions.
    var taken: [Int: Deque<(question: UInt64, exchange: UInt64, id: MessageID, openExchange: UInt64)>] = [:]
    /// Nodes that are up and listen when they are told what clients have released.
    private(set) var listening: UInt64 = 0
    /// Errands that could not be done yet, with when to try again, in monotonic milliseconds.
    private var postponed: [(due: Int64, body: (PersistentShard) -> Void)] = []

    /// A batch that has grown to this size does not wait for the end of the tick: the other thread finds it in the
    /// processor's cache.
    private static let batchBytes = 64 * 1024

    init(hub: NodeLinks, shard: PersistentShard) {
        self.hub = hub
        self.shard = shard
        rules = shard.rules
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

    var needsPublisher: Bool { rules.needsPublisher }

    var isUsed: Bool { used != 0 || retained != nil || !answers.isEmpty }

    // MARK: Messages

    /// One copy for each node.
    /// - Parameter withPublisher: only rules ask who has published what was delivered; all nodes have the same ones.
    @inline(__always)
    func append(_ message: MessageView, to nodes: UInt64, withPublisher: Bool) {
        var left = withPublisher ? 0 : nodes & readingShort
        if left != nodes { appendInFull(message, to: nodes & ~left, withPublisher: withPublisher) }
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            if write(to: slot, { writers[slot].append(message, to: $0) }) { post(slot) }
        }
    }

    @inline(never)
    private func appendInFull(_ message: MessageView, to nodes: UInt64, withPublisher: Bool) {
        var (message, left) = (message, nodes)
        if !withPublisher { message.uncountedPublisher = nil }
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            append(message, group: Bytes(start: nil, count: 0), passes: 0, to: slot)
        }
    }

    /// Remembers a shared group's message until the node has had it.
    func confirm(_ message: Message, _ group: SharedGroup, by slot: Int) {
        unnumbered.append((slot, message, group.number))
    }

    func append(
        _ message: MessageView, group: Bytes, passes: UInt8, kept: KeptFlags = [], exchange: UInt64 = 0,
        openExchange: UInt64 = 0, to slot: Int
    ) {
        let isFull = write(
            message, group: group, passes: passes, kept: kept, exchange: exchange, openExchange: openExchange, to: slot)
        if isFull { post(slot) }
    }

    /// Puts it into the node's batch, however large that is.
    /// - Returns: whether the batch should leave.
    func write(
        _ message: MessageView, group: Bytes, passes: UInt8, kept: KeptFlags, exchange: UInt64,
        openExchange: UInt64 = 0, to slot: Int
    ) -> Bool {
        write(to: slot) { outbox in
            LinkMessage.append(
                message, group: group, passes: passes, kept: kept, exchange: exchange, openExchange: openExchange,
                to: outbox)
        }
    }

    @inline(__always)
    private func write(to slot: Int, _ appendMessage: (OutputBuffer) -> Void) -> Bool {
        begin(slot)
        written += 1
        return outboxes[slot]?._withUnsafeGuaranteedRef { outbox in
            appendMessage(outbox)
            return outbox.count > Self.batchBytes
        } ?? false
    }

    func write(released openExchange: UInt64, to slot: Int) {
        begin(slot)
        outboxes[slot]?._withUnsafeGuaranteedRef { LinkMessage.append(released: openExchange, to: $0) }
    }

    /// Has a batch for a node, which leaves at the end of the tick.
    @inline(__always)
    func begin(_ slot: Int) { if outboxes[slot] == nil { beginBatch(slot) } }

    @inline(never)
    private func beginBatch(_ slot: Int) {
        let outbox = hub.mesh.takeBuffer()
        MessageBatch.begin(outbox, shard: shard.index, wall: shard.wall)
        outboxes[slot] = Unmanaged.passRetained(outbox)
        writers[slot] = ShortMessage.Writer()
        used |= 1 << UInt64(slot)
    }

    /// Says that what a batch of another node's shard brought is stored, or that something is not.
    func answer(_ number: UInt64, of asker: Int, on slot: Int, isRefused: Bool) {
        let key = slot << 8 | asker
        // Their clients have to send these again, over whatever node.
        if isRefused {
            for message in taken[key] ?? [] where message.question == number {
                hub.node.received.release(message.openExchange)
            }
        }
        let batch = answers[key] ?? MessageBatch.answers(for: asker)
        answers[key] = batch
        MessageBatch.appendAnswer(number, isRefused: isRefused, to: batch)
    }

    private func postAnswers() {
        for (key, batch) in answers { _ = hub.mesh.post(batch, to: key >> 8, lane: .messages) }
        answers.removeAll(keepingCapacity: true)
    }

    // MARK: Retained messages

    func append(retained message: MessageView, _ stamp: RetainedStamp) {
        RetainedBatch.append(message, stamp, to: retainedBatch())
        if let retained, retained.count > RetainedBatch.batchBytes { postRetained() }
    }

    func append(deleted topic: Bytes, _ stamp: RetainedStamp) {
        RetainedBatch.append(deleted: topic, stamp, to: retainedBatch())
        if let retained, retained.count > RetainedBatch.batchBytes { postRetained() }
    }

    private func retainedBatch() -> OutputBuffer {
        if let retained { return retained }
        let batch = OutputBuffer(capacity: 1024)
        RetainedBatch.begin(batch, wall: shard.wall)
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
    func post() {
        if hub.hasRouteChanges { hub.postRouteChanges() }
        if hub.sessions.hasChanges { hub.sessions.postChanges() }
        postRetained()
        if waiting != 0 { sendWaiting() }
        if !answers.isEmpty { postAnswers() }
        while used != 0 { post(used.trailingZeroBitCount) }
        if unconfirmedSlots != 0 { confirm() }
        if !replays.isEmpty { replay() }
        if !postponed.isEmpty { runPostponed() }
    }

    /// Runs an errand in so many milliseconds, or some more.
    func later(_ milliseconds: Int64 = 2, _ body: @escaping (PersistentShard) -> Void) {
        postponed.append((shard.now + milliseconds, body))
        shard.wakeSoon()
    }

    private func runPostponed() {
        let due = postponed.filter { $0.due <= shard.now }
        postponed.removeAll { $0.due <= shard.now }
        for errand in due { errand.body(shard) }
        if !postponed.isEmpty { shard.wakeSoon() }
    }

    /// What is for that node leaves now.
    func post(_ slot: Int) {
        used &= ~(1 << UInt64(slot))
        guard let batch = outboxes[slot]?.takeRetainedValue() else { return }
        outboxes[slot] = nil
        shard.counters.forwardedOut.add(written)
        written = 0
        if let handoff = handoffs[slot], let question = handoff.close() {
            handoff.settle(before: shard.durable?.holds.first?.token ?? .max)
            MessageBatch.ask(question, settled: handoff.settled, in: batch)
        }
        let number = hub.mesh.post(batch, to: slot, lane: .messages, association: associations[slot])
        if !unnumbered.isEmpty { numberUnconfirmed(slot, number) }
        noteCongestion(slot)
    }

    private func noteCongestion(_ slot: Int) {
        guard hub.isCongested(slot, above: hub.highWaterMark) else { return }
        congested |= 1 << UInt64(slot)
        if hub.mesh.backlog(of: slot) > 2 * hub.highWaterMark { shard.congestion.overfullNodes |= 1 << UInt64(slot) }
    }

    private func endCongestion(_ slot: Int) {
        congested &= ~(1 << UInt64(slot))
        shard.congestion.overfullNodes &= congested
    }

    /// Whether what the node publishes by itself, and can't be paused like a client, has to wait for a link.
    func isOverfull() -> Bool { lookAtCongestion() && shard.congestion.overfullNodes != 0 }

    /// - Returns: whether some node still has publishers wait.
    func lookAtCongestion() -> Bool {
        var candidates = congested
        while candidates != 0 {
            let slot = candidates.trailingZeroBitCount
            candidates &= candidates &- 1
            guard !hub.isCongested(slot, above: hub.highWaterMark / 2), handoffs[slot]?.isOutrun != true else {
                continue
            }
            endCongestion(slot)
        }
        return congested != 0
    }

    /// What is being written for the node was for the time before this one: it is dropped. Persistent sessions and groups get it another
    /// way.
    func associate(_ slot: Int, _ association: UInt64, featureLevel: UInt32 = 0) {
        associations[slot] = 0
        post(slot)
        associations[slot] = association
        let bit: UInt64 = 1 << UInt64(slot)
        listening = listening & ~bit | (featureLevel >= ClusterFeatures.openExchanges ? bit : 0)
        readingShort = readingShort & ~bit | (featureLevel >= ClusterFeatures.shortMessages ? bit : 0)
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
        let lost = unconfirmed[slot]
        unconfirmed[slot] = []
        unconfirmedSlots &= ~(1 << UInt64(slot))
        if let handoff = handoffs[slot] { divert(handoff) }
        shard.forgetQuestions(of: slot, hasEnded: peer.hasEnded)
        for entry in lost where entry.number > acknowledged {
            shard.core.groups.redispatch(entry.message, group: entry.group)
        }
    }

    private func redispatch(_ message: Message, _ group: UInt32) {
        nonisolated(unsafe) let message = message  // immutable
        shard.execute { $0.core.groups.redispatch(message, group: group) }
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
                ? hub.postRouteChunk(to: slot)
                : hub.postRetainedChunk(to: slot, &replays[index].buckets, wall: shard.wall)
            if isDone { replays.remove(at: index) }
        }
        guard !replays.isEmpty else { return }
        if isWaiting { shard.wakeSoon() } else { shard.execute { _ in } }
    }
}
