import Dispatcher
import RowQueue

/// How large a transfer may be, and when it may start: by `batch`, by a `rate_limit` of rows, by its ``TransferSize``, and by
/// what the link has carried within the timeout. Pure: times are parameters, in monotonic nanoseconds.
struct TransferLimits {
    /// With a rate limit, a transfer has the rows of one round trip, or of this time.
    private static let minBurstTime: Int64 = 20 * .millisecond

    var size: TransferSize
    private let batch: BatchSettings
    private let timeout: Int64
    private var pacer: RequestPacer
    /// Halved by a timeout, and doubled by a quick transfer that it has cut short.
    private var maxBytes = Int.max
    private var wasCut = false
    /// Of the last two transfers. One alone may include a login.
    private var durations: (last: Int64, previous: Int64) = (0, 0)

    init(_ settings: WorkerSettings, timeout: Duration, holdsLocks: Bool) {
        batch = settings.batch
        size = TransferSize(batch, timeout: timeout.nanoseconds, holdsLocks: holdsLocks)
        pacer = RequestPacer(settings.limitsRateOfRows ? settings.rateLimit : nil)
        self.timeout = timeout.nanoseconds
    }

    var nextStart: Int64 { pacer.nextStart }

    /// The first of the rows that fit; at least one.
    mutating func fit(_ rows: [Int], of all: SinkBatch) -> [Int] {
        let roundTrip = min(durations.last, durations.previous)
        let count = min(size.maxRows, pacer.count(in: max(Self.minBurstTime, roundTrip + roundTrip / 4)))
        // At its first attempt, a batch is within its own limits.
        guard rows.count > count || maxBytes < batch.maxBytes || size.hasGrown || all.attempt > 1 else { return rows }
        var room = min(maxBytes, size.maxBytes)
        let fitting = rows.prefix(count).prefix { row in
            room -= all[row].requestLength
            return room >= 0 || row == rows[0]
        }
        wasCut = room < 0 && maxBytes < size.maxBytes
        return Array(fitting)
    }

    mutating func noteStart(rows: Int, _ now: Int64) { pacer.requestStarted(now, cost: rows) }

    /// The server has answered a transfer.
    mutating func noteAnswer(to transfer: Transfer, after duration: Int64, _ now: Int64) {
        if !transfer.rows.isEmpty, transfer.rows.indices.allSatisfy(transfer.hasResult) {
            size.noteSuccess(rows: transfer.rows.count, bytes: transfer.bytes, duration: duration, now)
        }
        durations = (duration, durations.last)
        if exchange(&wasCut, with: false), duration < timeout / 4 { maxBytes *= 2 }
    }

    /// The link may be too slow for so many bytes, or the server for so many rows.
    mutating func noteTimeout(of transfer: Transfer) {
        if !transfer.rows.isEmpty { maxBytes = max(1, min(maxBytes, transfer.bytes / 2)) }
    }
}

/// When a transfer times out. Answers of the server move it, and so do the transfer's bytes on their way. Pure.
struct TransferDeadline {
    /// Fewer bytes within a timeout may be pings.
    private static let minProgress = 2048

    private(set) var time: Int64
    private let timeout: Int64
    private var answers: Int
    private var sentBytes: Int
    /// Those that have moved the deadline.
    private var countedBytes = 0

    init(_ status: ConnectionStatus, _ timeouts: ServerSink.Timeouts, now: Int64) {
        timeout = timeouts.answer.nanoseconds
        time = now + (status.isConnected ? timeout : timeouts.connect.nanoseconds)
        answers = status.progress
        sentBytes = status.sentBytes
    }

    mutating func update(_ status: ConnectionStatus, of transfer: Transfer, now: Int64) {
        var hasProgress = exchange(&answers, with: status.progress) != status.progress
        if status.sentBytes < sentBytes { sentBytes = 0 }
        // Far more bytes than the rows have are a library's own retries.
        if case let moved = status.sentBytes - sentBytes, moved >= Self.minProgress, countedBytes < 2 * transfer.bytes {
            sentBytes += moved
            countedBytes += moved
            hasProgress = true
        }
        if hasProgress && status.isConnected || status.timesOwnConnect { time = now + timeout }
    }
}
