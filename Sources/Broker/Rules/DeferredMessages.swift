/// Messages that rules and client events produce. They are published after the current message, or at the end of the
/// tick. Confined to its shard.
final class DeferredMessages {
    /// The limit of messages that rules derive from other rules' messages, beyond one for each first-hop message. A rule's
    /// hop limit bounds the depth of a chain, and this bounds its width.
    private static let maxChained = 10_000

    private var messages: [(message: Message, republish: PendingRepublish?)] = []
    private(set) var chainedCount = 0

    @inline(__always)
    var isEmpty: Bool { messages.isEmpty }

    var count: Int { messages.count }

    var hasRoomForChained: Bool { chainedCount < Self.maxChained + messages.count - chainedCount }

    /// - Parameter isChained: a rule derived it from a rule's message.
    func append(_ message: Message, from republish: PendingRepublish? = nil, isChained: Bool = false) {
        messages.append((message, republish))
        if isChained { chainedCount += 1 }
    }

    /// The topic and the payload's size of each message that waits.
    var outlines: [(topic: String, bytes: Int)] {
        messages.map { message, _ in
            withExtendedLifetime(message) {
                (String(decoding: message.view.topic, as: UTF8.self), message.view.payload.count)
            }
        }
    }

    /// Passes every message to `body` in order, including those that `body` appends.
    @inline(__always)
    func drain(_ body: (_ position: Int, Message, PendingRepublish?) -> Void) {
        var position = 0
        while position < messages.count {
            let (message, republish) = messages[position]
            body(position, message, republish)
            position += 1
        }
        messages.removeAll(keepingCapacity: true)
        chainedCount = 0
    }
}
