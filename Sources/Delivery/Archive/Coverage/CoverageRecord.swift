/// What one node has recorded in one archive, from when to when, and what it has lost. Its size is bounded. Times are
/// milliseconds since 1970. [ADR-0052]
package struct CoverageRecord: Sendable, Hashable, Codable {
    package enum State: String, Sendable, Codable, CaseIterable {
        case recording, disabled, removed
        case cannotRun = "cannot_run"
        /// Only the first periods have one of the following states. In this one, the node had received nothing yet.
        case idle
        case notStarted = "not_started"
        /// A version without coverage records ran the archive.
        case unknown
        case forgotten

        var hasBegun: Bool { self != .idle && self != .notStarted }
        var hasEvents: Bool { [.recording, .disabled, .removed, .cannotRun].contains(self) }
    }

    /// It lasts until the next one. A stop of the node does not end it, since a stopped node receives nothing.
    package struct Period: Sendable, Hashable, Codable {
        package var since: Int64
        package let state: State
        /// What the archive records, or would record if it ran.
        package let events: [RecordedEvent]
    }

    private static let maxPeriods = 64
    /// The events and filters of all periods, unless the last two have more.
    private static let maxEntries = 1000
    private static let maxLosses = 64
    /// Losses of one cause with less between them are one.
    private static let lossDistance: Int64 = 1000

    package internal(set) var archive: String
    package let node: String
    package private(set) var periods: [Period]
    /// In a report, they include the rows that are still queued.
    package var losses: [CoverageGap] = []
    package var files = FileLedger()
    package var traceFiles = FileLedger()
    /// By key of `retention`, the newest row that it has deleted.
    var deletedUntil: [String: Int64] = [:]
    /// The ids of the actions that last wrote it.
    package var actions: [String] = []
    /// No earlier row is still queued.
    package var writtenUntil: Int64
    /// Whether a crash would lose queued rows.
    package var isVolatile = false
    /// When the node's data directory was created.
    package var nodeCreatedAt: Int64?

    /// - Parameter earlier: the state before `now`.
    package init(archive: String, node: String, earlier: State, now: Int64) {
        assert(!earlier.hasEvents, "Nothing is known of an archive's events before its record begins.")
        self.archive = archive
        self.node = node
        periods = [Period(since: 0, state: earlier, events: [])]
        writtenUntil = now
    }

    /// Begins a period, unless nothing has changed.
    /// - Parameters:
    ///   - events: nil for those of the last period.
    ///   - change: when the rules changed. What was recorded only before or only afterwards counts as not recorded in it.
    ///   - idleSince: set if the node has received nothing since then, so that it has missed nothing either. A disabled
    ///     period stays, since the node may have published delayed messages in it.
    package mutating func enter(
        _ state: State, events: [RecordedEvent]?, during change: ClosedRange<Int64>, idleSince: Int64? = nil
    ) {
        guard let last = periods.last, case let events = events ?? last.events,
            last.state != state || last.events != events
        else { return }
        let isWider =
            state == .recording && (last.state != .recording || last.events.allSatisfy { $0.isCovered(by: events) })
        var since = max(last.since, isWider ? change.upperBound : change.lowerBound)
        while let idleSince, state == .recording, periods.count > 1, let start = periods.last?.since,
            start >= idleSince,
            periods.last?.state != .disabled
        {
            since = periods.removeLast().since
        }
        guard periods.last?.state != state || periods.last?.events != events else { return }
        periods.append(Period(since: since, state: state, events: events))
        while periods.count > Self.maxPeriods || periods.count > 3 && entryCount > Self.maxEntries {
            periods.replaceSubrange(0...1, with: [Period(since: 0, state: .forgotten, events: [])])
        }
    }

    private var entryCount: Int { periods.flatMap(\.events).reduce(0) { $0 + max(1, $1.topics?.count ?? 1) } }

    /// - Returns: false if it only extends a known loss.
    @discardableResult
    package mutating func add(loss: CoverageGap) -> Bool {
        if let index = losses.lastIndex(where: { $0.cause == loss.cause && $0.isNear(loss, within: Self.lossDistance) })
        {
            losses[index].merge(loss)
            return false
        }
        losses.append(loss)
        if losses.count > Self.maxLosses { mergeOldestLosses() }
        return true
    }

    /// It makes a gap less precise, and never hides one.
    private mutating func mergeOldestLosses() {
        for later in losses.indices {
            guard let earlier = losses[..<later].firstIndex(where: { $0.cause == losses[later].cause }) else {
                continue
            }
            let merged = losses.remove(at: later)
            return losses[earlier].mergeDistant(merged)
        }
    }

    subscript(series: ArchiveSeries) -> FileLedger {
        get { series == .rows ? files : traceFiles }
        set { if series == .rows { files = newValue } else { traceFiles = newValue } }
    }

    /// The record of a node that received nothing before that time.
    func idle(before time: Int64) -> CoverageRecord {
        guard periods.first?.state == .notStarted, time > 0 else { return self }
        var record = self
        let hasGap = periods.dropFirst().first?.since ?? .max > time
        record.periods.replaceSubrange(
            0...0,
            with: [Period(since: 0, state: .idle, events: [])]
                + (hasGap ? [Period(since: time, state: .notStarted, events: [])] : []))
        return record
    }

    /// The period at that time, and its end.
    func period(at time: Int64) -> (period: Period, until: Int64?)? {
        periods.lastIndex { $0.since <= time }.map { (periods[$0], periods.dropFirst($0 + 1).first?.since) }
    }
}
