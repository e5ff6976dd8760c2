/// Remembers the queue of each dead letter, so that counting them by queue reads each from disk only once. Pure.
struct DeadLetterIndex {
    struct Owner: Hashable {
        let key: UInt64?
        let sink: String
    }

    /// Consecutive dead letters of one queue, in ascending order.
    private var runs: [(first: UInt64, owner: Owner)] = []
    /// Dead letters from this number on are not indexed yet.
    var end: UInt64 = 0

    mutating func add(_ letter: DeadLetter, at position: UInt64) {
        assert(position >= end, "Dead letters are indexed once, in ascending order.")
        let owner = Owner(key: letter.key, sink: letter.sink)
        if runs.last?.owner != owner { runs.append((position, owner)) }
        end = position + 1
    }

    /// Counts the dead letters that still exist, and forgets the runs that have none.
    /// - Parameter forEachNumber: visits their numbers in ascending order, until the visitor returns false.
    mutating func count(_ forEachNumber: ((UInt64) -> Bool) -> Void) -> [Owner: Int] {
        var sizes = [Int](repeating: 0, count: runs.count)
        var next = 0
        forEachNumber { [runs, end] number in
            guard number < end else { return false }
            while next < runs.count, runs[next].first <= number { next += 1 }
            if next > 0 { sizes[next - 1] += 1 }
            return true
        }
        let counted = zip(runs, sizes).filter { $1 > 0 }
        runs = counted.map(\.0)
        return Dictionary(counted.map { ($0.owner, $1) }, uniquingKeysWith: +)
    }
}
