import Dispatcher
import RowQueue

/// Adapts the number of rows in a transfer to the server. Pure: times are parameters, in monotonic nanoseconds. [ADR-0070]
///
/// A transaction is kept short, since it holds its locks, and small after a conflict. Where the server's latency is the limit,
/// a transfer grows beyond the batch's default size.
struct TransferSize {
    /// The first transaction is small, since nothing predicts its duration.
    private static let firstRows = 100
    /// How long a transaction may take beyond the latency. Another action waits longer than this for a lock.
    private static let transactionTime: Int64 = 500 * .millisecond
    /// A transfer without locks grows until it takes this long.
    private static let maxTime: Int64 = 4 * .second
    /// A transfer that is quicker gains little by exceeding the batch's default size, and more rows are repeated after a crash.
    private static let slowTime: Int64 = 250 * .millisecond
    /// After so long without a large transaction, the table may have become slower, so the next one is small again.
    private static let sizeLifetime: Int64 = .second
    /// For so long after a conflict, transfers grow slowly.
    private static let conflictMemory: Int64 = 10 * .second

    private(set) var maxRows: Int
    /// Whether it has ever exceeded the batch's own limits.
    private(set) var hasGrown = false
    private let batch: BatchSettings
    private let timeout: Int64
    private let holdsLocks: Bool
    /// What a transfer takes whatever its size, as far as that is known.
    private var latency: Int64 = 0
    /// An earlier transfer, to compare with the next one of a clearly different size.
    private var reference = (rows: 0, duration: Int64(0))
    private var sizeExpiry = Int64.max
    private var conflictsUntil = Int64.min
    /// The last transfer had the size that the user has set, and took about the latency.
    private var isHeldBySettings = false

    init(_ batch: BatchSettings, timeout: Int64, holdsLocks: Bool) {
        self.batch = batch
        self.timeout = timeout
        self.holdsLocks = holdsLocks
        maxRows = holdsLocks ? min(batch.maxMessages, Self.firstRows) : batch.maxMessages
    }

    /// See ``Sink/batchGrowth``.
    var growth: Int { (maxRows + batch.maxMessages - 1) / batch.maxMessages }
    var maxBytes: Int { growth * batch.maxBytes }

    func limiter(_ now: Int64) -> QueueHealth.Limiter? {
        now < conflictsUntil ? .conflicts : isHeldBySettings ? .batchSize : nil
    }

    mutating func noteStart(_ now: Int64) {
        if holdsLocks, now >= sizeExpiry { maxRows = min(maxRows, Self.firstRows) }
    }

    mutating func noteConflict(rows: Int, _ now: Int64) {
        maxRows = max(1, min(maxRows, rows) / 2)
        conflictsUntil = now + Self.conflictMemory
    }

    /// The server has answered for all rows of a transfer.
    mutating func noteSuccess(rows: Int, bytes: Int, duration: Int64, _ now: Int64) {
        estimateLatency(rows: rows, duration: duration)
        let allowed = holdsLocks ? Self.transactionTime + 2 * latency : min(Self.maxTime, timeout / 4)
        // The factor by which the transfer would just fit into the time.
        let scale = Double(allowed) / Double(max(1, duration))
        // At a high latency, even a steady flow has small transactions among its large ones.
        if 4 * rows >= maxRows || 4 * bytes >= maxBytes { sizeExpiry = now + Self.sizeLifetime + 2 * duration }
        let isFull = rows >= maxRows || bytes + bytes / rows > maxBytes
        isHeldBySettings = isFull && batch.maxGrowth == 1 && maxRows == batch.maxMessages && scale >= 2
        if scale < 1 {
            let fitting = Int(Double(holdsLocks ? rows : maxRows) * scale)
            maxRows = min(maxRows, max(holdsLocks ? 1 : batch.maxMessages, fitting))
        } else if isFull {
            let step = now < conflictsUntil ? 1.25 : maxRows < batch.maxMessages ? 4 : 2
            // A transaction that is slow for its rows gains nothing by growing.
            let isSlow = (holdsLocks ? latency : duration) >= Self.slowTime
            let limit = isSlow ? batch.maxGrowth * batch.maxMessages : max(batch.maxMessages, maxRows)
            maxRows = min(limit, Int((Double(maxRows) * min(step, scale)).rounded(.up)))
            hasGrown = hasGrown || growth > 1
        }
    }

    /// Two transfers of different sizes that take about as long show the latency, and so does a single row.
    private mutating func estimateLatency(rows: Int, duration: Int64) {
        latency = rows == 1 ? duration : min(latency, duration)
        guard max(rows, reference.rows) >= 2 * min(rows, reference.rows) else { return }
        let (small, large) = rows < reference.rows ? (duration, reference.duration) : (reference.duration, duration)
        if large < small + small / 2 { latency = min(small, large) }
        reference = (rows, duration)
    }
}
