import Buffers
import Topics

/// The large messages that a shard has been fed and still uses. The leader reads a queued message once for each session,
/// and sessions that return at about the same time share one copy through this table. Confined to its shard.
final class LargeMessages {
    private static let minPayload = 16 << 10

    private struct Entry {
        weak var message: Message?
    }

    private var entries: [MessageID: Entry] = [:]

    @inline(__always)
    func message(like view: MessageView, needsPublisher: Bool, make: () -> Message) -> Message {
        guard view.payload.count >= Self.minPayload else { return make() }
        if let known = entries[view.id]?.message, !needsPublisher || known.header.publisher != nil,
            withExtendedLifetime(known, { Self.isEqual(known.view, view) })
        {
            return known
        }
        let message = make()
        entries[view.id] = Entry(message: message)
        return message
    }

    func sweep() { if !entries.isEmpty { entries = entries.filter { $0.value.message != nil } } }

    /// A retained copy has its message's id, and may have another expiry.
    private static func isEqual(_ one: MessageView, _ other: MessageView) -> Bool {
        one.traits.expiresAt == other.traits.expiresAt && compareBytes(one.topic, other.topic) == 0
            && compareBytes(one.properties, other.properties) == 0 && compareBytes(one.payload, other.payload) == 0
    }
}
