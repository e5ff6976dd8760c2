import RowQueue

/// Tells whether a response such as 404 concerns its rows or the route that all rows share. Pure: times are parameters, in
/// monotonic nanoseconds. [ADR-0037]
///
/// A row is at fault if the receiver has refused it alone, then accepted another request, and then refused it again. The
/// refusal of its batch is no evidence against it, since any other row may have caused that.
struct RouteEvidence {
    private struct Refusal {
        let firstAt: Int64
        /// When the row was last sent without others.
        var aloneAt: Int64?
    }

    /// Refusals of several rows for so long are an outage.
    private static let outageTime: Int64 = 2 * .second
    /// After so many rows at fault in a row, the receiver is taken to refuse their order key, such as an unknown device.
    private static let refusedKeyRows = 3
    /// The rows of such keys that may be blamed at their first refusal, between two accepted requests.
    private static let maxPresumed = 100
    /// Limits the memory. When it is reached, the evidence is discarded and gathered again.
    private static let maxRefusals = 1 << 16

    /// When the latest accepted request began.
    private(set) var acceptedAt = Int64.min
    private var newestAccepted: (queuedAt: Int64, orderKey: UInt64) = (.min, 0)
    private var refusals: [DeliveryID: Refusal] = [:]
    /// By order key, the rows that were at fault since its last accepted one.
    private var faults: [UInt64: Int] = [:]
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
        guard !refusals.isEmpty || !faults.isEmpty else { return }
        for row in rows {
            faults[row.frame.header.orderKey] = nil
            // A row that was refused alone shows a recovery, so the refusals until then say nothing about their rows.
            if refusals.removeValue(forKey: row.frame.id)?.aloneAt != nil { return forget() }
        }
    }

    mutating func noteRefusal(of rows: [QueuedRow], _ now: Int64) {
        if refusals.count + faults.count >= Self.maxRefusals { forget() }
        for row in rows {
            // A row that was refused only in a batch, before the last accepted request, starts anew.
            if let known = refusals[row.frame.id], known.aloneAt != nil || known.firstAt > acceptedAt { continue }
            refusals[row.frame.id] = Refusal(firstAt: now)
            streak = (streak.rows + 1, streak.rows == 0 ? now : streak.since)
        }
        if rows.count == 1 { refusals[rows[0].frame.id]?.aloneAt = now }
    }

    /// Judges a refusal before it is noted. A single row that is at fault is forgotten.
    /// - Parameter acceptedAt: as it was when the request began.
    /// - Returns: whether the row is at fault, or probably one of the batch's rows.
    mutating func blames(_ rows: [QueuedRow], acceptedAt: Int64, hasKeys: Bool, _ now: Int64) -> Bool {
        let (row, key) = (rows[0], rows[0].frame.header.orderKey)
        let refusal = refusals[row.frame.id]
        let hasEvidence = refusal.map { $0.firstAt <= acceptedAt } ?? false
        let isPresumed =
            faults[key, default: 0] >= Self.refusedKeyRows && presumed < Self.maxPresumed
            && newestAccepted.orderKey != key && newestAccepted.queuedAt > row.queuedAt
        guard rows.count == 1 else { return hasEvidence || isPresumed }
        if hasEvidence, refusal?.aloneAt != nil {
            if hasKeys { faults[key, default: 0] += 1 }
        } else if isPresumed {
            presumed += 1
        } else {
            guard let refusal, refusal.aloneAt != nil, !suggestsOutage, now - refusal.firstAt >= timeout else {
                return false
            }
        }
        refusals[row.frame.id] = nil
        return true
    }

    private mutating func forget() {
        refusals = [:]
        faults = [:]
    }
}
