import Storage

/// How much of a node's disk and memory the queues may take together. Pure. [ADR-0079]
package struct BudgetLimits: Sendable {
    /// A row or message of a long queue takes at most this many bytes of memory, on average.
    private static let memoryPerEntry = 24
    /// One more subscriber of a message takes this many bytes in its record and in two snapshots.
    private static let diskPerEntry = 68

    private let diskBytes: Int?
    private let memoryBytes: Int

    /// - Parameter diskBytes: nil for four fifths of the space that the disk has for queues.
    package init(diskBytes: Int? = nil, memoryBytes: Int = 1 << 60) {
        (self.diskBytes, self.memoryBytes) = (diskBytes, memoryBytes)
    }

    /// Returns the free room. A little is always free, so that a short queue can grow until the disk is really full.
    /// - Parameters:
    ///   - used: by the node's stores together.
    ///   - freeBytes: of their disk.
    ///   - backlogs: the number of actions and rules that have entries, which share that little.
    func room(used: StoreUsage, freeBytes: Int, backlogs: Int) -> Room {
        let parts = max(1, backlogs)
        // The last fifth is for snapshots, compaction and the Raft logs.
        let available = (freeBytes + used.queueBytes + used.deadBytes) / 5 * 4
        var bytes = min(max(available - used.queueBytes, freeBytes / 16 / parts), freeBytes / 5 * 4)
        if let diskBytes { bytes = min(bytes, max(diskBytes - used.queueBytes, diskBytes / 64 / parts)) }
        let entries = memoryBytes / Self.memoryPerEntry
        return Room(bytes: bytes, entries: max(entries - used.entries, entries / 64 / parts))
    }

    /// Returns the room for one session's queue. However many sessions have a backlog, they leave a fifth of their
    /// budget to the actions.
    /// - Parameters:
    ///   - used: by all sessions together.
    ///   - queues: the number of sessions that have messages.
    static func sessionRoom(in free: Room, used: Room, queues: Int) -> Room {
        guard free != .unlimited else { return free }
        func room(_ free: Int, _ used: Int) -> Int { max(free - used / 4, free / max(2, queues)) }
        let bytes = room(free.bytes, used.bytes)
        return Room(bytes: bytes, entries: min(room(free.entries, used.entries), bytes / diskPerEntry))
    }
}
