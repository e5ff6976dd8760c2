/// The sessions that are moving to or from a shard, as far as delivery has to know of them. Confined to its shard.
/// [ADR-0003]
final class MovingSessions {
    /// A session whose routes have moved, while messages by older routes may still arrive here.
    struct Outbound {
        let session: Session
        /// Messages routed before this epoch are delivered here.
        let epoch: UInt64
    }

    /// The messages that arrived ahead of their session.
    private struct Inbound {
        let turn: UInt64
        var messages = MessageQueue()
    }

    private let context: ShardContext
    private let drops: DropReporter
    private let persistence: (any SessionPersistence)?
    private var inbound: [ObjectIdentifier: Inbound] = [:]
    private(set) var outbound: [ObjectIdentifier: Outbound] = [:]
    /// Numbers the inbound sessions in the order of their first parked message.
    private(set) var lastTurn: UInt64 = 0

    init(drops: DropReporter, persistence: (any SessionPersistence)?, context: ShardContext) {
        self.context = context
        self.drops = drops
        self.persistence = persistence
    }

    var hasParkedMessages: Bool { !inbound.isEmpty }

    /// The lowest turn of a session that has not arrived; `.max` if there is none.
    var firstTurn: UInt64 { inbound.values.lazy.map(\.turn).min() ?? .max }

    /// Whether the session is moving to another shard or node.
    func isLeaving(_ session: Session) -> Bool {
        session.outboundMigration != nil || outbound[ObjectIdentifier(session)] != nil
    }

    func beginLeaving(_ session: Session, epoch: UInt64) {
        assert(outbound[ObjectIdentifier(session)] == nil, "A session makes one move at a time.")
        outbound[ObjectIdentifier(session)] = Outbound(session: session, epoch: epoch)
    }

    func endLeaving(_ session: Session) { outbound[ObjectIdentifier(session)] = nil }

    /// Queues a message for a session that has not arrived yet.
    func park(_ message: QueuedMessage, for session: Session) -> StorageEffect {
        let effect = message.qos > 0 && session.isStored ? persistence?.awaitInboundMove() : nil
        let key = ObjectIdentifier(session)
        if inbound[key] == nil {
            lastTurn += 1
            inbound[key] = Inbound(turn: lastTurn)
        }
        inbound[key]?.messages.append(message)
        while let excess = inbound[key]?.messages.popExcess(parkingLimits) {
            drops.dropped(excess, clientID: session.clientID, reason: .queueFull)
        }
        return effect ?? []
    }

    func takeParked(for session: Session) -> [QueuedMessage] {
        guard var parked = inbound.removeValue(forKey: ObjectIdentifier(session)) else { return [] }
        persistence?.inboundMoveEnded(turn: parked.turn)
        var messages: [QueuedMessage] = []
        parked.messages.drain { messages.append($0) }
        return messages
    }

    /// Higher than a session's own limits, because its client is online and may take every message.
    private var parkingLimits: QueueLimits {
        let limits = context.settings.queueLimits
        return QueueLimits(messages: max(limits.messages, 100_000), bytes: max(limits.bytes, 64 << 20))
    }
}
