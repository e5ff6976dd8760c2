import Buffers
import DequeModule
import HeapModule
import RowQueue

/// The rows that wait for their first attempt, by order key. A lane gives one batch at a time. When memory is short, a
/// lane that does not move keeps only its first rows there. Confined to the worker's thread. [ADR-0037]
final class RowLanes {
    private struct Age: Comparable {
        let time: Int64
        let key: UInt64

        static func < (one: Age, other: Age) -> Bool { (one.time, one.key) < (other.time, other.key) }
    }

    private let settings: WorkerSettings
    private let ledger: RowLedger
    private let destinations: Destinations
    private var lanes: [UInt64: Lane] = [:]
    private var last: Lane?
    private var spare: [Lane] = []
    /// The time of the newest row. Each is later than the one before.
    private var newest = Int64.min
    /// The lanes by their oldest rows, built when it is needed. It lacks rows that are newer than `through`.
    private var ages: (heap: Heap<Age>, through: Int64) = (Heap(), .min)
    /// The keys of the lanes whose deferred rows are to be read.
    private var refills = Deque<UInt64>()
    private var deferringLanes = 0
    /// The rows in memory that wait for an earlier batch of their lane.
    private(set) var heldRows = 0
    /// No row is older.
    private(set) var oldestBound = Int64.max

    init(_ settings: WorkerSettings, _ ledger: RowLedger, _ destinations: Destinations) {
        self.settings = settings
        self.ledger = ledger
        self.destinations = destinations
    }

    var count: Int { lanes.count }

    // MARK: Arrivals

    /// - Returns: false if the row has to wait until earlier ones have left.
    func append(_ frame: RowFrame, queuedAt: Int64) -> Bool {
        // Rows of one client may have two keys then.
        guard ledger.foreignRows == 0 || frame.header.flags.contains(.hasForeignKey) else { return false }
        let destination = destination(of: frame)
        let lane = lane(key(of: frame, destination))
        guard lane.deferred.isEmpty || Self.isDeferrable(frame) else { return false }
        let time = stamp(queuedAt)
        if lane.deferred.isEmpty {
            push(QueuedRow(frame: ledger.copy(frame), queuedAt: time, destination: destination), to: lane)
        } else if case let span = Self.span(of: frame, time), !lane.deferred[lane.deferred.count - 1].join(span) {
            lane.deferred.append(span)
        }
        return true
    }

    /// Makes the rows of a batch that has been sent before a batch again.
    /// - Returns: false, and changes nothing, if that would overtake rows or the settings no longer allow that batch.
    func restore(_ chunk: RowChunk, queuedAt: Int64, into delivery: Delivery) -> Bool {
        var isPossible = true
        chunk.buffer.forEachFrame { frame in
            let row = QueuedRow(frame: frame, queuedAt: queuedAt, destination: destination(of: frame))
            if !delivery.takes(row, settings.batch) || isOrdered && lanes[key(of: frame, row.destination)] != nil {
                isPossible = false
            }
            delivery.append(row)
        }
        let rows = isPossible ? delivery.rows : []
        delivery.replaceRows(
            with: rows.map { QueuedRow(frame: ledger.copy($0.frame), queuedAt: queuedAt, destination: $0.destination) })
        if isOrdered { for row in delivery.rows { lane(key(of: row.frame, row.destination)).isHeld = true } }
        return isPossible
    }

    private var isOrdered: Bool { settings.order.isOrdered }

    private func stamp(_ time: Int64) -> Int64 {
        newest = max(newest + 1, time)
        oldestBound = min(oldestBound, newest)
        return newest
    }

    private func destination(of frame: RowFrame) -> UInt64 {
        let header = frame.header
        guard settings.batchesAreRequests, header.targetLength > 0 || header.headersLength > 0 else { return 0 }
        return stableHash(frame.headers, seed: stableHash(frame.target)) | 1
    }

    private func key(of frame: RowFrame, _ destination: UInt64) -> UInt64 {
        settings.order.hasKeys ? frame.header.orderKey : isOrdered ? 0 : destination
    }

    private func lane(_ key: UInt64) -> Lane {
        if let last, last.key == key { return last }
        if let known = lanes[key] {
            last = known
            return known
        }
        let made = spare.popLast() ?? Lane()
        made.key = key
        lanes[key] = made
        last = made
        return made
    }

