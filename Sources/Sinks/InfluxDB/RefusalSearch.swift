import RowQueue

/// Finds the refused rows of one request. Rows are positions in the transfer.
///
/// A partial write does not say which points it has stored. So the rows that the answer points to are set aside, and the others
/// are written again, which overwrites their points with the same values. Only a success confirms a row. It also shows that the
/// fault is not one of all rows. No row is confirmed while an earlier one may be sent again, so an older value never stays.
///
/// Version 3 answers each stored write only at its next flush, and on the routes of versions 1 and 2 it names only the first
/// fault. So the search goes on through its own route, which names all refused lines and stores the others.
struct RefusalSearch {
    enum Step {
        case sendAgain
        /// The server has stored ``rows``.
        case stored
        /// The transfer ends, with this error for the rows without a result.
        case end(ServerError?)
    }

    /// Each answer names one cause. After so many, the worker halves the rows instead.
    static let maxRounds = 4
    /// Its refusals are quick, and each success of the halving takes a second.
    private static let maxRoundsOfVersion3 = 32

    /// Whether the next request takes the route of version 3.
    var usesVersion3Route = false
    /// Of the next request.
    private(set) var rows: [Int]
    private var suspects: [(row: Int, error: ServerError)] = []
    private var rounds = 0

    init(_ rows: [Int]) { self.rows = rows }

    /// The server has stored ``rows``, which speaks against the others.
    func rejectSuspects(in transfer: Transfer) {
        for (row, var error) in suspects {
            error.culprit = .row
            transfer.reject(row, error)
        }
    }

    /// - Parameter hasVersion3Route: false while that route fails.
    mutating func note(_ refusal: WriteRefusal, in transfer: Transfer, hasVersion3Route: Bool) -> Step {
        let named = refusal.rows(among: rows.map { transfer.rows[$0].body })
        let message = refusal.message
        let hasStoredRest = usesVersion3Route && message.namesAllLines
        let changesRoute = hasVersion3Route && !usesVersion3Route && message.isOfVersion3 && !message.namesAllLines
        if changesRoute { usesVersion3Route = true }
        rounds += 1
        let mayGoOn = rounds <= (message.isOfVersion3 ? Self.maxRoundsOfVersion3 : Self.maxRounds)
        guard changesRoute || named.count == rows.count || !named.isEmpty && (mayGoOn || hasStoredRest) else {
            return .end(refusal.error)
        }
        for (position, row) in rows.enumerated() {
            guard let error = named[position] else { continue }
            if error.culprit == .row { transfer.reject(row, error) } else { suspects.append((row, error)) }
        }
        rows = rows.indices.filter { named[$0] == nil }.map { rows[$0] }
        guard rows.isEmpty else { return hasStoredRest ? .stored : .sendAgain }
        for (row, error) in suspects { transfer.reject(row, error) }
        return .end(nil)
    }
}
