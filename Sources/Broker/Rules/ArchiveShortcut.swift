import Buffers
import Dispatcher
import RowQueue
import RuleEngine
import Topics

/// Makes an archive's row of a published or dropped message straight from the message. It is the row that the entry's
/// `SELECT *` gives, at a fraction of the cost. Confined to its shard. [ADR-0026]
final class ArchiveShortcut {
    let appender: SinkAppender
    let use: RuleUse
    private let filters: [[UInt8]]

    /// Nil unless the rule is an archive entry that stores all its rows as they are.
    init?(_ rule: InstalledRule, actions: [RuleRunner.Action]) {
        guard rule.isTopicArchive, rule.isArchiveEntry, rule.gate == nil, actions.count == 1,
            case .sink(let appender, let use) = actions[0], appender.takesPackedRows
        else { return nil }
        self.appender = appender
        self.use = use
        filters = rule.filters.map { Array($0.utf8) }
    }

    /// - Returns: nil if the SQL has to decide, or the row needs a `detail`.
    @inline(__always)
    func row(of event: MessageEvent, at milliseconds: Int64) -> PackedRow? {
        let message = event.message
        guard message.properties.isEmpty, !message.traits.hasExpiry, message.payload.count <= PackedRow.maxBytes,
            event.definitions.isUndefined
        else {
            return nil
        }
        var row = PackedRow(timestamp: milliseconds, id: .number(high: message.id.high, low: message.id.low))
        switch event.kind {
        case .messagePublish:
            row.event = Value.string("message.publish").bytes
            row.payload = message.payload
        case .messageDropped:
            // Rows of other drops are rare, and repeat the payload.
            let reason = Value.string("no_subscribers").bytes
            guard compareBytes(Value.atom(event.reason).bytes, reason) == 0, takes(message.topic) else { return nil }
            row.event = Value.string("message.dropped").bytes
            row.reason = reason
        default: return nil
        }
        if let publisher = message.publisher {
            guard publisher.attributesValue.members.isEmpty else { return nil }
            row.clientID = publisher.clientIDValue.bytes
            row.username = publisher.usernameValue.bytes
            row.peerHost = publisher.peerHostValue.bytes
        }
        row.topic = message.topic
        row.qos = Int(message.traits.qos)
        row.isRetained = message.traits.isRetained
        return row
    }

    private func takes(_ topic: Bytes) -> Bool {
        filters.contains { $0.withUnsafeBytes { TopicSyntax.matches(filter: $0, topic: topic) } }
    }
}