    private func push(_ row: QueuedRow, to lane: Lane) {
        lane.rows.append(row)
        lane.bytes += row.frame.length
        if lane.isHeld { heldRows += 1 }
        if lane.rows.count > 64 { lane.isLarge = true }
        if let listed = lane.listedAt {
            destinations.change(listed).ready.count(rows: 1, bytes: row.frame.length)
        } else {
            list(lane)
        }
    }

    private func list(_ lane: Lane) {
        guard !lane.isHeld, let key = lane.rows.first?.destination else { return }
        destinations.change(key).ready.append(lane, at: key)
    }

    /// Changes a lane's rows or its hold, and puts it where it belongs afterwards.
    @inline(__always)
    private func edit(_ lane: Lane, _ body: () -> Void) {
        if let listed = lane.listedAt { destinations.change(listed).ready.remove(lane) }
        let wasDeferring = !lane.deferred.isEmpty
        if lane.isHeld { heldRows -= lane.rows.count }
        body()
        if lane.isHeld { heldRows += lane.rows.count }
        if wasDeferring == lane.deferred.isEmpty { deferringLanes += wasDeferring ? -1 : 1 }
        list(lane)
        if !lane.deferred.isEmpty {
            if lane.bytes <= share / 2, !exchange(&lane.awaitsRefill, with: true) { refills.append(lane.key) }
        } else if lane.rows.isEmpty, !lane.isHeld, settings.order.hasKeys || lane.key != 0 {
            lanes[lane.key] = nil
            if last === lane { last = nil }
            lane.awaitsRefill = false
            if spare.count < 1024, !lane.isLarge { spare.append(lane) }
        }
    }

    // MARK: Batches

    /// Moves ready rows of a destination into an empty batch.
    func fill(_ delivery: Delivery, from destination: Destination) {
        var passed: Lane?
        var passes = 0
        while delivery.rows.count < settings.batch.maxMessages, passes < 64, let lane = destination.ready.first,
            lane !== passed
        {
            let count = delivery.rows.count
            edit(lane) {
                while let row = lane.rows.first, delivery.takes(row, settings.batch) {
                    delivery.append(lane.rows.removeFirst())
                    lane.bytes -= row.frame.length
                    lane.isHeld = isOrdered
                }
            }
            guard delivery.rows.count == count else { continue }
            passed = passed ?? lane
            passes += 1
        }
    }

    /// Lets the lanes of these rows give again, unless they have a row among the others. The frames must still be valid.
    func release(_ rows: [QueuedRow], except others: [QueuedRow] = []) {
        guard isOrdered else { return }
        let held = others.isEmpty ? [] : Set(others.map { key(of: $0.frame, $0.destination) })
        var previous: UInt64?
        for row in rows {
            let key = key(of: row.frame, row.destination)
            guard exchange(&previous, with: key) != key, !held.contains(key), let lane = lanes[key] else { continue }
            edit(lane) { lane.isHeld = false }
        }
    }

    /// Returns the last rows of a batch to the front of their lanes.
    func putBack(_ rows: [QueuedRow]) {
        for row in rows.reversed() {
            let lane = lane(key(of: row.frame, row.destination))
            edit(lane) {
                lane.rows.prepend(row)
                lane.bytes += row.frame.length
            }
            oldestBound = min(oldestBound, row.queuedAt)
        }
        ages = (Heap(), .min)
    }

    // MARK: Ages

    /// The lane with the oldest row.
    func oldest() -> Lane? {
        while true {
            if ages.heap.min?.time ?? .max > ages.through {
                ages = (
                    Heap(lanes.values.compactMap { lane in lane.oldest.map { Age(time: $0, key: lane.key) } }), .max
                )
                ages.through = max(newest, ages.heap.max?.time ?? .min)
            }
            guard let first = ages.heap.min else {
                oldestBound = .max
                return nil
            }
            let lane = lanes[first.key]
            if lane?.oldest == first.time {
                oldestBound = first.time
                return lane
            }
            ages.heap.removeMin()
            if let time = lane?.oldest { ages.heap.insert(Age(time: time, key: first.key)) }
        }
    }

