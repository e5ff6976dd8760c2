import DequeModule

/// A member's Raft log in memory: the entries since its newest snapshot, and some before it for followers that are behind.
package struct RaftLog {
    /// Index 0 without a snapshot.
    private(set) var snapshot = SnapshotPosition()
    private(set) var firstIndex: UInt64 = 1
    private var entries: Deque<RaftEntry> = []
    /// Those among the entries, in order.
    private var memberships: [Membership] = []

    package var lastIndex: UInt64 { firstIndex + UInt64(entries.count) - 1 }
    var lastTerm: UInt64 { entries.last?.term ?? snapshot.term }
    /// The newest, which applies whether or not it is committed.
    var membership: Membership { membership(asOf: .max) }

    subscript(index: UInt64) -> RaftEntry { entries[Int(index - firstIndex)] }

    func term(at index: UInt64) -> UInt64? {
        if index >= firstIndex, index <= lastIndex { return self[index].term }
        return index == snapshot.index ? snapshot.term : nil
    }

    func entries(from index: UInt64, count: Int) -> [RaftEntry] {
        Array(entries[Int(index - firstIndex)...].prefix(count))
    }

    func membership(asOf index: UInt64) -> Membership {
        memberships.last { $0.index <= index && $0.index > snapshot.index } ?? snapshot.membership
    }

    /// Replaces the entries from `index` on. An index outside the log begins it anew.
    package mutating func put(_ entry: RaftEntry, at index: UInt64) {
        if index < firstIndex || index > lastIndex + 1 { restart(at: index) }
        if index <= lastIndex {
            entries.removeLast(Int(lastIndex - index) + 1)
            memberships.removeAll { $0.index >= index }
        }
        entries.append(entry)
        if let members = entry.members { memberships.append(Membership(index: index, members: members)) }
    }

    /// Drops all entries.
    package mutating func restart(at index: UInt64) {
        entries = []
        memberships = []
        firstIndex = index
    }

    /// Records a snapshot, and keeps at most `trailing` of the entries that it contains.
    mutating func compact(to position: SnapshotPosition, trailing: UInt64) {
        assert(position.index + 1 >= firstIndex && position.index <= lastIndex, "The log continues the snapshot.")
        snapshot = position
        memberships.removeAll { $0.index <= position.index }
        guard position.index + 1 - firstIndex > trailing else { return }
        entries.removeFirst(Int(position.index + 1 - firstIndex - trailing))
        firstIndex = position.index + 1 - trailing
    }
}
