import Storage

/// Lists the rows of a queue's streams in order, without reading them: by rank, and within a rank in the order of their
/// writing. Confined to one thread.
///
/// Nodes install an edit at different times, so a client may move to one that still writes to a lower rank. A row of the
/// cluster's streams therefore follows the rows of higher ranks that are known to have been written before it.
struct StreamScanner {
    private struct Cursor {
        let stream: RowStream
        var next: UInt64 = 0
        /// Where the order of writing falls, because compaction has moved the rows before. Last first; nil until it is needed.
        var descents: [(position: UInt64, order: UInt64)]?

        /// A moved row is at least as old as the rows after it.
        mutating func order(of entry: ListedMessage) -> UInt64 {
            while let descent = descents?.last, descent.position <= entry.position { descents?.removeLast() }
            return min(entry.order, descents?.last?.order ?? .max)
        }
    }

    private static let pageSize = 4096

    private let clusterID: UInt64?
    private var cursors: [Cursor] = []

    /// - Parameter clusterID: for the shared log. Its streams of other scopes may have been imported one after the other.
    init(clusterID: UInt64? = nil) { self.clusterID = clusterID }

    /// Ignores those that it has.
    mutating func add(_ streams: [RowStream]) {
        let known = Set(cursors.map(\.stream.id))
        let added = streams.filter { !known.contains($0.id) }
        guard !added.isEmpty else { return }
        cursors = (cursors + added.map { Cursor(stream: $0) }).sorted {
            ($0.stream.name.rank, $0.stream.id) < ($1.stream.name.rank, $1.stream.id)
        }
    }

    var streams: [RowStream] { cursors.map(\.stream) }

    func unscannedPositions(in store: DurableStore) -> Int {
        let ends = store.ends(of: cursors.map(\.stream.id))
        return cursors.reduce(0) { $0 + max(0, Int(ends[$1.stream.id] ?? 0) - Int($1.next)) }
    }

    mutating func skip(to position: UInt64) { for index in cursors.indices { cursors[index].next = position } }

    /// Calls `body` with the next rows, up to a page of each stream, until it refuses one.
    /// - Parameter ends: by stream id. All must be of one moment, so that no row is seen without those before it.
    /// - Returns: whether there are more.
    mutating func scan(_ store: DurableStore, to ends: [UInt64: UInt64], _ body: (RowStream, ListedMessage) -> Bool)
        -> Bool
    {
        let open = cursors.indices.filter { cursors[$0].next < ends[cursors[$0].stream.id] ?? 0 }
        var rest = open[...]
        while let first = rest.first {
            let name = cursors[first].stream.name
            let group = name.scope == clusterID ? rest : rest.prefix { cursors[$0].stream.name.rank == name.rank }
            rest = rest.dropFirst(group.count)
            if merge(Array(group), store, ends, body) { return true }
        }
        return false
    }

    private mutating func merge(
        _ group: [Int], _ store: DurableStore, _ ends: [UInt64: UInt64], _ body: (RowStream, ListedMessage) -> Bool
    ) -> Bool {
        var pages = group.map { page(of: $0, store, ends, isMerged: group.count > 1) }
        while true {
            var earliest: (slot: Int, order: UInt64)?
            var maxRank = UInt64.max
            for slot in group.indices {
                guard let entry = pages[slot].first else { continue }
                let rank = cursors[group[slot]].stream.name.rank
                guard rank <= maxRank else { break }
                // It may be older than any row of a higher rank.
                if entry.mayBeMoved || cursors[group[slot]].stream.name.scope != clusterID { maxRank = rank }
                let order = cursors[group[slot]].order(of: entry)
                if order < earliest?.order ?? .max { earliest = (slot, order) }
            }
            guard let slot = earliest?.slot, let entry = pages[slot].popFirst() else { break }
            guard body(cursors[group[slot]].stream, entry) else { return true }
            cursors[group[slot]].next = entry.position + 1
            if pages[slot].isEmpty, pages[slot].endIndex == Self.pageSize { return true }
        }
        for index in group { cursors[index].next = ends[cursors[index].stream.id] ?? 0 }
        return false
    }

    private mutating func page(of index: Int, _ store: DurableStore, _ ends: [UInt64: UInt64], isMerged: Bool)
        -> ArraySlice<ListedMessage>
    {
        let cursor = cursors[index]
        guard let queue = store.queue(cursor.stream.id), let end = ends[queue.id] else { return [] }
        if isMerged, cursor.descents == nil {
            cursors[index].descents = Self.descents(of: queue, from: cursor.next, store)
        }
        let limit = Int(min(end - cursor.next, UInt64(Self.pageSize)))
        return store.list(queue, from: cursor.next, limit: limit).prefix { $0.position < end }
    }

    private static func descents(of queue: StoredQueue, from start: UInt64, _ store: DurableStore) -> [(
        position: UInt64, order: UInt64
    )] {
        var found: [(position: UInt64, order: UInt64)] = []
        var previous: UInt64 = 0
        var next = start
        // A page at a time, since shards wait for the store meanwhile.
        while case let page = store.list(queue, from: next, limit: pageSize), let last = page.last {
            for entry in page {
                if entry.order < previous {
                    while found.last?.order ?? 0 > entry.order { found.removeLast() }
                    found.append((entry.position, entry.order))
                }
                previous = entry.order
            }
            next = last.position + 1
        }
        return found.reversed()
    }
}

extension [(stream: RowStream, positions: Range<UInt64>)] {
    /// Adds a row to the last run if it continues that.
    mutating func extend(with position: UInt64, of stream: RowStream) {
        if let last, last.stream.id == stream.id, last.positions.upperBound == position {
            self[count - 1].positions = last.positions.lowerBound..<position + 1
        } else {
            append((stream, position..<position + 1))
        }
    }
}
