import Archive
import Control
import Topics

/// What the archives were recording at the time of a traced message. [ADR-0052]
struct TraceCoverage {
    private static let noArchive =
        "No archive is running. To record messages, write `archive: {flow: {}}` into a rule file."
    private static let noArrival = "Its publishing is not in the archive"

    /// The causes that a change of the archive's keys removes.
    private static let unconfigured: Set<CoverageGap.Cause> = [
        .topicNotRecorded, .topicPartlyRecorded, .eventNotRecorded, .selective,
    ]

    private let coverage: SearchCoverage
    private let filter: ArchiveFilter
    /// The deleted trace files that would have the message's record.
    private var lostRecords: [CoverageGap] = []

    /// Asks all nodes. Blocks.
    /// - Parameter isArchived: whether its arrival was found.
    init(_ trace: MessageTrace, isArchived: Bool, _ plane: ControlPlane) throws {
        var filter = ArchiveFilter()
        filter.id = trace.id
        filter.topic = trace.topic
        self.filter = filter
        coverage = try ArchiveInventory(
            .init(filter: filter, settles: !isArchived, checksFiles: !isArchived), plane, .local("trace"),
            excluding: Set(trace.missingNodes).subtracting([plane.nodeName]), listsObjects: !isArchived
        ).coverage
    }

    /// Whether the lack of a record shows that no rule saw the message. Version 0.2 wrote no records, and trace files may have
    /// been deleted. Blocks. [ADR-0051]
    mutating func omitsEmptyRecord(of arrival: ArchivedMessage, _ plane: ControlPlane) throws -> Bool {
        guard coverage.isRecording(on: arrival.node, at: arrival.timestamp) else { return false }
        var records = ArchiveFilter()
        records.series = .trace
        records.since = arrival.timestamp
        records.until = arrival.timestamp + 1
        let inventory = try ArchiveInventory(
            .init(filter: records, settles: false, checksFiles: true), plane, .local("trace"), excluding: [],
            listsObjects: true)
        lostRecords = inventory.coverage.check(records).gaps.filter { $0.cause == .deleted }.map(\.withMessage)
        return lostRecords.isEmpty
    }

    /// Whether the archives recorded that event for the topic when the message arrived.
    func records(_ event: String, of topic: String) -> Bool {
        var filter = filter
        filter.events = [event]
        filter.topic = topic
        let check = coverage.check(filter)
        guard !check.isKnown else { return !check.gaps.contains { Self.unconfigured.contains($0.cause) } }
        // For a message from an earlier version, the present is the best guess.
        return coverage.recordings(of: nil).filter { $0.state == .recording }.flatMap(\.events).contains {
            $0.event == event && FilterRelation.cover($0.topics ?? [topic], topic)
        }
    }

    /// Adds to the trace's notes and sets its `coverage`.
    /// - Parameter rows: all that the archives have of the message.
    func explain(_ rows: [ArchivedMessage], in trace: inout MessageTrace) {
        let arrival = rows.first(where: \.isArrival)
        var gaps = AnswerCoverage(coverage, filter).gaps(isEmpty: arrival == nil)
        if let arrival, mayLackSteps(after: arrival, rows, trace) {
            gaps += AnswerCoverage.interruptions(in: coverage, of: filter, since: arrival.timestamp)
        }
        gaps += lostRecords
        if arrival == nil {
            trace.notes.append(gaps.isEmpty ? unexplainedAbsence(trace, hasRows: !rows.isEmpty) : Self.noArrival + ".")
        } else if let topic = arrival?.topic, arrival?.event == RecordedEvent.publish,
            !rows.contains(where: { $0.event == "message.dropped" }), !records("message.delivered", of: topic)
        {
            trace.notes.append(
                "Deliveries to subscribers are not recorded. To record them, give the archive `deliveries` with a filter for \(topic)."
            )
        }
        trace.coverage = gaps
        trace.notes += gaps.map(\.message)
    }

    /// Whether an archive would have recorded more of it, had it not been interrupted later.
    private func mayLackSteps(after arrival: ArchivedMessage, _ rows: [ArchivedMessage], _ trace: MessageTrace) -> Bool
    {
        if trace.steps.contains(where: { $0.stage != .subscriber && $0.outcome == "not recorded" }) { return true }
        // Nothing follows the drop of a message without subscribers.
        return !rows.contains { $0.event == "message.dropped" }
            && ["delivery.dropped", "message.delivered"].contains { records($0, of: arrival.topic) }
    }

    private func unexplainedAbsence(_ trace: MessageTrace, hasRows: Bool) -> String {
        guard hasRows || coverage.recordings(of: nil).contains(where: { $0.state == .recording }) else {
            return Self.noArchive
        }
        guard filter.publishedAt.map({ (1..<1 << 48).contains($0) }) == true, coverage.check(filter).isKnown,
            trace.missingNodes.isEmpty, trace.gaps.isEmpty, trace.steps.isEmpty
        else { return Self.noArrival + ": no archive's `trigger` matched its topic, or retention has deleted it." }
        return Self.noArrival + ", although all topics without a leading $ were archived at the time in its id."
    }
}
