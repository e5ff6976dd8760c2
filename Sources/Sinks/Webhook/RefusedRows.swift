/// Finds out which rows of a refused request the other side does not take: the request is sent again in halves, in its order. Pure.
///
/// No row is given up before it has been refused alone, which takes fewer than two requests a row: those of one faulty client stand together,
/// and say nothing of what is behind them.
struct RefusedRows {
    /// What the other side said of the whole request.
    let reason: String
    /// What is still to be sent; the next part stands last.
    private var parts: [Range<Int>] = []
    /// Places in the batch, ascending.
    private(set) var places: [Int] = []

    /// - Parameter rows: of the request that was refused.
    init(in rows: Range<Int>, reason: String) {
        self.reason = reason
        split(rows)
    }

    /// The rows of the next request; nil when it is known of all.
    var next: Range<Int>? { parts.last }

    /// The request with the rows ``next`` is over.
    mutating func note(isRefused: Bool) {
        guard let part = parts.popLast(), isRefused else { return }
        guard part.count == 1 else { return split(part) }
        places.append(part.lowerBound)
    }

    private mutating func split(_ rows: Range<Int>) {
        let middle = rows.lowerBound + rows.count / 2
        parts += [middle..<rows.upperBound, rows.lowerBound..<middle].filter { !$0.isEmpty }
    }
}
