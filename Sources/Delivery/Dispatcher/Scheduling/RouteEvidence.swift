import RowQueue

/// Tells whether a response such as 404 concerns its rows or the route that all rows share. Pure: times are parameters, in
/// monotonic nanoseconds. [ADR-0037]
///
/// A row is at fault if the receiver has refused it, then accepted another request, and then refused it again.
struct RouteEvidence {
    private struct Refusal {
        let firstAt: Int64
        /// When the row was last sent without others.
        var aloneAt: Int64?
    }

    /// Refusals of several rows for so long are an outage.
    private static let outageTime: Int64 = 2 * .second
    /// The rows between two accepted requests that are blamed without having failed alone twice.
    private static let maxPresumed = 100
    /// Beyond it all are forgotten, and noted again at their next refusal.
    private static let maxRefusals = 1 << 16

    /// When the latest accepted request began.
    private(set) var acceptedAt = Int64.min
    private var newestAccepted: (queuedAt: Int64, orderKey: UInt64) = (.min, 0)
    private var refusals: [DeliveryID: Refusal] = [:]
    /// The order keys whose latest row was at fault, such as that of a device that the receiver does not know.
    private var refusedKeys: Set<UInt64> = []
    /// The rows that were first refused since the last accepted request.
    private var streak: (rows: Int, since: Int64) = (0, .min)
    private var presumed = 0

    /// For so long, a refused row waits for evidence. A receiver that has worked may be in a short deployment.
    var timeout: Int64 { (acceptedAt == .min ? 2 : 5) * .second }

    /// Whether too many rows were refused to blame them without evidence.
    var suggestsOutage: Bool { streak.rows > (acceptedAt == .min ? 1 : 2) }

    func showsOutage(_ now: Int64) -> Bool { suggestsOutage && now - streak.since >= Self.outageTime }

    func firstRefusal(of row: QueuedRow) -> Int64? { refusals[row.frame.id]?.firstAt }

    /// The row whose last request of its own is longest ago, or the first that has had none.
    func leastTried(among rows: some Sequence<QueuedRow>) -> (row: QueuedRow, isRepeat: Bool)? {
        var found: (row: QueuedRow, at: Int64)?
        for row in rows {
            guard let time = refusals[row.frame.id]?.aloneAt else { return (row, false) }
            if time < found?.at ?? .max { found = (row, time) }
        }
        return found.map { ($0.row, true) }
    }

    /// The route has answered a request with these rows.
    mutating func noteAccepted(_ rows: [QueuedRow], startedAt: Int64) {
        acceptedAt = max(acceptedAt, startedAt)
        if startedAt >= streak.since { streak.rows = 0 }
        presumed = 0
        if let last = rows.last, last.queuedAt > newestAccepted.queuedAt {
            newestAccepted = (last.queuedAt, last.frame.header.orderKey)
        }
        guard !refusals.isEmpty || !refusedKeys.isEmpty else { return }
        for row in rows {
            refusedKeys.remove(row.frame.header.orderKey)
            // A row that was refused alone shows a recovery, so the refusals until then say nothing about their rows.
            if refusals.removeValue(forKey: row.frame.id)?.aloneAt != nil { return forget() }
        }
    }

    mutating func noteRefusal(of rows: [QueuedRow], _ now: Int64) {
        if refusals.count + refusedKeys.count >= Self.maxRefusals { forget() }
        for row in rows {
            // The refusal of its batch has not sufficed to blame it, so it needs evidence of its own.
            if let known = refusals[row.frame.id], known.aloneAt != nil || known.firstAt > acceptedAt { continue }
            refusals[row.frame.id] = Refusal(firstAt: now)
            streak = (streak.rows + 1, streak.rows == 0 ? now : streak.since)
        }
        if rows.count == 1 { refusals[rows[0].frame.id]?.aloneAt = now }
    }

    /// Judges a refusal before it is noted. A single row that is at fault is forgotten.
    /// - Parameter acceptedAt: as it was when the request began.
    /// - Returns: whether one of the rows is at fault.
    mutating func blames(_ rows: [QueuedRow], acceptedAt: Int64, hasKeys: Bool, _ now: Int64) -> Bool {
        let (row, key) = (rows[0], rows[0].frame.header.orderKey)
        let refusal = refusals[row.frame.id]
        let hasEvidence = refusal.map { $0.firstAt <= acceptedAt } ?? false
        let isProven = hasEvidence && refusal?.aloneAt != nil
        let isOvertaken =
            refusedKeys.contains(key) && newestAccepted.orderKey != key && newestAccepted.queuedAt > row.queuedAt
        let isPresumed = !isProven && (hasEvidence || isOvertaken) && presumed < Self.maxPresumed
        guard rows.count == 1 else { return isProven || isPresumed }
        guard isProven || isPresumed || !suggestsOutage && now - (refusal?.firstAt ?? now) >= timeout else {
            return false
        }
        if isPresumed { presumed += 1 }
        if hasEvidence, hasKeys { refusedKeys.insert(key) }
        refusals[row.frame.id] = nil
        return true
    }

    private mutating func forget() {
        refusals = [:]
        refusedKeys = []
    }
}
