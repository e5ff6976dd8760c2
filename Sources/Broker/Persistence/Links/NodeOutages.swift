import Buffers
import DequeModule
import Mesh
import Topics

/// What one shard has for the nodes whose links are down: the QoS 1 and 2 messages for their clean sessions, and the topics
/// of those that it cannot hold. Confined to its shard. [ADR-0068]
final class NodeOutages {
    /// A held message that needs a decision if its node does not get it.
    struct PendingDrop {
        let message: Message
        /// Its other members get it.
        let group: SharedFilter?
        /// No other subscriber has it.
        let isReported: Bool
    }

    /// For one node, by all shards together. It is half of a link's limit, because all of it is posted at once.
    private static let maxBytes = 32 << 20
    /// Milliseconds after which topics are no longer recorded, so that a dead node costs nothing.
    private static let maxDuration: Int64 = 600_000

    private struct Batch {
        let stamp: MessageBatch.Stamp
        let messages: [UInt8]
        let drops: [PendingDrop]

        var size: Int { drops.reduce(messages.count + 64) { $0 + $1.message.byteCount } }
    }

    private final class Outage {
        let beganAt: Int64
        /// In the order of their numbers.
        var batches: Deque<Batch> = []
        /// Of the batch that is being written.
        var drops: [PendingDrop] = []
        var missed = MissedTopics()

        init(now: Int64) { beganAt = now }
    }

    /// It retains this component. ``ShardLinks`` sets it before the first tick.
    unowned(unsafe) var groups: SharedGroupDispatcher!
    private let hub: NodeLinks
    private let drops: DropReporter
    private let scheduler: TaskScheduler
    private let context: ShardContext
    /// By slot.
    private var outages = [Outage?](repeating: nil, count: 64)
    /// The nodes that lack a message, by slot.
    private(set) var nodes: UInt64 = 0
    /// Those of them that count as having missed all topics.
    private(set) var overflowed: UInt64 = 0
    /// Milliseconds since 1970 of the last message that they have missed.
    private var lastMissAt: Int64 = 0
    /// They wait for a task, because a batch may be dropped in the middle of a publish.
    private var dueDrops: [PendingDrop] = []

    init(hub: NodeLinks, drops: DropReporter, scheduler: TaskScheduler, context: ShardContext) {
        (self.hub, self.drops, self.scheduler, self.context) = (hub, drops, scheduler, context)
    }

    private func outage(of slot: Int) -> Outage {
        if let outage = outages[slot] { return outage }
        let outage = Outage(now: context.now)
        outages[slot] = outage
        nodes |= 1 << UInt64(slot)
        return outage
    }

    // MARK: Adding

    /// Records that these nodes do not get a message.
    func miss(_ topic: Bytes, for receivers: MissedTopics.Receivers, on slots: UInt64, at wall: Int64) {
        lastMissAt = max(lastMissAt, wall)
        for slot in Slots(slots & ~overflowed) {
            let outage = outage(of: slot)
            outage.missed.add(topic, for: receivers, at: wall)
            guard topic.isEmpty || outage.missed.isFull || context.now - outage.beganAt > Self.maxDuration else {
                continue
            }
            giveUp(slot)
            nodes |= 1 << UInt64(slot)
            overflowed |= 1 << UInt64(slot)
            lastMissAt = max(lastMissAt, context.wall)
        }
    }

    /// Call it before the message is written for that node.
    func add(_ drop: PendingDrop, for slot: Int) { outage(of: slot).drops.append(drop) }

    /// Takes a batch that the link has refused, or that the node has not acknowledged.
    func hold(_ batch: Bytes, for slot: Int) {
        guard let kind = MessageBatch(of: batch), kind.isComplete(batch) else { return }
        guard kind != .missed else {
            for entry in MissedTopics.decode(kind.body(of: batch)) ?? [] {
                entry.topic.withUnsafeBytes { miss($0, for: entry.receivers, on: 1 << UInt64(slot), at: entry.lastAt) }
            }
            return
        }
        let messages = sift(kind.body(of: batch), for: slot)
        guard let stamp = kind.stamp(of: batch) else { return }
        guard overflowed & 1 << UInt64(slot) == 0 else { return lastMissAt = max(lastMissAt, stamp.sentAt) }
        let outage = outage(of: slot)
        let held = Batch(stamp: stamp, messages: messages, drops: exchange(&outage.drops, with: []))
        let previous = outage.batches.lastIndex { $0.stamp.number < stamp.number }
        outage.batches.insert(held, at: previous.map { $0 + 1 } ?? 0)
        hub.addHeldBytes(held.size, for: slot)
        dropOldest(of: slot) { _ in hub.addHeldBytes(0, for: slot) > Self.maxBytes }
    }

