import DequeModule

/// The rows of one attempt that have no outcome, and how many of them the next transfer takes. After a refusal, transfers
/// are small and then grow again. Rows are positions in the batch. Pure.
struct TransferPlan {
    /// In ascending order, like all lists of rows.
    private(set) var pending: Deque<Int>
    private var size: Int
    /// The rows that were confirmed since the last refusal. The next refusal is likely as far away.
    private var streak = 0

    init(count: Int) {
        pending = Deque(0..<count)
        size = count
    }

    func next(before end: Int) -> [Int] { Array(pending.prefix(size).prefix { $0 < end }) }

    mutating func remove(_ rows: [Int]) {
        guard let last = rows.last else { return }
        guard rows.count < pending.count else { return pending.removeAll() }
        let ended = Set(rows)
        let front = Array(pending.prefix { $0 <= last })
        pending.removeFirst(front.count)
        pending.prepend(contentsOf: front.filter { !ended.contains($0) })
    }

    mutating func noteConfirmed(_ count: Int) {
        streak += count
        size = max(size, 2 * count)
    }

    /// The server has refused a known row.
    /// - Parameter rowsBefore: those of the same transfer that precede it, and have to be sent again.
    mutating func noteRefusal(rowsBefore: Int) {
        size = rowsBefore > 0 ? rowsBefore : max(1, streak)
        streak = 0
    }
}
