import Topics

/// Compares what a search asks for with what the nodes have recorded. It does no I/O. Times are milliseconds since 1970.
///
/// Each node's time is cut wherever one of its archives changes. In each slice, a row is covered if an archive without a
/// loss has recorded it. [ADR-0052]
package struct CoverageCheck {
    /// Rows that a search asks for.
    package struct Question: Sendable {
        /// Nil for whatever is recorded, like the next.
        let event: String?
        let topic: String?

        /// Those of the recorded rows that it asks for. A topic alone asks for messages, and not for clients' events.
        fileprivate func rows(of recorded: RecordedEvent) -> RecordedEvent? {
            event == nil && topic != nil && !recorded.isAboutMessages
                ? nil : recorded.limited(toEvent: event, topic: topic)
        }
    }

    /// The records of one data directory.
    package struct Node {
        let name: String
        let records: [CoverageRecord]
        /// Nil while it runs.
        let end: Int64?

        package init(_ name: String, records: [CoverageRecord], end: Int64? = nil) {
            self.name = name
            self.records = records
            self.end = end
        }
    }

    /// An archive during one slice.
    private struct Slice {
        let archive: String
        let period: CoverageRecord.Period
        let until: Int64?
        let losses: [CoverageGap]
    }

    private struct Finding: Hashable {
        var gap: CoverageGap
        let isHint: Bool
    }

    /// Nodes apply a change at slightly different times.
    private static let nodeDistance: Int64 = 1000
    /// Of one kind. Older ones are merged.
    private static let maxPeriods = 5

    /// What the answer lacks.
    package private(set) var gaps: [CoverageGap] = []
    /// What the search has not asked for by name. It matters only if nothing is found.
    package private(set) var hints: [CoverageGap] = []
    /// The gaps, and the time before the archives began, before distant ones are merged.
    package private(set) var periods: [CoverageGap] = []
    /// When the first of the archives began; nil if that is unknown.
    package private(set) var start: Int64?
    /// False if it is unknown what a node recorded in a part of the period.
    package private(set) var isKnown = true

    private let questions: [Question]
    private let period: Range<Int64>
    private var findings: Set<Finding> = []

    /// - Parameter period: it begins at 0 for a search without a start.
    package init(_ questions: [Question], in period: Range<Int64>, nodes: [Node]) {
        self.questions = questions
        self.period = period
        for node in nodes { check(node) }
        noteStart(of: nodes.flatMap(\.records))
        if period.lowerBound > 0 {
            promoteNarrowings(in: nodes.filter { $0.end ?? .max > period.lowerBound }.flatMap(\.records))
        }
        let names = Set(nodes.map(\.name))
        periods = findings.filter { !$0.isHint || $0.gap.cause == .notStarted }.map(\.gap)
        gaps = Self.merged(findings.filter { !$0.isHint }.map(\.gap), nodes: names)
        hints = Self.merged(findings.filter(\.isHint).map(\.gap), nodes: names).filter { [gaps] hint in
            !gaps.contains(where: hint.isSame)
        }
    }

    private mutating func check(_ node: Node) {
        let changes = node.records.flatMap {
            $0.periods.map(\.since) + $0.losses.flatMap { [$0.since, $0.until].compactMap(\.self) }
        }
        let starts = Set(changes + [0]).filter { $0 >= 0 && $0 < node.end ?? .max }.sorted()
        for (start, next) in zip(starts, starts.dropFirst().map(Optional.some) + [node.end])
        where (start..<(next ?? .max)).overlaps(period) {
            let slices = node.records.compactMap { record in
                record.period(at: start).map {
                    Slice(
                        archive: record.archive, period: $0.period, until: $0.until ?? node.end,
                        losses: record.losses.filter { $0.overlaps(start..<start + 1) })
                }
            }
            if slices.contains(where: { [.unknown, .forgotten].contains($0.period.state) }) { isKnown = false }
            let intact = slices.filter { $0.period.state == .recording && $0.losses.isEmpty }.flatMap(\.period.events)
            // A loss does not change what is configured.
            let since = slices.map(\.period.since).max().flatMap { $0 > 0 ? $0 : nil }
            for question in questions {
                let found =
                    slices.flatMap { interruptions(of: $0, for: question, besides: intact) }
                    + omissions(of: slices, for: question, since: since, until: slices.compactMap(\.until).min())
                for var finding in found {
                    finding.gap.nodes = [node.name]
                    findings.insert(finding)
                }
            }
        }
    }

    /// The archive's losses, and the time in which it did not run, if other archives do not make up for them.
    private func interruptions(of slice: Slice, for question: Question, besides intact: [RecordedEvent]) -> [Finding] {
        let state = slice.period.state
        let cause: CoverageGap.Cause? =
            switch state {
            case .disabled: .disabled
            case .removed: .removed
            case .cannotRun: .cannotRun
            case .forgotten: .forgotten
            case .recording, .idle, .notStarted, .unknown: nil
            }
        guard cause != nil || !slice.losses.isEmpty else { return [] }
        // An archive whose events are unknown may have had any row.
        let wanted =
            slice.period.events.isEmpty && state != .recording
            ? [RecordedEvent(question.event ?? RecordedEvent.publish, topics: question.topic.map { [$0] })]
            : slice.period.events.compactMap(question.rows)
        // Before an archive began, only the deletion of copies concerns it, which the files' own nodes have recorded.
        guard !wanted.allSatisfy({ $0.isCovered(by: intact) }), state != .idle, state != .notStarted else { return [] }
        var found = slice.losses.map { Finding(gap: $0, isHint: false) }
        if let cause {
            let gap = CoverageGap(cause, since: slice.period.since > 0 ? slice.period.since : nil, until: slice.until)
            // A removed archive adds no remark to every later search of the others.
            let isReplaced = state == .removed && slice.until == nil && !intact.isEmpty
            let isVague = question.topic == nil || slice.period.events.isEmpty
            found.append(Finding(gap: gap, isHint: state == .forgotten || isReplaced && isVague))
        }
        for index in found.indices { found[index].gap.archive = slice.archive }
        return found
    }

    /// The rows that no archive was configured to record.
    private func omissions(of slices: [Slice], for question: Question, since: Int64?, until: Int64?) -> [Finding] {
        guard slices.allSatisfy({ ![.idle, .unknown, .forgotten].contains($0.period.state) }) else { return [] }
        guard slices.contains(where: \.period.state.hasEvents) else {
            return [Finding(gap: CoverageGap(.notStarted, since: since, until: until), isHint: period.lowerBound <= 0)]
        }
        let event = question.event ?? RecordedEvent.publish
        guard !RecordedEvent(event, topics: question.topic.map { [$0] }).isCovered(by: slices.flatMap(\.period.events))
        else { return [] }
        let declared = slices.flatMap { slice in
            slice.period.events.compactMap { $0.limited(toEvent: event, topic: question.topic) }.map { (slice, $0) }
        }
        var gap: CoverageGap
        // A source's messages have topics too.
        let hasSources = slices.contains { $0.period.events.contains(where: \.isFromSource) }
        var isHint = question.topic == nil || question.event == nil && hasSources
        if let (slice, selective) = declared.first(where: { $0.0.period.state == .recording && $0.1.condition != nil })
        {
            // A search for several events expects no more than the usual rows.
            guard selective.condition != RecordedEvent.refusals || questions.count == 1 else { return [] }
            gap = CoverageGap(.selective, since: since, until: until, detail: selective.condition)
            gap.archive = slice.archive
            isHint = isHint || selective.condition == RecordedEvent.refusals
        } else {
            let running = slices.filter { $0.period.state == .recording }.flatMap(\.period.events)
            let others = running.filter { $0.event == event }.flatMap { $0.topics ?? [] }
            let common = declared.filter { $0.0.period.state == .recording }.flatMap { $0.1.topics ?? [] }
            // The archive's interruption says it all.
            guard declared.isEmpty || !others.isEmpty else { return [] }
            let cause: CoverageGap.Cause =
                question.topic == nil
                ? (others.isEmpty ? .eventNotRecorded : .topicNotRecorded)
                : common.isEmpty ? .topicNotRecorded : .topicPartlyRecorded
            gap = CoverageGap(cause, since: since, until: until)
            gap.topic = question.topic
            gap.recorded = cause == .eventNotRecorded ? nil : Set(common.isEmpty ? others : common).sorted()
            if cause == .eventNotRecorded { isHint = question.event == nil }
        }
        gap.event = event
        return [Finding(gap: gap, isHint: isHint)]
    }

    /// An answer with rows of a topic suggests that it has all of them, so it names the times in which the topic was left out.
    private mutating func promoteNarrowings(in records: [CoverageRecord]) {
        let recorded = records.flatMap { record in
            record.periods.filter { known in
                known.state == .recording && known.since < period.upperBound
                    && record.period(at: known.since)?.until ?? .max > period.lowerBound
            }
        }
        let topics = Set(
            recorded.flatMap(\.events).filter { $0.event == RecordedEvent.publish }.flatMap { $0.topics ?? [] })
        for finding in findings
        where finding.isHint && finding.gap.cause == .topicNotRecorded && finding.gap.topic == nil {
            guard finding.gap.event == RecordedEvent.publish,
                !topics.allSatisfy({ FilterRelation.cover(finding.gap.recorded ?? [], $0) })
            else { continue }
            findings.remove(finding)
            findings.insert(Finding(gap: finding.gap, isHint: false))
        }
    }

    /// A node that had received nothing has missed nothing, but a search that ends before all archives began cannot tell.
    private mutating func noteStart(of records: [CoverageRecord]) {
        if isKnown { start = records.compactMap { $0.periods.first(where: \.state.hasBegun)?.since }.min() }
        guard let start, period.upperBound <= start, !findings.contains(where: { $0.gap.cause == .notStarted })
        else { return }
        findings.insert(Finding(gap: CoverageGap(.notStarted, since: nil, until: start), isHint: false))
    }

    /// Joins the gaps of adjacent slices and of several nodes. Sorted by time.
    private static func merged(_ gaps: [CoverageGap], nodes: Set<String>) -> [CoverageGap] {
        var all: [CoverageGap] = []
        for group in Dictionary(grouping: gaps, by: \.kind).values {
            var joined: [CoverageGap] = []
            for gap in group.sorted(by: { ($0.since ?? .min, $0.until ?? .max) < ($1.since ?? .min, $1.until ?? .max) })
            {
                if let last = joined.last, last.isNear(gap, within: last.nodes == gap.nodes ? 1 : nodeDistance) {
                    joined[joined.count - 1].merge(gap)
                } else {
                    joined.append(gap)
                }
            }
            while joined.count > maxPeriods {
                let second = joined.remove(at: 1)
                joined[0].mergeDistant(second)
            }
            all += joined
        }
        for index in all.indices where all[index].nodes.map(Set.init) == nodes { all[index].nodes = nil }
        func order(_ gap: CoverageGap) -> (Int64, String) { (gap.since ?? .min, gap.kind.compactMap(\.self).joined()) }
        return all.sorted { order($0) < order($1) }
    }
}