    /// - Returns: the messages of QoS 1 and 2, except those that another member of their shared group gets instead. That
    ///   may duplicate them, so it needs QoS 1.
    private func sift(_ body: Bytes, for slot: Int) -> [UInt8] {
        OutputBuffer.encode { output in
            var reader = LinkMessage.Reader(body, lead: 0)
            while reader.next() {
                let message = reader.message
                guard message.traits.qos > 0 else { continue }
                if message.traits.qos == 1, message.group.count > 0,
                    let key = SharedFilter("$share/" + String(decoding: message.group, as: UTF8.self)),
                    let group = hub.router.sharedGroup(key),
                    group.hasStored || !group.members.isEmpty || group.remote.contains(where: { $0.slot != slot })
                {
                    decide([PendingDrop(message: message.makeMessage(), group: key, isReported: false)])
                    continue
                }
                let publisher = message.makePublisher()
                var view = message.view
                view.publisher = publisher
                withExtendedLifetime(publisher) {
                    LinkMessage.append(view, group: message.group, passes: message.passes, to: output)
                }
            }
        }
    }

    // MARK: Removing

    /// Reduces the messages that are too old to their topics.
    func expire() {
        assert(overflowed & ~nodes == 0, "A node that has missed all topics counts as lacking a message.")
        assert(outages.indices.allSatisfy { outages[$0] == nil || nodes & 1 << $0 != 0 }, "Each outage is listed.")
        let limit = context.wall - context.timeouts.outage
        for slot in Slots(nodes & ~overflowed) { dropOldest(of: slot) { $0.stamp.sentAt < limit } }
    }

    /// Reduces all messages to their topics, because they were held for the node's previous process.
    /// - Parameter wall: when that one was declared down. The new one may have had subscribers before any topic was recorded.
    func noteRestart(of slot: Int, lostAt wall: Int64) {
        dropOldest(of: slot) { _ in true }
        outage(of: slot).missed.add(Bytes(start: nil, count: 0), for: .subscribers, at: wall)
    }

    private func dropOldest(of slot: Int, while isDue: (Batch) -> Bool) {
        while let outage = outages[slot], let batch = outage.batches.first, isDue(batch) {
            outage.batches.removeFirst()
            hub.addHeldBytes(-batch.size, for: slot)
            decide(batch.drops)
            batch.messages.withUnsafeBytes { messages in
                var reader = LinkMessage.Reader(messages, lead: 0)
                while reader.next() {
                    miss(
                        reader.message.topic, for: reader.message.group.isEmpty ? .subscribers : .groups,
                        on: 1 << UInt64(slot), at: batch.stamp.sentAt)
                }
            }
        }
    }

    /// The node is back.
    /// - Returns: the batches for it. The missed topics come first, so that no subscriber gets a message after a gap.
    func resume(_ slot: Int) -> [OutputBuffer] {
        expire()
        let hasMissedAll = overflowed & 1 << UInt64(slot) != 0
        let outage = remove(slot)
        let missed =
            hasMissedAll
            ? [MissedTopics.Entry(receivers: .subscribers, lastAt: lastMissAt, topic: [])] : outage?.missed.all ?? []
        var buffers: [OutputBuffer] = []
        if !missed.isEmpty {
            buffers.append(OutputBuffer())
            MessageBatch.missed.begin(buffers[0], shard: context.index, wall: context.wall)
            MissedTopics.append(missed, to: buffers[0])
        }
        for batch in outage?.batches ?? [] {
            let buffer = OutputBuffer(capacity: batch.messages.count + 32)
            MessageBatch.messages.begin(buffer, shard: context.index, wall: context.wall)
            buffer.append(batch.messages)
            MessageBatch.resent.seal(buffer, with: batch.stamp)
            buffers.append(buffer)
        }
        return buffers
    }

    /// The node will get none of its messages.
    func giveUp(_ slot: Int) {
        guard let outage = remove(slot) else { return }
        decide(outage.batches.flatMap(\.drops) + outage.drops)
    }

    private func remove(_ slot: Int) -> Outage? {
        nodes &= ~(1 << UInt64(slot))
        overflowed &= nodes
        guard let outage = outages[slot].take() else { return nil }
        hub.addHeldBytes(-outage.batches.reduce(0) { $0 + $1.size }, for: slot)
        return outage
    }

    private func decide(_ drops: [PendingDrop]) {
        if dueDrops.isEmpty, !drops.isEmpty { scheduler.resume { [unowned self] in decideDueDrops() } }
        dueDrops += drops
    }

    private func decideDueDrops() {
        for drop in exchange(&dueDrops, with: []) {
            if let key = drop.group, let group = hub.router.sharedGroup(key), group.hasStored || !group.isEmpty {
                groups.redispatch(drop.message, to: group)
            } else if drop.isReported {
                drops.dropped(drop.message, reason: .nodeDown)
            }
        }
    }
}
