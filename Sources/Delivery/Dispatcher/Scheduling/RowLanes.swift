import DequeModule
import RowQueue

/// The rows that wait for their first attempt, by order key. A lane gives one batch at a time. When memory is short, a
/// lane that does not move keeps only its first rows there. Confined to the worker's thread. [ADR-0037]
final class RowLanes {
    private let settings: WorkerSettings
    private var limits: BatchSettings
    private let ledger: RowLedger
    private let destinations: Destinations
    private var lanes: [UInt64: Lane] = [:]
    private var last: Lane?
    private var spare: [Lane] = []
    private var ages = LaneAges()
    /// The keys of the lanes whose deferred rows are to be read.
    private var refills = Deque<UInt64>()
    private var deferringLanes = 0
    private var sideLanes = 0
    /// The rows in memory that wait for an earlier batch of their lane.
    private(set) var heldRows = 0

    init(_ settings: WorkerSettings, _ ledger: RowLedger, _ destinations: Destinations) {
        self.settings = settings
        limits = settings.batch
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
        let time = ages.stamp(queuedAt)
        if lane.deferred.isEmpty {
            push(QueuedRow(frame: ledger.copy(frame), queuedAt: time, destination: destination), to: lane)
        } else {
            lane.appendDeferred(Self.span(of: frame, time))
        }
        return true
    }

