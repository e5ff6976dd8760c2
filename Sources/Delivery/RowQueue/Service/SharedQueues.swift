/// A core's picture of the shared log: its catalog, and which streams belong to which queue. Confined to the queues' thread.
final class SharedQueues {
    /// Milliseconds after which a check-in is repeated. A checkpoint may have removed it unseen.
    private static let checkInTimeout: Int64 = 1000

    /// See ``SharedRowLog/Events``, like the next.
    private(set) var opening: Int?
    private(set) var isLeading = false
    private(set) var control: ControlLog
    /// How reading the control queue went last; nil until it has been read from this store.
    private(set) var result: ReadResult?
    private(set) var contents = LogContents()
    /// By id.
    private(set) var streams: [UInt64: RowStream] = [:]
    private(set) var ends: [UInt64: UInt64] = [:]
    /// The streams that the catalog does not name, and whether the store had them when it was opened.
    private(set) var unknown: [(stream: RowStream, isInitial: Bool)] = []

    private let log: SharedRowLog
    private let run: UInt64
    private var initial: Set<UInt64> = []
    private var entryIndexes: [StreamName: Int] = [:]
    private var keys: [UInt64: UInt64] = [:]
    private var isOutdated = false
    private var checkIns: (last: UInt64, isWanted: Bool, sentAt: Int64) = (0, false, 0)

    init(_ log: SharedRowLog, run: UInt64) {
        self.log = log
        self.run = run
        control = ControlLog(run: run)
    }

    var catalog: QueueCatalog { contents.catalog }
    var hasData: Bool { !ends.isEmpty }
    /// The catalog can be relied on, though it may be a moment behind.
    var isReadable: Bool { result == .complete || result == .pending }

    func entry(of stream: StreamName) -> QueueCatalog.Entry? { entryIndexes[stream].map { catalog.entries[$0] } }

    /// Whether an upgrade's backlog has no queue yet, so that newer rows could overtake it.
    var awaitsAdoption: Bool {
        unknown.contains { $0.isInitial && $0.stream.name.isReleased && [$0.stream].size(in: log).rows > 0 }
    }

    /// - Returns: whether more than the number of rows has changed, and the keys of the queues that have new rows.
    func absorb(_ events: SharedRowLog.Events) -> (isChanged: Bool, grown: Set<UInt64>) {
        let before = (result, control.checkedIn, isLeading)
        if events.opening != opening { reset(to: events) }
        isLeading = events.isLeading
        var isSignalled = false
        for (id, (name, end)) in events.grown {
            ends[id] = end
            if name == ReservedQueue.pauseSignal { isSignalled = true }
            guard streams[id] == nil, let stream = StreamName(name[...]) else { continue }
            streams[id] = RowStream(id: id, name: stream)
            isOutdated = true
        }
        if opening != nil { followControl() }
        let isChanged = isOutdated || isSignalled || before != (result, control.checkedIn, isLeading)
        if isOutdated { assignStreams() }
        return (isChanged, Set(events.grown.keys.compactMap { keys[$0] }))
    }

    private func reset(to events: SharedRowLog.Events) {
        opening = events.opening
        control.reset()
        result = nil
        streams = [:]
        ends = [:]
        initial = Set(events.grown.keys)
        isOutdated = true
    }

    private func followControl() {
        guard let id = log.queueID(named: ReservedQueue.control), let end = ends[id] else { return result = .complete }
        guard control.next < end else { return }
        let outcome = control.follow(id, to: end, in: log)
        if outcome != .pending || result != nil && control.next > 0 { result = outcome }
        if control.catalog != catalog { isOutdated = true }
    }

    /// Whether the control queue has records that could not be read yet.
    var isBehind: Bool {
        opening != nil && log.queueID(named: ReservedQueue.control).flatMap { ends[$0] } ?? 0 > control.next
    }

    private func assignStreams() {
        isOutdated = false
        contents = LogContents(catalog: control.catalog)
        entryIndexes = [:]
        for (index, entry) in catalog.entries.enumerated() { for name in entry.streams { entryIndexes[name] = index } }
        keys = [:]
        unknown = []
        for stream in streams.values.sorted(by: { $0.id < $1.id }) {
            guard let key = entry(of: stream.name)?.key else {
                unknown.append((stream, initial.contains(stream.id)))
                continue
            }
            keys[stream.id] = key
            contents.streams[key, default: []].append(stream)
        }
    }

    func forgetDropped() {
        let dropped = log.store.withStore { store in streams.values.filter { store.queue($0.id) == nil } } ?? []
        for stream in dropped {
            streams[stream.id] = nil
            ends[stream.id] = nil
            log.forget(queueNamed: stream.name.bytes, id: stream.id)
        }
        if !dropped.isEmpty { assignStreams() }
    }

    // MARK: Check-ins

    /// - Returns: the number that ``ControlLog/checkedIn`` reaches when this copy has all that was committed or submitted here.
    func requestCheckIn() -> UInt64 {
        checkIns.isWanted = true
        return checkIns.last + 1
    }

    var awaitsCheckIn: Bool { control.checkedIn < checkIns.last && opening != nil }

    func sendCheckIn(now: Int64) {
        let isOverdue =
            awaitsCheckIn && log.conditions.contains(.served) && now - checkIns.sentAt >= Self.checkInTimeout
        guard checkIns.isWanted || isOverdue && isReadable else { return }
        checkIns = (checkIns.last + 1, false, now)
        let batch = RowLogBatch()
        ControlRecord.checkIn(run: run, number: checkIns.last).append(to: batch)
        log.submit(batch)
    }
}
