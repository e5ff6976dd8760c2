import Dispatcher
import RowQueue

/// Finds the refused rows of one request. Rows are positions in the transfer.
///
/// A partial write does not say which points it has stored. So the rows that the answer points to are set aside, and the others
/// are written again, which overwrites their points with the same values. Only a success confirms a row. It also shows that the
/// fault is not one of all rows. No row is confirmed while an earlier one may be sent again, so an older value never stays.
struct RefusalSearch {
    enum Step {
        case sendAgain
        /// The transfer ends, with this error for the rows without a result.
        case end(ServerError?)
    }

    /// Each answer names one cause. After so many, ``ServerAttempt`` halves the rows instead.
    static let maxRounds = 4

    /// Of the next request.
    private(set) var rows: [Int]
    private var suspects: [(row: Int, error: ServerError)] = []
    private var rounds = 0

    init(_ rows: [Int]) { self.rows = rows }

    func noteSuccess(in transfer: Transfer) {
        for row in rows { transfer.confirm(row) }
        for (row, var error) in suspects {
            error.culprit = .row
            transfer.reject(row, error)
        }
    }

    mutating func note(_ refusal: WriteRefusal, in transfer: Transfer) -> Step {
        let named = refusal.rows(among: rows.map { transfer.rows[$0].body })
        var error = refusal.error
        rounds += 1
        guard named.count == rows.count || !named.isEmpty && rounds <= Self.maxRounds else { return .end(error) }
        for (position, row) in rows.enumerated() where named.contains(position) {
            error.isPartial = WrittenPoint.all(in: transfer.rows[row].body).count > 1
            if error.culprit == .row { transfer.reject(row, error) } else { suspects.append((row, error)) }
        }
        rows = rows.indices.filter { !named.contains($0) }.map { rows[$0] }
        guard rows.isEmpty else { return .sendAgain }
        for (row, error) in suspects { transfer.reject(row, error) }
        return .end(nil)
    }
}
