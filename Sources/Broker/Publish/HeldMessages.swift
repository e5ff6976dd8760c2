import DequeModule

/// The due delayed messages that wait for an obstacle. They stay in the ``DelayedStore``, which bounds them. A message
/// follows the held messages of its publisher and of its topic, and others pass them. Confined to its shard.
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

    /// Messages in the order in which they were due.
    final class Line {
        /// What its first message waits for.
        var obstacle: PublishAdmission.Obstacle
        fileprivate(set) var entries: Deque<Entry> = []

        fileprivate init(_ obstacle: PublishAdmission.Obstacle) { self.obstacle = obstacle }
    }

    fileprivate enum Key: Hashable {
        case publisher(UInt64)
        case topic(UInt64)
    }

    private var lines: [Line] = []
    /// The last held message of each publisher and topic.
    private var last: [Key: (line: Line, id: MessageID)] = [:]

    /// If its publisher and its topic are in different lines, the publisher's order is the one that is kept.
    /// - Returns: false if no held message must precede it.
    mutating func appendIfFollowing(_ entry: Entry) -> Bool {
        guard let line = (last[entry.publisher] ?? last[entry.topic])?.line else { return false }
        append(entry, to: line)
        return true
    }

    /// - Returns: the line, if it is new.
    mutating func append(_ entry: Entry, waitingFor obstacle: PublishAdmission.Obstacle) -> Line? {
        if let line = lines.first(where: { $0.obstacle == obstacle }) {
            append(entry, to: line)
            return nil
        }
        let line = Line(obstacle)
        lines.append(line)
        append(entry, to: line)
        return line
    }

    mutating func removeFirst(of line: Line) {
        let entry = line.entries.removeFirst()
        for key in [entry.publisher, entry.topic] where last[key]?.id == entry.id { last[key] = nil }
        if line.entries.isEmpty { lines.removeAll { $0 === line } }
    }

    private mutating func append(_ entry: Entry, to line: Line) {
        assert(lines.contains { $0 === line }, "A line that takes messages is being released.")
        line.entries.append(entry)
        last[entry.publisher] = (line, entry.id)
        last[entry.topic] = (line, entry.id)
    }
}
