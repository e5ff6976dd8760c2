import DequeModule

/// The order of the due delayed messages that have to wait. They stay in the ``DelayedStore``, which bounds them. A message
/// follows the held messages of its publisher and of its topic, and no others. Confined to its shard.
struct HeldMessages {
    struct Entry {
        let id: MessageID
        fileprivate let publisher: Key
        fileprivate let topic: Key

        init(_ message: Message) {
            let view = message.view
            id = view.id
            publisher = .publisher(topicHash(view.publisherName))
            topic = .topic(topicHash(view.topic))
        }
    }

    fileprivate enum Key: Hashable {
        case publisher(UInt64)
        case topic(UInt64)
    }

    /// Each message is in two queues. None is empty.
    private var queues: [Key: Deque<Entry>] = [:]

    /// Whether a held message must precede this new one.
    func precedes(_ entry: Entry) -> Bool { queues[entry.publisher] != nil || queues[entry.topic] != nil }

    mutating func append(_ entry: Entry) {
        for key in [entry.publisher, entry.topic] { queues[key, default: []].append(entry) }
    }

    /// - Returns: the messages that followed only this one.
    mutating func remove(_ entry: Entry) -> [Entry] {
        assert(isFirst(entry), "A message leaves after those that it follows.")
        let keys = [entry.publisher, entry.topic]
        for key in keys {
            queues[key]?.removeFirst()
            if queues[key]?.isEmpty == true { queues[key] = nil }
        }
        let next = keys.compactMap { queues[$0]?.first }.filter(isFirst)
        return next.count == 2 && next[0].id == next[1].id ? [next[0]] : next
    }

    private func isFirst(_ entry: Entry) -> Bool {
        queues[entry.publisher]?.first?.id == entry.id && queues[entry.topic]?.first?.id == entry.id
    }
}
