/// The room that a store's queues take on disk and in its index.
package struct StoreUsage: Sendable, Equatable {
    /// The queues' records take these bytes. A message that several queues share counts once.
    package var queueBytes = 0
    /// Records that nothing needs take these bytes in full segments, until compaction frees them.
    package var deadBytes = 0
    /// The messages of all queues. A shared message counts for each.
    package var entries = 0
    /// The queues that have messages.
    package var filledQueues = 0

    package init() {}

    package static func + (a: StoreUsage, b: StoreUsage) -> StoreUsage {
        var sum = a
        for part in [\Self.queueBytes, \.deadBytes, \.entries, \.filledQueues] {
            sum[keyPath: part] += b[keyPath: part]
        }
        return sum
    }
}

extension DurableStore {
    /// The usage comes from the index, so it needs no disk access.
    package var usage: StoreUsage {
        lock.withLock {
            var usage = StoreUsage()
            usage.queueBytes = index.segments.reduce(-index.tableBytes) { $0 + ($1?.live ?? 0) }
            usage.deadBytes = index.deadBytes
            (usage.entries, usage.filledQueues) = (index.entryCount, index.filledQueues)
            return usage
        }
    }

    /// This many bytes fit before the disk counts as full. It is nil if the disk is full, or cannot be measured.
    package var freeBytes: Int? {
        let free = files.freeBytes(options.log.directory) - options.log.reserveBytes / 2
        return free > 0 && !log.admission.contains(.diskFull) ? free : nil
    }
}
