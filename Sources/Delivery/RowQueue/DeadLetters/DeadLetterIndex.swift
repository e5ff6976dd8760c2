/// Remembers the queue of each dead letter, so that counting them by queue reads each from disk only once. Pure.
struct DeadLetterIndex {
    struct Owner: Hashable {
        let key: UInt64?
        let sink: String
    }

    struct Tally {
        let owner: Owner
        var count = 0
        /// The first dead letter that exists from this number on is the queue's oldest.
        var first: UInt64 = 0
        /// The size of their rows and responses.
        fileprivate var weight = 0.0
        /// An estimate of their size on disk, which ``DeadLetterIndex/tallies(of:)`` sets.
        var bytes = 0
    }

    /// Consecutive dead letters of one queue, in ascending order, with its index in ``tallies``.
    private var runs: [(first: UInt64, tally: Int)] = []
    private var indexes: [Owner: Int] = [:]
    /// The tallies are those of the last ``recount(_:)``, with the dead letters that were added since.
    private var tallies: [Tally] = []
    /// Dead letters from this number on are not indexed yet.
    var end: UInt64 = 0
    /// The last ``recount(_:)`` was at this time, in monotonic milliseconds.
    var countedAt = Int64.min / 2

    var count: Int { tallies.reduce(0) { $0 + $1.count } }

    /// Divides the indexed part of the stored size among the queues that have dead letters.
    func tallies(of stored: Room) -> [Tally] {
        let found = tallies.filter { $0.count > 0 }
        let indexedBytes = Double(stored.bytes) * min(1, Double(count) / Double(max(1, stored.entries)))
        let weight = found.reduce(0) { $0 + $1.weight }
        return found.map { tally in
            var tally = tally
            tally.bytes = Int(indexedBytes * tally.weight / max(1, weight))
            return tally
        }
    }

    mutating func add(_ letter: DeadLetter, at position: UInt64) {
        assert(position >= end, "Dead letters are indexed once, in ascending order.")
        let owner = Owner(key: letter.key, sink: letter.sink)
        let index = indexes[owner] ?? tallies.count
        if index == tallies.count {
            indexes[owner] = index
            tallies.append(Tally(owner: owner))
        }
        if runs.last?.tally != index { runs.append((position, index)) }
        if tallies[index].count == 0 { tallies[index].first = position }
        tallies[index].count += 1
        tallies[index].weight += Double(letter.frame.count + letter.response.utf8.count)
        end = position + 1
    }

    /// Counts the dead letters that still exist, and forgets the runs that have none.
    /// - Parameter forEachNumber: visits their numbers in ascending order, until the visitor returns false.
    mutating func recount(_ forEachNumber: ((UInt64) -> Bool) -> Void) {
        var counts = [Int](repeating: 0, count: tallies.count)
        var remaining: [(first: UInt64, tally: Int)] = []
        var next = 0
        forEachNumber { [runs, end] number in
            guard number < end else { return false }
            while next < runs.count, runs[next].first <= number { next += 1 }
            guard next > 0 else { return true }
            counts[runs[next - 1].tally] += 1
            if remaining.last?.tally != runs[next - 1].tally { remaining.append(runs[next - 1]) }
            return true
        }
        runs = remaining
        for run in runs.reversed() { tallies[run.tally].first = run.first }
        for (index, count) in counts.enumerated() {
            tallies[index].weight *= Double(count) / Double(max(1, tallies[index].count))
            tallies[index].count = count
        }
    }
}
