import Dispatcher

/// Finds the rows at fault in a refused batch, by sending it again in parts and in order. Pure.
///
/// A row fails only after it was refused alone or by name. That takes fewer than two requests per row.
struct BatchSplit {
    /// Why the first rows were refused.
    private var reason: String?
    /// Positions in the batch, like the next.
    private var refused: [Int]
    /// They are retried later, while the others go on.
    private var postponed: [Int] = []
    /// What is still to be sent; the next part is the last.
    private var parts: [[Int]]

    /// - Parameters:
    ///   - rows: to be sent together first.
    ///   - refused: rows that cannot be sent at all.
    init(sending rows: [Int], refused: [Int] = [], reason: String? = nil) {
        self.reason = reason
        self.refused = refused
        parts = rows.isEmpty ? [] : [rows]
    }

    /// The rows of the next request; nil when all have their outcome.
    var next: [Int]? { parts.last }

    /// Moves some rows of ``next``, but not all, to a request that follows it.
    mutating func holdBack(_ rows: Set<Int>) {
        guard !rows.isEmpty, let part = parts.popLast() else { return }
        assert(rows.count < part.count, "A request has rows.")
        parts += [part.filter(rows.contains), part.filter { !rows.contains($0) }]
    }

    /// Postpones some of the rows that are still to be sent.
    mutating func postpone(where isPostponed: (Int) -> Bool) {
        postponed += parts.joined().filter(isPostponed)
        parts = parts.map { $0.filter { !isPostponed($0) } }.filter { !$0.isEmpty }
    }

    /// The request with the rows in ``next`` has ended.
    /// - Parameter refusal: why it was refused as a whole.
    mutating func advance(refusal: String?) {
        guard let part = parts.popLast(), let refusal else { return }
        reason = reason ?? refusal
        if part.count > 1 { addHalves(part) } else { refused += part }
    }

    /// The request with the rows in ``next`` has ended, and the server has told them apart. Rows that are not named have arrived.
    /// - Parameter again: to be sent again at once.
    mutating func advance(again: [Int], refused named: [(row: Int, reason: String)], postponed later: [Int]) {
        parts.removeLast()
        reason = reason ?? named.first?.reason
        refused += named.map(\.row)
        postponed += later
        // More bad rows are likely after the first. Halves keep them from costing the whole rest each.
        let firstBad = named.first?.row ?? .max
        addHalves(again.filter { $0 > firstBad })
        if case let good = again.filter({ $0 < firstBad }), !good.isEmpty { parts.append(good) }
    }

    /// One of these rows of the last request is at fault.
    mutating func suspect(_ rows: [Int], reason: String) {
        parts.append(rows)
        advance(refusal: reason)
    }

    private mutating func addHalves(_ rows: [Int]) {
        parts += [Array(rows[(rows.count / 2)...]), Array(rows[..<(rows.count / 2)])].filter { !$0.isEmpty }
    }

    /// The batch's outcome if sending stops here.
    /// - Parameter verdict: for the rows that are postponed or still to be sent.
    func outcome(rest verdict: Verdict, batchCount: Int) -> WriteOutcome {
        let reason = reason ?? ""
        guard refused.count < batchCount else { return WriteOutcome(.permanent(reason: reason)) }
        let rest = postponed + parts.joined()
        guard rest.count < batchCount else { return WriteOutcome(verdict) }
        return WriteOutcome(
            rest.isEmpty ? .delivered : verdict, delivered: batchCount, except: (rest + refused).sorted(),
            refusal: refused.isEmpty ? nil : WriteOutcome.Refusal(rows: refused.sorted(), reason: reason))
    }
}
