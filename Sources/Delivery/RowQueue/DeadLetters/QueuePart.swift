/// The rows and dead letters that one log holds for an action or a rule.
package struct QueuePart: Sendable {
    /// An action's id, or ``DeadLetter/sink(ofRule:)``.
    package let sink: String
    package let isShared: Bool
    package internal(set) var rows = 0
    package internal(set) var deadLetters = 0
    package internal(set) var bytes = 0
    /// The time of the oldest row, or without rows of the oldest dead letter, in milliseconds since 1970.
    /// It is nil if that cannot be read.
    package internal(set) var oldest: Int64?

    package var size: Room { Room(bytes: bytes, entries: rows + deadLetters) }

    mutating func add(_ other: QueuePart) {
        let times = [self, other].filter { $0.rows > 0 || rows + other.rows == 0 }.compactMap(\.oldest)
        oldest = times.min()
        rows += other.rows
        deadLetters += other.deadLetters
        bytes += other.bytes
    }
}

extension DeadLetterSource {
    /// The stored rows of each action. Those of a removed action are dead letters.
    var rowParts: [QueuePart] {
        contents.catalog.entries.compactMap { entry in
            guard let streams = contents.streams[entry.key], case let size = streams.size(in: log), size.rows > 0 else {
                return nil
            }
            let isRemoved = entry.removedAt != nil
            return QueuePart(
                sink: contents.catalog.shownID(of: entry), isShared: log.isShared, rows: isRemoved ? 0 : size.rows,
                deadLetters: isRemoved ? size.rows : 0, bytes: size.bytes, oldest: streams.compactMap(firstTime).min())
        }
    }

    /// A failed read leaves the time unknown. The action's worker reports it.
    private func firstTime(in stream: RowStream) -> Int64? {
        let first = log.store.withStore { store in store.queue(stream.id).flatMap { store.firstPosition(of: $0) } }
        guard let first = first ?? nil else { return nil }
        var time: Int64?
        _ = reader.read(first..<first + 1, of: stream.id) { time = RowFrame(checking: $0.body)?.eventMilliseconds }
        return time
    }

    /// Returns the time of the first dead letter at or after a position, which its note has in seconds.
    func timeOfLetter(in id: UInt64, from position: UInt64 = 0) -> Int64? {
        let first = log.store.withStore { store in
            store.queue(id).flatMap { store.list($0, from: position, limit: 1).first }
        }
        return (first ?? nil).map { 1000 * Int64($0.note) }
    }
}
