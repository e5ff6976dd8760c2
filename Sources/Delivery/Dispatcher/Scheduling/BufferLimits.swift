import RowQueue

/// Applies `buffer.max_age` and `drop_oldest` to the rows of one lease. Confined to the worker's thread.
struct BufferLimits {
    /// Dead letters are made on a thread that other sinks may share.
    private static let maxExpiredPerRound = 256

    /// Expired rows are left for the next round, and must not be sent.
    private(set) var isExpiring = false
    /// The oldest row has expired, and is on disk only.
    private(set) var awaitsExpiredRows = false

    private let maxAge: Int64
    private let ledger: RowLedger
    private let scheduler: DeliveryScheduler
    private let backlog: RowBacklog
    /// When a waiting batch may have expired.
    private var nextBatchCheck: Int64 = 0

    init(_ settings: WorkerSettings, _ ledger: RowLedger, _ scheduler: DeliveryScheduler, _ backlog: RowBacklog) {
        maxAge = settings.maxAge?.nanoseconds ?? .max
        self.ledger = ledger
        self.scheduler = scheduler
        self.backlog = backlog
    }

    /// Drops the oldest rows that are not in flight.
    func dropOldest(bytes: Int) {
        let target = ledger.bytes - bytes
        dropOldest(until: { ledger.bytes <= target }) { _ in ledger.bytes > target }
    }

    /// - Parameter isExcess: whether the row at that place is to be dropped too.
    func dropOldest(until isDone: () -> Bool = { false }, while isExcess: (RowPlace) -> Bool) {
        while let lane = scheduler.lanes.oldest(), lane.firstPlace.map(isExcess) == true {
            scheduler.lanes.endFirst(of: lane) { ledger.drop($0, by: .queueFull) }
        }
        guard !isDone() else { return }
        let waiting = scheduler.waiting.all.filter { isExcess($0.rows[0].frame.place) }
        for delivery in waiting.sorted(by: { $0.queuedAt < $1.queuedAt }) where isExcess(delivery.rows[0].frame.place) {
            scheduler.end(waiting: delivery) { ledger.drop($0, by: .queueFull) }
        }
        while backlog.dropFirst(if: isExcess) {}
    }

    /// Ends the rows that are too old. Those on disk follow when they have been read.
    mutating func expire(_ now: Int64) {
        isExpiring = false
        awaitsExpiredRows = false
        guard maxAge != .max else { return }
        if now >= nextBatchCheck { expireBatches(now) }
        let lanes = scheduler.lanes
        var count = 0
        while hasExpired(lanes.oldestBound, now), let lane = lanes.oldest(), hasExpired(lanes.oldestBound, now) {
            guard count < Self.maxExpiredPerRound else { return isExpiring = true }
            guard !lane.rows.isEmpty else {
                awaitsExpiredRows = true
                return lanes.hurryRefill(of: lane)
            }
            lanes.endFirst(of: lane) { expire($0, of: nil) }
            count += 1
        }
    }

    private func expire(_ frame: RowFrame, of batch: SinkBatch?) {
        scheduler.fail(frame, cause: DropPolicy.maxAge.rawValue, of: batch)
    }

    private func hasExpired(_ queuedAt: Int64, _ now: Int64) -> Bool { queuedAt.addingSaturating(maxAge) <= now }

    private mutating func expireBatches(_ now: Int64) {
        nextBatchCheck = now + min(.second, max(.millisecond, maxAge / 8))
        for delivery in scheduler.waiting.all.filter({ hasExpired($0.queuedAt, now) }).sorted(by: {
            $0.queuedAt < $1.queuedAt
        }) {
            scheduler.end(waiting: delivery) { expire($0, of: delivery.batch) }
        }
    }

    /// When ``expire(_:)`` may have something to do.
    var nextWake: Int64 {
        guard maxAge != .max else { return .max }
        return min(
            awaitsExpiredRows ? .max : scheduler.lanes.oldestBound.addingSaturating(maxAge),
            scheduler.waiting.isEmpty ? .max : nextBatchCheck)
    }
}
