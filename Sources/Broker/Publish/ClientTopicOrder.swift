import Access
import Buffers
import MQTTCodec

/// Keeps the messages on `$SYS/brokers/<node>/clients/<clientid>/…` in the order of the client's connections. [ADR-0067]
///
/// One shard publishes all messages about a client, since its connections may be on any. Other nodes' messages come over
/// different links, so they name the session's epoch, and one that arrives after a higher epoch is dropped.
///
/// `@unchecked Sendable`: confined to its shard. Other shards only name it in tasks that run on this one.
final class ClientTopicOrder: @unchecked Sendable {
    /// The User Property that has the epoch.
    private static let epochName = "sluice-epoch"
    /// The User Property that has a client id which cannot be a level of a topic. Its level is empty, because any other
    /// text is the id of another client, whom an access rule may allow to read that topic.
    private static let clientName = "sluice-clientid"
    /// The clients of one generation of ``epochs``.
    private static let maxClients = 100_000

    /// Those of all shards, by index. Set before the shards run, and emptied when they have ended.
    var peers: [ClientTopicOrder] = []

    private let context: ShardContext
    private let routes: RouteResolver
    private let pipeline: PublishPipeline
    private let scheduler: TaskScheduler
    /// The highest epoch, by the hash of the client id. A generation outlasts any delay on a link that stays up.
    private var epochs: (current: [UInt64: UInt64], previous: [UInt64: UInt64]) = ([:], [:])
    /// Monotonic milliseconds.
    private var generationEnd: Int64 = 0

    init(routes: RouteResolver, pipeline: PublishPipeline, scheduler: TaskScheduler, context: ShardContext) {
        self.routes = routes
        self.pipeline = pipeline
        self.scheduler = scheduler
        self.context = context
    }

    /// - Parameter epoch: nil for a message that is never dropped.
    func publish(_ event: String, of clientID: String, payload: Bytes, epoch: UInt64?) {
        var properties = Properties()
        if let epoch { properties.userProperties = [.init(name: Self.epochName, value: String(epoch))] }
        let level = TopicPlaceholders.isLiteral(clientID) ? clientID : ""
        if level.isEmpty { properties.userProperties.append(.init(name: Self.clientName, value: clientID)) }
        let encoded = OutputBuffer()
        properties.appendForwarded(to: encoded)
        let topic = "$SYS/brokers/\(context.nodeName)/clients/\(level)/\(event)"
        guard topic.utf8.count <= 65_535 else {
            return context.lines.warning(
                "A client id is too long for a $SYS topic.", metadata: ["client.id": "\(clientID.bounded)"])
        }
        let message = context.makeMessage(topic: topic, payload: payload, properties: encoded.bytes)
        send(message, about: withBytes(clientID) { topicHash($0) }, isOwn: true)
    }

    /// Takes another node's message if it is about a client.
    @inline(__always)
    func takes(_ message: MessageView) -> Bool { message.topic.first == UInt8(ascii: "$") && takesSystem(message) }

    @inline(never)
    private func takesSystem(_ message: MessageView) -> Bool {
        guard message.traits.qos == 0, message.topic.starts(with: "$SYS/brokers/".utf8) else { return false }
        let levels = message.topic.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard levels.count == 6, levels[3].elementsEqual("clients".utf8) else { return false }
        let clientID = Self.property(Self.clientName, of: message) ?? Bytes(rebasing: levels[4])
        send(Message.make(copying: message), about: topicHash(clientID), isOwn: false)
        return true
    }

    /// Not at the end of the tick, since the client's next connection may begin on another shard before that.
    private func send(_ message: Message, about client: UInt64, isOwn: Bool) {
        let peer = peers[Int(client % UInt64(peers.count))]
        nonisolated(unsafe) let message = message  // never changes
        peer.scheduler.execute { [unowned peer] in peer.deliver(message, about: client, isOwn: isOwn) }
    }

    private func deliver(_ message: Message, about client: UInt64, isOwn: Bool) {
        defer { withExtendedLifetime(message) {} }
        let view = message.view
        let epoch = Self.property(Self.epochName, of: view).flatMap { UInt64(String(decoding: $0, as: UTF8.self)) }
        if let epoch, !advance(client, to: epoch) { return }
        if isOwn {
            pipeline.publish(message)
        } else {
            routes.route(for: view.topic)._withUnsafeGuaranteedRef { pipeline.receiveFromNode(view, route: $0) }
        }
    }

    /// A User Property has its identifier (1), and its name and value after their lengths (2).
    private static func property(_ name: String, of message: MessageView) -> Bytes? {
        var value: Bytes?
        PublishView.forEach(message.properties) { identifier, bytes in
            guard identifier == PropertyIdentifier.userProperty.rawValue else { return }
            let nameEnd = 3 + Int(bytes[1]) << 8 + Int(bytes[2])
            if bytes[3..<nameEnd].elementsEqual(name.utf8) { value = Bytes(rebasing: bytes[(nameEnd + 2)...]) }
        }
        return value
    }

    /// - Returns: false if the client has had a higher epoch.
    private func advance(_ client: UInt64, to epoch: UInt64) -> Bool {
        if context.now >= generationEnd || epochs.current.count >= Self.maxClients {
            let length = 2 * context.timeouts.sessionLog
            // Epochs begin again in another cluster, so none is remembered for long.
            epochs = ([:], context.now < generationEnd + length ? epochs.current : [:])
            generationEnd = context.now + length
        }
        guard epoch >= epochs.current[client] ?? epochs.previous[client] ?? 0 else { return false }
        epochs.current[client] = epoch
        return true
    }
}
