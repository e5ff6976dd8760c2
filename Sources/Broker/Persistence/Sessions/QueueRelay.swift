import Buffers
import Replication
import Sessions
import Topics

/// Takes a persistent session's queued QoS 0 messages along when its client returns through another node. They are only
/// in the holder's memory, and travel through the leader ahead of the grant. Confined to its shard.
final class QueueRelay {
    private static let batchBytes = 256 << 10
    /// The leader passes on no more, and a handover has one second. The older messages of a longer queue are dropped.
    private static let maxBytes = 64 << 20
    /// Milliseconds for which received messages wait for their session.
    private static let timeout: Int64 = 10_000
    private static let dropReason = DropReason.sessionReplaced

    private let logs: ShardLogs
    private let context: ShardContext
    private var received: [ByteString: (messages: [QueuedMessage], at: Int64)] = [:]

    init(_ logs: ShardLogs) {
        self.logs = logs
        context = logs.context
    }

    func removeAll() { received = [:] }

    /// Messages of shared groups stay in the queue, and go to other members.
    func send(queueOf session: Session, to holder: Holder) {
        var start: UInt64 = 0
        var messages = session.queue.take(.max, from: &start) { $0.qos == 0 && $0.identifiers.sharedGroup == 0 }[...]
        guard !messages.isEmpty else { return }
        var bytes = messages.reduce(0) { $0 + $1.message.byteCount }
        while bytes > Self.maxBytes, let oldest = messages.popFirst() { bytes -= oldest.message.byteCount }
        if messages.startIndex > 0 { context.counters.countDropped(Self.dropReason, messages.startIndex) }
        let (events, body) = (OutputBuffer(), OutputBuffer())
        var count = 0
        for (index, queued) in messages.enumerated() {
            let note = FedMessage.encode(queued, to: body)
            ShardEvent.body(body.bytes).append(to: events)
            withBytes(session.clientID) { ShardEvent.relayed(client: $0, note).append(to: events) }
            body.removeAll()
            count += 1
            guard events.count >= Self.batchBytes || index == messages.count - 1 else { continue }
            let relay = Relay(
                events.bytes, count: count, to: holder, from: context.index, dropReason: UInt8(Self.dropReason.rawValue)
            )
            if !logs.writer.client.send(relay) { context.counters.countDropped(Self.dropReason, count) }
            events.removeAll()
            count = 0
        }
    }

    func receive(_ message: QueuedMessage, for clientID: String) {
        message.message.countAsWaiting()
        received[ByteString(clientID), default: ([], context.now)].messages.append(message)
    }

    /// Removes the messages of a session that has been granted to this shard.
    func take(queueOf session: Session) -> [QueuedMessage] {
        received.isEmpty ? [] : received.removeValue(forKey: ByteString(session.clientID))?.messages ?? []
    }

    func timerTick() {
        for (clientID, entry) in received where context.now - entry.at >= Self.timeout {
            context.counters.countDropped(Self.dropReason, entry.messages.count)
            received[clientID] = nil
        }
    }
}
