import DequeModule
import RowQueue

/// The messages of one session, in order, 8 bytes each. The store has the same positions, but knows of a change only
/// after its commit, and its sizes change with compaction.
package struct SessionQueue {
    private var entries: Deque<QueueEntry> = []
    package private(set) var bytes = 0
    /// The most entries since the deque was last shrunk.
    private var peak = 0

    package var count: Int { entries.count }
    package var isEmpty: Bool { entries.isEmpty }
    package subscript(index: Int) -> QueueEntry { entries[index] }

    /// How many messages have a lower position.
    package func count(below position: UInt64) -> Int {
        guard let first = entries.first, first.position < position else { return 0 }
        var (low, high) = (1, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].position < position { low = middle + 1 } else { high = middle }
        }
        return low
    }

    package func bytes(ofFirst count: Int) -> Int { entries.prefix(count).reduce(0) { $0 + $1.note.size } }

    @inline(__always)
    func exceeds(_ limit: Room) -> Bool { count > limit.entries || bytes > limit.bytes }

    mutating func insert(_ entry: QueueEntry) {
        bytes += entry.note.size
        if let last = entries.last, last.position > entry.position {
            entries.insert(entry, at: count(below: entry.position))
        } else {
            entries.append(entry)
        }
    }

    /// - Returns: whether there was a message at any of the positions.
    mutating func remove(_ positions: Range<UInt64>) -> Bool {
        let indices = count(below: positions.lowerBound)..<count(below: positions.upperBound)
        guard !indices.isEmpty else { return false }
        for index in indices { bytes -= entries[index].note.size }
        peak = max(peak, entries.count)
        entries.removeSubrange(indices)
        assert(entries.isEmpty ? bytes == 0 : bytes >= 0, "A queue's size is that of its messages.")
        // A deque never shrinks by itself, and a queue with traffic may never be empty.
        if peak > 256, entries.count < peak / 8 { (entries, peak) = (Deque(entries[...]), 0) }
        return true
    }
}
