/// The number of queues that still need each shared message of one segment, in 8 bytes a message. Under the store's lock.
struct SharedMessages {
    /// The messages are in the order of their offsets and commits. A count of 0 stays until all are 0.
    private var sorted: ContiguousArray<(offset: UInt32, count: UInt32)> = []
    /// The counts of those that came out of order, as they do when a store is opened.
    private var unsorted: [UInt32: UInt32] = [:]
    private var total = 0
    /// The index of the last message that was found. Mostly the same or the next one is asked for.
    private var last = 0

    /// - Parameter change: 1 or -1.
    /// - Returns: the message's new count.
    mutating func add(_ change: Int, at location: LogLocation) -> Int {
        let offset = UInt32(location.offset)
        if sorted.last.map({ $0.offset < offset }) ?? true { sorted.append((offset, 0)) }
        let index = self.index(of: offset)
        last = index ?? last
        let count = Int(index.map { sorted[$0].count } ?? unsorted[offset] ?? 0) + change
        assert(count >= 0, "A message is released no more often than it is queued.")
        if let index {
            sorted[index].count = UInt32(clamping: count)
        } else {
            unsorted[offset] = UInt32(clamping: count)
        }
        total += change
        if total == 0, sorted.count > 1024 || !unsorted.isEmpty { self = SharedMessages() }
        return count
    }

    private func index(of offset: UInt32) -> Int? {
        var (low, high) = (0, sorted.count - 1)
        if sorted[last].offset == offset { return last }
        if last < high, sorted[last + 1].offset == offset { return last + 1 }
        while low < high {
            let middle = (low + high) / 2
            if sorted[middle].offset < offset { low = middle + 1 } else { high = middle }
        }
        return sorted[low].offset == offset ? low : nil
    }
}
