/// Where a queue's message lies.
struct QueueEntry: BitwiseCopyable, Equatable {
    /// ``LogLocation``, with bit 63 set when the message may be shared with other queues.
    var place: UInt64
    /// Bytes to be read there.
    var length: UInt32
    var note: UInt32

    static let zero = QueueEntry(place: 0, length: 0, note: 0)
    static let sharedBit: UInt64 = 1 << 63
    /// What one queue's share in a shared message takes in its record.
    static let targetBytes = 20

    var isShared: Bool { place & Self.sharedBit != 0 }
    var location: LogLocation { LogLocation(rawValue: place & ~Self.sharedBit) }
}

/// The messages of one queue by position, in ``IndexPage``s that are freed when they are empty. Positions need not be
/// dense, and come mostly at the end. A copy shares the pages' bytes, and may be read without the store's lock.
struct QueueEntries {
    /// In ascending order. Those before `head` are empty, and the one at `head` is not.
    private var pages: ContiguousArray<IndexPage> = []
    private var head = 0
    /// Empty pages after `head`.
    private var hollow = 0
    private(set) var count = 0
    /// Bytes of the records, each queue's part of them.
    private(set) var bytes = 0

    var heapBytes: Int { pages.reduce(pages.count * MemoryLayout<IndexPage>.stride) { $0 + $1.heapBytes } }

    /// The index of the first page that does not end before `position`.
    private func lowerBound(_ position: UInt64) -> Int {
        let number = position / IndexPage.slots
        var low = head
        var high = pages.count
        guard low < high else { return low }
        // The first and the last page are what is nearly always asked for.
        if pages[high - 1].number < number { return high }
        if pages[low].number >= number { return low }
        if pages[high - 1].number == number { return high - 1 }
        while low < high {
            let middle = (low + high) / 2
            if pages[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// - Returns: what stood there.
    @discardableResult
    mutating func set(_ position: UInt64, _ entry: QueueEntry) -> QueueEntry? {
        let index = lowerBound(position)
        if index == pages.count || pages[index].start > position {
            if index > head { pages[index - 1].shrink() }
            pages.insert(IndexPage(number: position / IndexPage.slots), at: index)
        } else if pages[index].isEmpty {
            hollow -= 1
        }
        let old = pages[index].set(position % IndexPage.slots, entry)
        if index < pages.count - 1 { pages[index].shrink() }
        bytes += Int(entry.length) - Int(old?.length ?? 0)
        if old == nil { count += 1 }
        return old
    }

    func get(_ position: UInt64) -> QueueEntry? {
        let index = lowerBound(position)
        guard index < pages.count, pages[index].start <= position else { return nil }
        return pages[index].get(position % IndexPage.slots)
    }

    /// Takes out whatever lives in `positions`.
    mutating func clear(_ positions: Range<UInt64>, _ body: (QueueEntry) -> Void) {
        var index = lowerBound(positions.lowerBound)
        var (emptied, removed, removedBytes) = (0, 0, 0)
        while index < pages.count, pages[index].start < positions.upperBound {
            defer { index += 1 }
            let mask =
                pages[index].mask(fromPosition: positions.lowerBound)
                & ~pages[index].mask(fromPosition: positions.upperBound)
            guard pages[index].live & mask != 0 else { continue }
            pages[index].clear(mask) { entry in
                removed += 1
                removedBytes += Int(entry.length)
                body(entry)
            }
            if pages[index].isEmpty { emptied += 1 } else if index < pages.count - 1 { pages[index].shrink() }
        }
        count -= removed
        bytes -= removedBytes
        if emptied > 0 { removeEmpty(emptied) }
    }

    /// - Parameter emptied: pages that have become empty.
    private mutating func removeEmpty(_ emptied: Int) {
        hollow += emptied
        while head < pages.count, pages[head].isEmpty {
            head += 1
            hollow -= 1
        }
        assert(hollow >= 0 && (head == pages.count) == (count == 0), "The counts agree with the pages.")
        // A scan of all pages is amortised over as many that have become empty.
        guard head + hollow > pages.count / 2 else { return }
        // A new array frees the room of a drained backlog.
        if count == 0 || pages.count > 1024 {
            pages = pages.filter { !$0.isEmpty }
        } else {
            pages.removeAll { $0.isEmpty }
        }
        (head, hollow) = (0, 0)
    }

    /// Those from `position` on, in order, until `body` returns false.
    func forEach(from position: UInt64 = 0, _ body: (UInt64, QueueEntry) -> Bool) {
        for index in lowerBound(position)..<pages.count {
            let page = pages[index]
            guard page.forEach(in: page.mask(fromPosition: position), { body(page.start + $0, $1) }) else { return }
        }
    }

    var first: UInt64? { count > 0 ? pages[head].start + UInt64(pages[head].live.trailingZeroBitCount) : nil }

    /// The first of `positions` that has no message.
    func firstVacant(in positions: Range<UInt64>) -> UInt64? {
        var position = positions.lowerBound
        for index in lowerBound(position)..<pages.count {
            guard position < positions.upperBound, pages[index].start <= position else { break }
            let vacant = ~pages[index].live & pages[index].mask(fromPosition: position)
            // No overflow: the highest position is never used.
            position = pages[index].start + UInt64(vacant.trailingZeroBitCount)
            if vacant != 0 { break }
        }
        return position < positions.upperBound ? position : nil
    }

    /// The first position from `position` on that has a message.
    func first(from position: UInt64) -> UInt64? {
        for index in lowerBound(position)..<pages.count {
            let live = pages[index].live & pages[index].mask(fromPosition: position)
            if live != 0 { return pages[index].start + UInt64(live.trailingZeroBitCount) }
        }
        return nil
    }
}
