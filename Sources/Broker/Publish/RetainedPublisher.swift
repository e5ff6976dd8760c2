import Buffers
import Mesh

/// Applies one shard's changes to the node's retained messages, and passes them to the WAL and the other nodes. Confined
/// to its shard. [MQTT-3.3.1-5] [MQTT3-3.3.1-5] [MQTT3-3.3.1-7]
final class RetainedPublisher {
    /// Expired messages that one tick removes.
    private static let sweepSize = 500

    private let context: ShardContext
    private let store: RetainedStore
    private let scheduler: TaskScheduler
    private let recorder: (any RetainedRecording)?
    private let forwarding: (any NodeForwarding)?

    init(
        store: RetainedStore, scheduler: TaskScheduler, recorder: (any RetainedRecording)?,
        forwarding: (any NodeForwarding)?, context: ShardContext
    ) {
        self.context = context
        self.store = store
        self.scheduler = scheduler
        self.recorder = recorder
        self.forwarding = forwarding
    }

    /// Tests a message whose producer can be told of a refusal, before anybody gets it, and counts a refusal.
    /// A message that cannot be retained never deletes the previous one. [~MQTT3-3.3.1-7]
    @inline(never)
    func refusal(of message: MessageView) -> RetainedLimit? {
        guard message.traits.isRetained, context.settings.retainerEnabled,
            !message.payload.isEmpty
        else { return nil }
        let isTooLarge = message.payload.count > context.settings.retainedPayloadLimit
        let limit = isTooLarge ? RetainedLimit.payloadSize : store.limit(metBy: message)
        if let limit { count(limit) }
        return limit
    }

    private func count(_ limit: RetainedLimit) {
        switch limit {
        case .payloadSize: context.counters.retainedTooLarge.add(1)
        case .capacity: context.counters.retainedFull.add(1)
        case .depth: context.counters.retainedTooDeep.add(1)
        }
    }

    @inline(never)
    func retain(_ message: MessageView) -> StorageEffect {
        guard context.settings.retainerEnabled, !BirthRecord.isRecord(message.topic) else { return [] }
        // [MQTT-3.3.1-6] [MQTT-3.3.1-7] [MQTT3-3.3.1-10] [MQTT3-3.3.1-11]
        if message.payload.count == 0 {
            return delete(message.topic, qos: message.traits.qos, by: message.publisher?.writer)
        }
        guard message.payload.count <= context.settings.retainedPayloadLimit else {
            count(.payloadSize)
            return []
        }
        var message = message
        if context.settings.retainedExpiryInterval > 0, !message.traits.hasExpiry {
            message.traits.expiresAt = context.wall + context.settings.retainedExpiryInterval
        }
        // A separate copy, because a queued message counts against the queues' memory limit for as long as it lives.
        return insert(Message.make(copying: message))
    }

    /// See ``RetainedStore/connectionTime(wall:)``.
    var connectionTime: Int64 { store.connectionTime(wall: context.wall) }

    /// Whether the message is a will whose client has since published on the topic over a later connection.
    func isSuperseded(_ message: MessageView) -> Bool {
        message.publisher?.writer.flatMap { store.successor(of: $0, on: message.topic, wall: context.wall) }?.isWill
            == false
    }

    /// - Parameter qos: of the message that deletes it.
    @discardableResult
    func delete(_ topic: Bytes, qos: UInt8 = 0, by writer: RetainedWriter? = nil) -> StorageEffect {
        var effect: StorageEffect = []
        let stamp = store.remove(topic, wall: context.wall, by: writer) { stamp, existed in
            effect = recorder?.deleteRetained(topic, stamp: stamp, existed: existed) ?? []
        }
        if let stamp {
            forwarding?.forward(deletionOf: topic, stamp)
            if qos > 0 { effect.formUnion(recorder?.replicate(retained: nil, topic: topic, stamp) ?? []) }
        }
        return effect.union(trimTombstones())
    }

    /// Called after each deletion, which bounds the number of tombstones.
    @discardableResult
    func trimTombstones() -> StorageEffect { sweepTombstones(limit: 2) }

    @discardableResult
    func sweepTombstones(limit: Int = 1000) -> StorageEffect {
        var effect: StorageEffect = []
        store.sweepTombstones(wall: context.wall, most: limit) {
            effect.formUnion(recorder?.deleteTombstone($0) ?? [])
        }
        return effect
    }

    /// Removes the expired messages, over several ticks if there are many.
    func removeExpired() {
        let removed = store.removeExpired(now: context.wall, most: Self.sweepSize) { topic in
            _ = recorder?.deleteRetained(topic, stamp: nil, existed: true)
        }
        context.counters.retainedExpired.add(removed)
        if removed == Self.sweepSize { scheduler.resume { self.removeExpired() } }
    }

    /// Regardless of the settings for clients' messages. The store's own limits apply.
    func insert(_ message: Message) -> StorageEffect {
        defer { withExtendedLifetime(message) {} }
        var effect: StorageEffect = []
        let writer = message.header.publisher?.writer
        let outcome = store.store(message, wall: context.wall) { stamp in
            effect = recorder?.save(retained: message, stamp: stamp) ?? []
            guard effect.contains(.refused) else { return true }
            guard let writer, writer.isWill || message.traits.qos == 0 else { return false }
            // Its client cannot be told to send it again. It is retained in memory, and the previous message leaves the disk.
            effect.formUnion(recorder?.deleteRetained(message.view.topic, stamp: nil, existed: true) ?? [])
            return true
        }
        switch outcome {
        case .stored(let stamp):
            context.counters.retained.add(1)
            guard let stamp else { break }
            forwarding?.forward(retained: message.view, stamp)
            if message.traits.qos > 0 {
                effect.formUnion(recorder?.replicate(retained: message.view, topic: message.view.topic, stamp) ?? [])
            }
        case .full:
            count(.capacity)
            // Another shard has taken the room since ``refusal(of:)``, and the client can still be told.
            if message.traits.qos > 0, writer?.isWill == false { effect.insert(.refused) }
        case .tooDeep: count(.depth)
        case .refused, .older: break
        }
        return effect
    }
}