    /// Makes the rows of a batch that has been sent before a batch again.
    /// - Returns: false, and changes nothing, if that would overtake rows or the settings no longer allow that batch.
    func restore(_ chunk: RowChunk, queuedAt: Int64, into delivery: Delivery) -> Bool {
        var isPossible = true
        chunk.buffer.forEachFrame { frame in
            let row = QueuedRow(frame: frame, queuedAt: queuedAt, destination: destination(of: frame))
            if !delivery.takes(row, limits) || isOrdered && lanes[key(of: frame, row.destination)] != nil {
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

    private func destination(of frame: RowFrame) -> UInt64 {
        let header = frame.header
        guard settings.batchesAreRequests, header.targetLength > 0 || header.headersLength > 0 else { return 0 }
        return stableHash(frame.headers, seed: stableHash(frame.target)) | 1
    }

    private func key(of frame: RowFrame, _ destination: UInt64) -> UInt64 {
        settings.order.hasKeys ? frame.header.orderKey : isOrdered ? 0 : destination
    }

    /// Of a row of a batch.
    func key(of row: QueuedRow) -> UInt64 {
        row.isDiverted ? sideKey(of: row.frame) : key(of: row.frame, row.destination)
    }

    private func sideKey(of frame: RowFrame) -> UInt64 {
        withUnsafeBytes(of: (frame.header.orderKey, settings.stream(frame))) { stableHash($0) }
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
        } else if sideLanes == 0 {
            list(lane)
        } else {
            edit(lane) {}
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
        let canGive = lane.isHeld || divertFirstRows(of: lane)
        if wasDeferring == lane.deferred.isEmpty { deferringLanes += wasDeferring ? -1 : 1 }
        if canGive { list(lane) }
        let blocked = lane.deferred.isEmpty ? lane.blockedLane.take() : nil
        if !lane.deferred.isEmpty {
            if lane.bytes <= share / 2, !exchange(&lane.awaitsRefill, with: true) { refills.append(lane.key) }
        } else if lane.rows.isEmpty, !lane.isHeld, settings.order.hasKeys || lane.key != 0 {
            lanes[lane.key] = nil
            if last === lane { last = nil }
            lane.awaitsRefill = false
            if exchange(&lane.isSide, with: false) { sideLanes -= 1 }
            if spare.count < 1024, !lane.isLarge { spare.append(lane) }
        }
        if let blocked { review(blocked) }
    }

    private func review(_ key: UInt64) { if let lane = lanes[key] { edit(lane) {} } }

    // MARK: Side lanes

    /// Gives each stream of an obstructed batch a lane of its own, which the batch holds instead of its order key's.
    func divert(_ delivery: Delivery) {
        guard settings.order.hasKeys, delivery.rows.contains(where: { !$0.isDiverted }) else { return }
        let rows = delivery.rows
        var diverted = rows
        for index in rows.indices where !exchange(&diverted[index].isDiverted, with: true) {
            let side = lane(sideKey(of: rows[index].frame))
            if !exchange(&side.isSide, with: true) { sideLanes += 1 }
            edit(side) { side.isHeld = true }
        }
        delivery.replaceRows(with: diverted)
        release(rows, except: diverted)
    }

    /// Moves a lane's first rows to the side lanes of their streams, as far as they have one. It is in no list.
    /// - Returns: false if its first row has to wait for that.
    @inline(__always)
    private func divertFirstRows(of lane: Lane) -> Bool {
        while sideLanes > 0, !lane.isSide, let row = lane.rows.first, let side = lanes[sideKey(of: row.frame)] {
            guard side.deferred.isEmpty || Self.isDeferrable(row.frame) else {
                side.blockedLane = lane.key
                return false
            }
            lane.rows.removeFirst()
            lane.bytes -= row.frame.length
            move(row, to: side)
        }
        return true
    }

    private func move(_ row: QueuedRow, to side: Lane) {
        guard side.deferred.isEmpty else {
            side.appendDeferred(Self.span(of: row.frame, row.queuedAt))
            return ledger.release(row.frame)
        }
        if side.rows.isEmpty { ages.add(row.queuedAt, of: side.key) }
        push(row, to: side)
    }

    // MARK: Batches

    /// See ``Sink/batchGrowth``. The limits never shrink.
    func growBatches(by factor: Int) {
        if factor > 1, factor * settings.batch.maxMessages > limits.maxMessages {
            limits.maxMessages = factor * settings.batch.maxMessages
            limits.maxBytes = factor * settings.batch.maxBytes
        }
    }

    /// Moves ready rows of a destination into an empty batch.
    func fill(_ delivery: Delivery, from destination: Destination) {
        var passed: Lane?
        var passes = 0
        while delivery.rows.count < limits.maxMessages, passes < 64, let lane = destination.ready.first,
            lane !== passed
        {
            let count = delivery.rows.count
            move(from: lane, to: delivery)
            guard delivery.rows.count == count else { continue }
            passed = passed ?? lane
            passes += 1
        }
    }

    /// Moves the newest row that may be sent into an empty batch. It is the least likely to be one of a run of bad rows.
    func fill(probe delivery: Delivery, from destination: Destination) {
        guard let lane = destination.ready.last else { return }
        guard !isOrdered else { return move(from: lane, to: delivery, maxRows: 1) }
        edit(lane) {
            let row = lane.rows.removeLast()
            lane.bytes -= row.frame.length
            delivery.append(row)
        }
    }

    @inline(__always)
    private func move(from lane: Lane, to delivery: Delivery, maxRows: Int = .max) {
        edit(lane) {
            while delivery.rows.count < maxRows, divertFirstRows(of: lane), var row = lane.rows.first,
                delivery.takes(row, limits)
            {
                lane.rows.removeFirst()
                row.isDiverted = lane.isSide
                delivery.append(row)
                lane.bytes -= row.frame.length
                lane.isHeld = isOrdered
            }
        }
    }

    /// The lane that a row of a batch holds up.
    func lane(heldBy row: QueuedRow) -> Lane? { isOrdered ? lanes[key(of: row)] : nil }

    /// The number of a lane's first rows in memory that would not overtake a side lane.
    func sendableRows(of lane: Lane) -> Int {
        guard sideLanes > 0, !lane.isSide else { return lane.rows.count }
        return lane.rows.firstIndex { lanes[sideKey(of: $0.frame)] != nil } ?? lane.rows.count
    }

    /// Lets the lanes of these rows give again, unless they have a row among the others. The frames must still be valid.
    func release(_ rows: [QueuedRow], except others: [QueuedRow] = []) {
        guard isOrdered else { return }
        let held = others.isEmpty ? [] : Set(others.map(key(of:)))
        var previous: UInt64?
        for row in rows {
            let key = key(of: row)
            guard exchange(&previous, with: key) != key, !held.contains(key), let lane = lanes[key] else { continue }
            lane.triedRows = 0
            edit(lane) { lane.isHeld = false }
        }
    }

    /// Returns the last rows of a batch to the front of their lanes.
    func putBack(_ rows: [QueuedRow]) {
        for row in rows.reversed() {
            let lane = lane(key(of: row))
            edit(lane) {
                lane.rows.prepend(row)
                lane.bytes += row.frame.length
            }
            ages.add(row.queuedAt, of: lane.key)
        }
    }

    // MARK: Ages

    /// The lane with the oldest row.
    func oldest() -> Lane? { ages.oldest(among: lanes) }

    /// No row is older.
    var oldestBound: Int64 { ages.oldestBound }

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
        let sorted = all.sorted { ($0.oldest ?? 0, $0.key) < ($1.oldest ?? 0, $1.key) }
        return (sorted.filter(\.isSide) + sorted.filter { !$0.isSide }).flatMap(\.rows)
    }

    // MARK: Deferred rows

    /// The bytes in memory that a lane with deferred rows may have.
    private var share: Int { share(among: deferringLanes) }

    private func share(among count: Int) -> Int {
        min(settings.memoryBytes / 4 / max(1, count), max(1 << 20, limits.maxBytes))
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
                while lane.rows.count > max(1, lane.triedRows), lane.bytes > share, let row = lane.rows.last,
                    Self.isDeferrable(row.frame)
                {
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
