import Buffers
import Sessions

/// The body of a queued message as the leader sends it, decoded once for all sessions of a shard.
struct FedMessage {
    let message: Message
    let target: QueueTarget?

    /// - Returns: nil if the bytes are no message.
    init?(_ body: Bytes, _ note: QueueNote, withPublisher: Bool, sharing large: LargeMessages) {
        var input = StoredReader(body)
        target = note.isExtended ? QueueTarget(&input) : nil
        guard !input.hasFailed, let decoded = StoredMessageCodec.decode(input.rest) else { return nil }
        let needsPublisher = withPublisher || target != nil
        message = large.message(like: decoded.view, needsPublisher: needsPublisher) {
            needsPublisher ? decoded.makeMessage() : Message.make(copying: decoded.view)
        }
        message.countAsWaiting()
    }

    /// Appends a message as the leader would feed it.
    static func encode(_ queued: QueuedMessage, to body: OutputBuffer) -> QueueNote {
        let target = QueueTarget(identifiers: [queued.identifiers.first] + (queued.identifiers.others ?? []))
        if !target.fitsNote { target.append(to: body) }
        withExtendedLifetime(queued.message) { StoredMessageCodec.append(queued.message.view, to: body) }
        return QueueNote(qos: queued.qos, isRetained: queued.isRetained, target: target, size: body.count)
    }

    func queued(_ note: QueueNote) -> QueuedMessage {
        var identifiers = SubscriptionIdentifiers(first: note.identifier)
        if let target { for identifier in target.identifiers { identifiers.add(identifier) } }
        return QueuedMessage(message: message, qos: note.qos, isRetained: note.isRetained, identifiers: identifiers)
    }
}

extension Publish {
    /// - Parameter body: as ``StoredMessageCodec`` encodes the message.
    /// - Parameter hasClient: a client published it, so No Local applies.
    init(_ body: Bytes, of message: MessageView, clientCount: Int, hasClient: Bool, settings: MQTTZone) {
        let topicEnd = body.count - message.payload.count - message.properties.count
        let client = StoredMessageCodec.headerBytes..<StoredMessageCodec.headerBytes + (hasClient ? clientCount : 0)
        self.init(body: body, topic: topicEnd - message.topic.count..<topicEnd, client: client, qos: message.traits.qos)
        (isRetained, upgradesQoS) = (message.traits.isRetained, settings.upgradesQoS)
        maxMessages = UInt32(clamping: settings.queueLimits.messages)
        maxBytes = settings.queueLimits.bytes == .max ? .max : UInt64(clamping: settings.queueLimits.bytes)
    }
}
