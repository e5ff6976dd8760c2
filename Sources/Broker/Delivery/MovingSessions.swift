/// The sessions that are moving to or from a shard, as far as delivery has to know of them. Confined to its shard.
/// [ADR-0003]
final class MovingSessions {
    /// A session whose routes have moved, while messages by older routes may still arrive here.
    struct Outbound {
        let session: Session
        /// Messages routed before this epoch are delivered here.
        let epoch: UInt64
    }

    private let context: ShardContext
    private let drops: DropReporter
    /// The messages that arrived ahead of their session.
    private var inbound: [ObjectIdentifier: MessageQueue] = [:]
    private(set) var outbound: [ObjectIdentifier: Outbound] = [:]

    init(drops: DropReporter, context: ShardContext) {
        self.context = context
        self.drops = drops
    }

    /// Whether the session is moving to another shard.
    func isLeaving(_ session: Session) -> Bool {
        outbound[ObjectIdentifier(session)] != nil
    }

    func beginLeaving(_ session: Session, epoch: UInt64) {
        assert(outbound[ObjectIdentifier(session)] == nil, "A session makes one move at a time.")
        outbound[ObjectIdentifier(session)] = Outbound(session: session, epoch: epoch)
    }

    func endLeaving(_ session: Session) { outbound[ObjectIdentifier(session)] = nil }

    /// Queues a message for a session that has not arrived yet.
    func park(_ message: QueuedMessage, for session: Session) {
        let key = ObjectIdentifier(session)
        inbound[key, default: MessageQueue()].append(message, shards: context.shardCount)
        while let excess = inbound[key]?.popExcess(parkingLimits)
            ?? inbound[key]?.popAboveShare(of: context.settings.totalQueueBytes)
        {
            drops.dropped(excess, clientID: session.clientID, reason: .queueFull)
        }
    }

    func takeParked(for session: Session) -> [QueuedMessage] {
        guard var parked = inbound.removeValue(forKey: ObjectIdentifier(session)) else { return [] }
        var messages: [QueuedMessage] = []
        parked.drain { messages.append($0) }
        return messages
    }

    /// Higher than a session's own limits, because its client is online and may take every message.
    private var parkingLimits: QueueLimits {
        var limits = context.settings.queueLimits
        limits.messages = max(limits.messages, 100_000)
        limits.bytes = max(limits.bytes, 64 << 20)
        return limits
    }
}
