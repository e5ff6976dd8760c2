import Access

/// Publishes the node's delayed messages when they are due. Confined to its shard.
final class DelayedPublisher {
    /// What one tick publishes.
    private static let batchLimits = (messages: 500, bytes: 4 << 20)

    private let context: ShardContext
    private let store: DelayedStore
    private let registry: ClientRegistry
    private let access: AccessControl?
    private let pipeline: PublishPipeline
    private let drops: DropReporter
    private let scheduler: TaskScheduler
    private let persistence: (any SessionPersistence)?

    init(
        store: DelayedStore, registry: ClientRegistry, access: AccessControl?, pipeline: PublishPipeline,
        drops: DropReporter, scheduler: TaskScheduler, persistence: (any SessionPersistence)?, context: ShardContext
    ) {
        self.context = context
        self.store = store
        self.registry = registry
        self.access = access
        self.pipeline = pipeline
        self.drops = drops
        self.scheduler = scheduler
        self.persistence = persistence
    }

    /// Always use the same shard, so that the messages stay in order.
    func publishDue() {
        guard persistence?.canPublishDelayed ?? true else { return }
        let due = store.takeDue(now: context.wall, most: Self.batchLimits.messages, bytes: Self.batchLimits.bytes)
        guard !due.isEmpty else { return }
        for message in due.lazy.map(\.message) {
            if let persistence {
                persistence.takeDelayed(message.header.id) { publish(message) }
            } else {
                publish(message)
            }
        }
        scheduler.resume { self.publishDue() }
    }

    /// - Returns: false if the message is dropped.
    @discardableResult
    private func publish(_ message: Message) -> Bool {
        // [MQTT-3.3.2-5]
        if message.traits.expiresAt <= context.wall {
            drops.dropped(message, reason: .expired)
        } else if let access, message.isPublisherBanned(by: access, wall: context.wall) {
            drops.dropped(message, reason: .banned)
        } else {
            // It was rewritten before the delay. A rule that delays its own result would never release it.
            pipeline.publish(withCurrentSession(message), isRewritable: false)
            return true
        }
        return false
    }

    /// The publisher may have another session by now, which No Local has to recognize. [MQTT-3.8.3-3]
    private func withCurrentSession(_ message: Message) -> Message {
        var view = message.view
        guard let clientID = view.publisher?.clientID, let session = registry.find(clientID)?.session,
            session.id != view.traits.publisherID
        else { return message }
        view.traits.publisherID = session.id
        return withExtendedLifetime(message) { Message.make(copying: view) }
    }
}
