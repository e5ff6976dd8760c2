import Buffers
import Replication
import Sessions

/// Gathers a shard's commands for the session log, and submits them as one atomic batch per tick. Confined to its shard.
final class CommandWriter {
    /// Acknowledgements that may wait for other commands, or for the next tick.
    private static let maxDeferred = 32
    /// Each shared group gets its own copy of a message. Copies beyond both limits are refused.
    private static let maxCopies = (count: 8, bytes: 12 << 20)

    let commands = OutputBuffer(capacity: 4096)
    let client: SessionLogClient
    let broadcasts: BroadcastPacer
    /// The number of the shard's last batch.
    private(set) var lastBatch: UInt64 = 0
    /// See ``Publish/epoch``.
    var flowEpoch: UInt64 = 0
    /// See ``Publish/reportsQueued``.
    var reportsQueued = false
    /// The batch makes a message count as handled, so it must not precede the message's rows in the node's own WAL.
    var followsWAL = false

    private let context: ShardContext
    private let strategy: SharedStrategy
    private let scratch = OutputBuffer(capacity: 1024)
    private var acknowledging: [HeldSession] = []
    private var acknowledgedCount = 0
    private var isUrgent = false
    private var copies: (of: MessageID?, count: Int) = (nil, 0)
    /// Monotonic milliseconds at which the first deferred acknowledgement came.
    private var deferredSince: Int64 = 0

    init(client: SessionLogClient, strategy: SharedStrategy, context: ShardContext) {
        self.client = client
        self.strategy = strategy
        self.context = context
        broadcasts = BroadcastPacer(context: context)
    }

    var hasDeferred: Bool { acknowledgedCount > 0 }
    var isDirty: Bool {
        !commands.isEmpty
            || hasDeferred
                && (isUrgent || acknowledgedCount >= Self.maxDeferred || context.now - deferredSince >= 4
                    || context.isDraining)
    }

    /// Appends a command after the deferred acknowledgements, on which it may depend.
    func append(_ command: Command) {
        if hasDeferred { appendAcknowledgements() }
        command.append(to: commands)
        // The congestion is otherwise updated between ticks.
        if commands.count > 8 << 20 { context.congestion.isLogBehind = true }
    }

    /// Appends a command under the session's epoch, if the session is persistent.
    @inline(__always)
    func append(for session: Session, _ command: (_ epoch: UInt64) -> Command) {
        if session.isPersistent, let held = HeldSession.of(session) { append(command(held.epoch)) }
    }

    /// Joins neighbouring positions into one command.
    /// - Parameter isUrgent: the leader has more for the session, which waits for this.
    func acknowledge(_ position: UInt64, of session: HeldSession, isUrgent: Bool) {
        if !hasDeferred { deferredSince = context.now }
        if session.acknowledged.isEmpty {
            acknowledging.append(session)
        } else if session.acknowledged.upperBound != position {
            Command.acknowledge(epoch: session.epoch, session.acknowledged).append(to: commands)
            session.acknowledged = 0..<0
        }
        session.acknowledged =
            (session.acknowledged.isEmpty ? position : session.acknowledged.lowerBound)..<position + 1
        acknowledgedCount += 1
        self.isUrgent = self.isUrgent || isUrgent
    }

    private func appendAcknowledgements() {
        for session in acknowledging {
            Command.acknowledge(epoch: session.epoch, session.acknowledged).append(to: commands)
            session.acknowledged = 0..<0
        }
        acknowledging.removeAll(keepingCapacity: true)
        acknowledgedCount = 0
    }

    /// Passes the bytes that `encode` appends to a command.
    @inline(__always)
    func append(encoding encode: (OutputBuffer) -> Void, _ command: (Bytes) -> Command) {
        scratch.removeAll()
        encode(scratch)
        append(command(scratch.bytes))
    }

    /// Whether a record of the store can hold the message, with its topic and its publisher's names.
    static func fits(_ message: MessageView) -> Bool { message.payload.count + message.properties.count <= 255 << 20 }

    /// - Parameter isTemporary: false if the message can never be stored.
    func refuse(isTemporary: Bool) -> StorageEffect {
        context.counters.storageRefused.add(1)
        let effect: StorageEffect = [.written, .refused]
        return isTemporary ? effect.union(.noRoom) : effect
    }

