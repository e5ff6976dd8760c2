/// What a store's queues take on disk and in its index.
package struct StoreUsage: Sendable, Equatable {
    /// Of the queues' records. A message that several queues share counts once.
    package var queueBytes = 0
    /// Of the records that nothing needs, in full segments. Compaction frees them.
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
    /// Reads nothing from disk.
    package var usage: StoreUsage {
        lock.withLock {
            var usage = StoreUsage()
            usage.queueBytes = index.segments.reduce(-index.tableBytes) { $0 + ($1?.live ?? 0) }
            usage.deadBytes = index.deadBytes
            (usage.entries, usage.filledQueues) = (index.entryCount, index.filledQueues)
            return usage
        }
    }

    /// What may still be written before the disk counts as full; nil if it does, or cannot be measured.
    package var freeBytes: Int? {
        let free = files.freeBytes(options.log.directory) - options.log.reserveBytes / 2
        return free > 0 && !log.admission.contains(.diskFull) ? free : nil
    }
}
