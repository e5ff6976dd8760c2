import Dispatcher

/// Finds the rows at fault in a refused batch, by sending it again in halves and in order. Pure.
///
/// A row fails only after it was refused alone. That takes fewer than two requests per row.
struct BatchSplit {
    /// Why the first rows were refused.
    let reason: String
    /// Positions in the batch.
    private(set) var refused: [Int]
    /// What is still to be sent; the next part is the last.
    private var parts: [[Int]]

    /// - Parameters:
    ///   - rows: to be sent together first.
    ///   - refused: rows that cannot be sent at all.
    init(sending rows: [Int], refused: [Int] = [], reason: String) {
        self.reason = reason
        self.refused = refused
        parts = rows.isEmpty ? [] : [rows]
    }

    /// The rows of the next request; nil when all have their outcome.
    var next: [Int]? { parts.last }

    /// The request with the rows in ``next`` has ended.
    mutating func advance(isRefused: Bool) {
        guard let part = parts.popLast(), isRefused else { return }
        guard part.count > 1 else { return refused += part }
        parts += [Array(part[(part.count / 2)...]), Array(part[..<(part.count / 2)])]
    }

    /// The batch's outcome if sending stops here.
    /// - Parameter verdict: for the rows that are still to be sent.
    func outcome(rest verdict: Verdict, batchCount: Int) -> WriteOutcome {
        guard refused.count < batchCount else { return WriteOutcome(.permanent(reason: reason)) }
        let done = next?.first ?? batchCount
        return WriteOutcome(
            next == nil ? .delivered : verdict, delivered: done, except: refused.filter { $0 < done }.sorted(),
            refusal: reason)
    }
}
