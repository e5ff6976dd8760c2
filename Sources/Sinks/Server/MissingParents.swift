import RowQueue

/// Decides how long a row waits for the row that its foreign key names, which another action or program may be about to store.
/// `now` is in monotonic nanoseconds, and the other times in milliseconds since 1970. [ADR-0070]
///
/// The wait begins again while another action works off rows that were queued before it.
///
/// A waiting row holds up its order key. So once a row has waited in vain, the rows that were queued when it began do not wait
/// again, since their parents have had as much time. That ends when waiting helps a row.
struct MissingParents {
    private static let maxWait: Int64 = 10 * .second
    /// However long another action's backlog is, which may have nothing to do with the row.
    private static let maxExtension: Int64 = 300 * .second
    private static let maxRows = 1 << 16
    /// Rows can end unnoticed, as by expiring. After this time they may be forgotten.
    private static let retention: Int64 = 600 * .second

    private let progress: ServerProgress
    private let writer: ServerProgress.Writer
    /// The time of each row's first refusal, by both clocks, and the end of its wait.
    private var waits: [DeliveryID: (since: Int64, wallTime: Int64, end: Int64)] = [:]
    /// Rows up to `rowTime` do not wait. Each refusal extends `until`. After a time without one they wait again, since an outage
    /// may have held up their parents too.
    private var waited: (rowTime: Int64, until: Int64)?
    private var nextCleanup = Int64.min

    init(_ progress: ServerProgress, _ writer: ServerProgress.Writer) {
        self.progress = progress
        self.writer = writer
    }

    /// The server has refused the row for lack of its parent.
    /// - Returns: whether it is to be tried again.
    mutating func waits(_ row: DeliveryID, rowTime: Int64, wallTime: Int64, now: Int64) -> Bool {
        var coveredTime = waited.flatMap { now < $0.until ? $0.rowTime : nil } ?? .min
        if let wait = waits[row] {
            let stored = progress.lastStored(besides: writer, upTo: wait.wallTime) ?? wait.since
            let end = max(wait.end, min(stored + Self.maxWait, wait.since + Self.maxExtension))
            waits[row]?.end = end
            guard now >= end else { return true }
            coveredTime = max(coveredTime, wait.wallTime)
        } else if rowTime > coveredTime, hasRoom(now) {
            waits[row] = (now, wallTime, now + Self.maxWait)
            return true
        }
        waited = (coveredTime, now + Self.maxWait)
        return false
    }

    /// - Parameter oldest: the time of the oldest of them.
    mutating func noteStored(_ rows: some Sequence<DeliveryID>, oldest: Int64, now: Int64) {
        progress.noteStored(by: writer, rowTime: oldest, now: now)
        guard !waits.isEmpty else { return }
        for row in rows where waits.removeValue(forKey: row) != nil { waited = nil }
    }

    /// The row has become a dead letter.
    mutating func forget(_ row: DeliveryID) { waits[row] = nil }

    private mutating func hasRoom(_ now: Int64) -> Bool {
        if now >= nextCleanup {
            waits = waits.filter { now - $0.value.since < Self.retention }
            nextCleanup = now + Self.maxWait
        }
        return waits.count < Self.maxRows
    }
}
