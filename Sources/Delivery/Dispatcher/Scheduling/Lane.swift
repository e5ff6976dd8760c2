import DequeModule
import RowQueue

/// A row in memory that waits for an attempt. Its frame is the ledger's.
struct QueuedRow {
    let frame: RowFrame
    let queuedAt: Int64
    /// The key of its ``Destination``.
    let destination: UInt64
    var part = BatchPart()
    /// In a batch: it belongs to a side lane.
    var isDiverted = false
    /// In a running write: it has its outcome, and only its frame is still needed.
    var hasEnded = false
}

/// The half of a failing batch that a row belongs to. Rows of different parts share no batch.
struct BatchPart: Equatable {
    var id: UInt32 = 0
    /// The requests that had the rows so far; 0 for a row that is in no part.
    var attempts: Int32 = 0
}

/// The queued rows of one order key, oldest first. A side lane has those of one stream that the server has refused, so that the
/// key's other rows go on. Confined to the worker's thread.
final class Lane {
    var key: UInt64 = 0
    var rows = Deque<QueuedRow>()
    /// Of ``rows``.
    var bytes = 0
    /// Rows that follow ``rows``, and are on disk only.
    var deferred = Deque<RowSpan>()
    /// A batch with rows of it has no outcome yet.
    var isHeld = false
    var awaitsRefill = false
    var isSide = false
    /// Of a side lane: the key of the lane whose first row cannot join it while it has deferred rows.
    var blockedLane: UInt64?
    /// The number of the lane's first rows that have had a trial. They stay in memory.
    var triedRows = 0
    /// It has had so many rows that it is not worth reusing.
    var isLarge = false

    /// The key of the destination in whose ``ReadyLanes`` it is. ``RowLanes`` owns the neighbours.
    fileprivate(set) var listedAt: UInt64?
    fileprivate unowned(unsafe) var previous: Lane?
    fileprivate unowned(unsafe) var next: Lane?

    var oldest: Int64? { rows.first?.queuedAt ?? deferred.first?.queuedAt }

    var firstPlace: RowPlace? { rows.first?.frame.place ?? deferred.first?.first }

    /// It has deferred rows already.
    func appendDeferred(_ span: RowSpan) { if !deferred[deferred.count - 1].join(span) { deferred.append(span) } }
}

/// The lanes whose first rows can be sent to one destination, in the order of their turns.
struct ReadyLanes {
    private(set) unowned(unsafe) var first: Lane?
    private(set) unowned(unsafe) var last: Lane?
    /// Of the lanes' rows in memory, like the next.
    private(set) var rows = 0
    private(set) var bytes = 0
    /// When the row was queued that has waited longest for a batch to fill.
    private(set) var since = Int64.max

    mutating func append(_ lane: Lane, at destination: UInt64) {
        assert(lane.listedAt == nil && !lane.rows.isEmpty, "A lane with rows is in at most one list.")
        lane.listedAt = destination
        lane.previous = last
        lane.next = nil
        if let last { last.next = lane } else { first = lane }
        last = lane
        count(rows: lane.rows.count, bytes: lane.bytes)
        since = min(since, lane.oldest ?? .max)
    }

    mutating func remove(_ lane: Lane) {
        if let previous = lane.previous { previous.next = lane.next } else { first = lane.next }
        if let next = lane.next { next.previous = lane.previous } else { last = lane.previous }
        lane.listedAt = nil
        count(rows: -lane.rows.count, bytes: -lane.bytes)
        since = first?.oldest ?? .max
    }

    /// A listed lane has got more rows.
    mutating func count(rows more: Int, bytes size: Int) {
        rows += more
        bytes += size
    }
}
