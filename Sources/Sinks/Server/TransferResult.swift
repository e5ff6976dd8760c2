import Dispatcher

/// The rows of a transfer that has ended, by their results. Rows are positions in the batch, in ascending order.
struct TransferResult {
    typealias RowError = (row: Int, error: ServerError)

    private(set) var confirmed: [Int]
    private(set) var remarks: [(row: Int, remark: RowRemark)] = []
    private(set) var refusals: [RowError] = []
    private(set) var obstructions: [RowError] = []
    /// The rows without a result.
    private(set) var open: [Int] = []
    /// The refusal of one of several open rows.
    private(set) var suspicion: ServerError?
    /// Why the open rows have to wait for the next attempt.
    private(set) var failure: ServerError?

    init(_ transfer: Transfer, _ error: ServerError?, rows: [Int]) {
        confirmed = rows
        remarks = transfer.remarks.map { (rows[$0.key], $0.value) }
        guard transfer.isConfirmed.contains(false) else { return }
        confirmed = rows.indices.filter { transfer.isConfirmed[$0] }.map { rows[$0] }
        for (index, row) in rows.enumerated() where !transfer.isConfirmed[index] {
            switch transfer.errors[index] {
            case nil: open.append(row)
            case let error? where error.isRefusal: refusals.append((row, error))
            case let error?: obstructions.append((row, error))
            }
        }
        assert(error != nil || open.count < rows.count, "A transfer without an error has a result.")
        guard let error, !open.isEmpty else { return }
        if !error.isRefusal {
            failure = error
        } else if open.count > 1 {
            suspicion = error
        } else {
            refusals.append((open.removeLast(), error))
            refusals.sort { $0.row < $1.row }
        }
    }
}