    func publish(_ message: MessageView, group: SharedGroup?) -> StorageEffect {
        guard Self.fits(message), group == nil || mayCopy(message) else { return refuse(isTemporary: false) }
        guard !client.state.isOverfull else { return refuse(isTemporary: true) }
        scratch.removeAll()
        StoredMessageCodec.append(message, to: scratch)
        var publish = Publish(
            scratch.bytes, of: message, clientCount: message.publisherName.count,
            hasClient: message.traits.publisherID != 0,
            settings: context.settings)
        publish.epoch = flowEpoch
        publish.copies = message.traits.copies
        publish.reportsQueued = reportsQueued
        guard let group else { return append(publish, on: message.topic, isShared: false) }
        (publish.choice, publish.turn) = choice(in: group, for: message)
        return group.name.withUnsafeBytes { name in
            publish.group = name
            return append(publish, on: message.topic, isShared: true)
        }
    }

    /// - Parameter isShared: it is for a shared group, so one session gets it.
    @inline(__always)
    private func append(_ publish: Publish, on topic: Bytes, isShared: Bool) -> StorageEffect {
        guard context.congestion.broadcasts == nil else { return pace(publish, on: topic, isShared: isShared) }
        append(.publish(publish))
        return [.written, .logged]
    }

    @inline(never)
    private func pace(_ publish: Publish, on topic: Bytes, isShared: Bool) -> StorageEffect {
        let queuing = context.congestion.queuing
        let entries = isShared ? 0 : context.congestion.broadcastSessions(on: topic)
        var effect: StorageEffect = [.written, .logged]
        if entries > 0 { effect.insert(.broadcast) }
        let lacksRoom = queuing == .paced && entries > 0 && broadcasts.mustQueue && !context.isDraining
        guard queuing == .always || lacksRoom || broadcasts.queue.holds(topic: topic) else {
            append(.publish(publish))
            if entries > 0 { broadcasts.count(entries: entries) }
            return effect
        }
        guard queuing == .always || !broadcasts.queue.isFull else { return refuse(isTemporary: true) }
        broadcasts.enqueue(.publish(publish), entries: entries, topic: topic)
        return effect.union(.queued)
    }

    /// Moves queued broadcasts to the tick's batch while the session log has room, or all of them if the node is stopping.
    /// Do not call it while a message is being published.
    /// - Parameter all: moves them regardless of the log's room.
    func releaseBroadcasts(all: Bool = false) {
        while let item = broadcasts.queue.next(hasRoom: all || broadcasts.hasRoom || context.isDraining) {
            switch item {
            case .command(let command, let entries, _):
                if hasDeferred { appendAcknowledgements() }
                command.withUnsafeBytes { commands.append($0) }
                broadcasts.count(entries: entries)
            case .follower(let follower): follower.run()
            }
        }
    }

    private func mayCopy(_ message: MessageView) -> Bool {
        copies = (message.id, copies.of == message.id ? copies.count + 1 : 1)
        let bytes = copies.count * (message.payload.count + message.properties.count)
        return copies.count <= Self.maxCopies.count || bytes <= Self.maxCopies.bytes
    }

    private func choice(in group: SharedGroup, for message: MessageView) -> (Publish.Choice, UInt32) {
        if let fixed = strategy.fixedChoice(topic: message.topic, client: message.publisherName) { return fixed }
        switch strategy {
        case .random: return (.byTurn, .random(in: 0 ... .max, using: &context.random))
        case .local: return (.local, .random(in: 0 ... .max, using: &context.random))
        default:
            return (.byTurn, UInt32(truncatingIfNeeded: group.nextStored.wrappingAdd(1, ordering: .relaxed).oldValue))
        }
    }

    /// - Parameter walSequence: of the shard's last commit to the node's own WAL.
    func submit(after walSequence: UInt64) {
        appendAcknowledgements()
        context.assertConfined()
        let urgency: Urgency = exchange(&isUrgent, with: false) ? .immediate : .paced
        let batch = client.submit(commands, urgency, from: context.index, after: followsWAL ? walSequence : 0)
        assert(batch >= lastBatch, "A shard's commands join the open batch or a later one.")
        lastBatch = batch
        commands.removeAll()
        followsWAL = false
        broadcasts.didSubmit(batch: lastBatch)
    }
}
