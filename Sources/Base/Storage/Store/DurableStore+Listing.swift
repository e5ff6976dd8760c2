/// What the index knows of a message.
package struct ListedMessage: Sendable {
    package let position: UInt64
    package let note: UInt32
    /// Of its record on disk.
    package let bytes: Int
    /// Rises with the time at which it was stored, or moved by compaction, over all queues.
    package let order: UInt64
    /// If false, ``order`` is that of its first storing.
    package let mayBeMoved: Bool
}

extension DurableStore {
    /// By id, the position after each queue's last committed message, all at one moment.
    package func ends(of queues: [UInt64]) -> [UInt64: UInt64] {
        lock.withLock { Dictionary(queues.map { ($0, index.queues[$0]?.committed ?? 0) }) { first, _ in first } }
    }

    /// Up to `limit` messages from `position` on, without disk access.
    package func list(_ queue: StoredQueue, from position: UInt64, limit: Int) -> [ListedMessage] {
        var messages: [ListedMessage] = []
        lock.withLock {
            queue.entries.forEach(from: position) { position, entry in
                messages.append(
                    ListedMessage(
                        position: position, note: entry.note, bytes: Int(entry.length), order: entry.location.rawValue,
                        mayBeMoved: position < queue.movedEnd))
                return messages.count < limit
            }
        }
        return messages
    }
}