    /// Ends a lane's first row. Without one in memory, it drops the first span for lack of room.
    /// - Parameter end: passes the row to the ledger.
    func endFirst(of lane: Lane, _ end: (RowFrame) -> Void) {
        edit(lane) {
            guard let frame = lane.rows.popFirst()?.frame else { return ledger.drop(lane.deferred.removeFirst()) }
            lane.bytes -= frame.length
            end(frame)
            ledger.release(frame)
        }
    }

    /// Empties it. The caller takes over the frames, which are in their order.
    func removeAll() -> [QueuedRow] {
        let all = exchange(&lanes, with: [:]).values
        for span in all.lazy.flatMap(\.deferred) { ledger.withdraw(span) }
        return all.sorted { ($0.oldest ?? 0, $0.key) < ($1.oldest ?? 0, $1.key) }.flatMap(\.rows)
    }

    // MARK: Deferred rows

    /// The bytes in memory that a lane with deferred rows may have.
    private var share: Int { share(among: deferringLanes) }

    private func share(among count: Int) -> Int {
        min(settings.memoryBytes / 4 / max(1, count), max(1 << 20, settings.batch.maxBytes))
    }

    private static func isDeferrable(_ frame: RowFrame) -> Bool {
        frame.place.isStored && !frame.header.flags.contains(.hasForeignKey)
    }

    private static func span(of frame: RowFrame, _ time: Int64) -> RowSpan {
        RowSpan(frame.place, use: frame.use, bytes: frame.length, queuedAt: time)
    }

    /// Frees the memory of the stored rows that lanes have beyond their share.
    func deferRows() {
        let share = share(among: lanes.count)
        for lane in lanes.values.filter({ $0.bytes > share && $0.rows.count > 1 }).sorted(by: { $0.key < $1.key }) {
            edit(lane) {
                var rows: [QueuedRow] = []
                while lane.rows.count > 1, lane.bytes > share, let row = lane.rows.last, Self.isDeferrable(row.frame) {
                    rows.append(lane.rows.removeLast())
                    lane.bytes -= row.frame.length
                }
                var spans: [RowSpan] = []
                for row in rows.reversed() {
                    let span = Self.span(of: row.frame, row.queuedAt)
                    if spans.isEmpty || !spans[spans.count - 1].join(span) { spans.append(span) }
                    ledger.release(row.frame)
                }
                lane.deferred.prepend(contentsOf: spans)
                // A copy, to free the capacity.
                lane.rows = Deque(Array(lane.rows))
            }
        }
    }

    var wantsRefill: Bool { !refills.isEmpty }

    /// Has a lane's next rows read before those of the others.
    func hurryRefill(of lane: Lane) { if refills.first != lane.key { refills.prepend(lane.key) } }

    /// The deferred rows to read next. ``didRefill(_:)`` is to follow for each lane.
    func nextRefills(maxBytes: Int) -> [(lane: UInt64, span: RowSpan)] {
        var parts: [(lane: UInt64, span: RowSpan)] = []
        var seen: Set<UInt64> = []
        var room = maxBytes
        while room > 0, let key = refills.popFirst() {
            guard let lane = lanes[key], seen.insert(key).inserted else { continue }
            if lane.deferred.isEmpty { lane.awaitsRefill = false }
            var bytes = lane.bytes
            for span in lane.deferred {
                parts.append((key, span))
                bytes += span.bytes
                room -= span.bytes
                if bytes >= share || room <= 0 { break }
            }
        }
        return parts
    }

    /// Replaces a lane's first span with its rows, unless it has changed since it was asked for.
    /// - Parameter frames: gives each of them to its argument.
    func refill(_ key: UInt64, _ span: RowSpan, frames: ((RowFrame) -> Void) -> Void) {
        guard let lane = lanes[key], lane.deferred.first?.hasSameRows(as: span) == true else { return }
        edit(lane) {
            lane.deferred.removeFirst()
            frames { frame in
                lane.rows.append(
                    QueuedRow(frame: ledger.copy(frame), queuedAt: span.queuedAt, destination: destination(of: frame)))
                lane.bytes += frame.length
            }
        }
    }

    func didRefill(_ key: UInt64) {
        if let lane = lanes[key] { edit(lane) { lane.awaitsRefill = false } }
    }
}
