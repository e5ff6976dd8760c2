import RowQueue
import RuleEngine

@testable import Dispatcher

/// Runs a scheduler against a scripted receiver, on a manual clock. Times are nanoseconds since the start.
final class DeliveryModel {
    struct Row: Hashable {
        /// Rows are numbered in the order of their publishing.
        let number: Int
        let key: Int
    }

    /// The monotonic clock does not begin at 0.
    private static let start: Int64 = 1000 * .second

    /// Answers a request at the moment of its arrival.
    var receiver: (_ rows: [Row], _ time: Int64) -> Verdict = { _, _ in .delivered }
    var latency: Int64 = 20 * .millisecond
    /// Whether each key has a URL of its own.
    var hasPlaceholder = false

    private(set) var time: Int64 = 0
    private(set) var published: [(row: Row, time: Int64)] = []
    private(set) var requests: [(rows: [Row], time: Int64)] = []
    private(set) var arrivals: [(row: Row, time: Int64)] = []
    private(set) var deadLetters: [(row: Row, time: Int64, cause: String, reason: String)] = []

    private let ledger: RowLedger
    private let scheduler: DeliveryScheduler
    private var running: [(batch: SinkBatch, verdict: Verdict, end: Int64)] = []

    init(_ settings: WorkerSettings, seed: UInt64 = 1) {
        ledger = RowLedger(settings, keepsExpiredRows: true)
        scheduler = DeliveryScheduler(settings, ledger, random: RandomSource(seed: seed), after: nil)
    }

    deinit {
        for request in running { scheduler.cancel(request.batch) }
        let (batches, rows) = scheduler.removeAll()
        for row in batches.flatMap(\.rows) + rows { ledger.release(row.frame) }
    }

    var queuedRows: Int { ledger.rows }

    func publish(key: Int) {
        let row = Row(number: published.count, key: key)
        published.append((row, time))
        let length = RowHeader.size + 8
        var header = RowHeader(
            targetLength: hasPlaceholder ? 8 : 0, headersLength: 0, bodyLength: hasPlaceholder ? 0 : 8,
            orderKey: UInt64(key + 1), eventMilliseconds: 0, id: DeliveryID(high: 1, low: UInt64(row.number)), use: 0)
        header.length = UInt32(length)
        header.tag = RowPlace.none.rawValue
        ledger.adopt(use: 0, rows: 1, bytes: length)
        let isQueued = withUnsafeBytes(of: (header, key)) {
            scheduler.lanes.append(RowFrame(start: $0.baseAddress!), queuedAt: Self.start + time)
        }
        precondition(isQueued, "A lane without deferred rows takes every row.")
    }

    func run(for duration: Int64) {
        let end = time + duration
        while true {
            while let first = running.first, first.end <= time { finish(running.removeFirst().batch, first.verdict) }
            while let delivery = scheduler.next(Self.start + time) { send(delivery.batch) }
            let next = min(scheduler.nextStart(Self.start + time) - Self.start, running.first?.end ?? .max)
            guard next <= end else { return time = end }
            time = max(time + 1, next)
        }
    }

    private func row(_ frame: RowFrame) -> Row { published[Int(frame.id.low)].row }

    private func send(_ batch: SinkBatch) {
        let rows = batch.frames.map(row)
        let verdict = receiver(rows, time)
        requests.append((rows, time))
        if verdict == .delivered { arrivals += rows.map { ($0, time) } }
        running.append((batch, verdict, time + latency))
    }

    private func finish(_ batch: SinkBatch, _ verdict: Verdict) {
        var attempt = DeliveryAttempt(
            id: batch.id, messageID: .none, rows: batch.count, number: batch.attempt, time: 0, verdict: verdict)
        attempt.timings.total = Int(latency / 1000)
        batch.note(attempt)
        var outcome = WriteOutcome(verdict)
        outcome.culprit = .unknownRow
        _ = scheduler.complete(batch, outcome, now: Self.start + time)
        for failed in ledger.failed {
            deadLetters.append((failed.withFrame(row), time, failed.failure.cause, failed.failure.reason))
        }
        ledger.failed = []
    }
}
