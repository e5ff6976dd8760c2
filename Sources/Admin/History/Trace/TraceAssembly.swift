import Archive
import Broker
import Buffers
import Control
import Dispatcher

/// Puts a message's trace together from the archive and from what each node has of it at present. Blocks.
struct TraceAssembly {
    private typealias Step = MessageTrace.Step

    private let plane: ControlPlane
    private var trace: MessageTrace
    private var rows: TraceSearch.Rows
    private let state: StateSteps
    private let validations: ValidationSteps
    private let coverage: TraceCoverage
    /// Whether its lack of a record shows that no rule saw it.
    private let hadNoRules: Bool
    /// Whether the archive has the rules' results. Otherwise the active rules are evaluated again.
    private let isRecorded: Bool
    private let live: Gathered<MessageTrace>

    static func trace(of id: String, _ plane: ControlPlane, _ caller: Caller) throws -> MessageTrace {
        var assembly = try TraceAssembly(id, plane, caller)
        try assembly.assemble()
        var trace = assembly.trace
        trace.payloadDecoded = assembly.rows.contentJSON.flatMap { plane.payloadViewer(for: caller)?.decoded(row: $0) }
        return trace
    }

    /// Reads the archive, and then asks the nodes.
    private init(_ id: String, _ plane: ControlPlane, _ caller: Caller) throws {
        var trace = MessageTrace(id: id)
        let rows = try TraceSearch.rows(&trace, plane)
        trace.topic = (rows.arrival ?? rows.messages.first)?.topic
        let evidence = StateEvidence(trace, plane, caller)
        let state = try StateSteps(id, records: evidence.records(of: id), evidence: evidence) {
            plane.rules.definitions.rule($0)?.state != nil
        }
        trace = evidence.trace
        var coverage = try TraceCoverage(trace, isArchived: rows.arrival != nil, plane)
        let isWhole = trace.missingNodes.isEmpty && trace.gaps.isEmpty && trace.notes.isEmpty
        let hasRecord = state.records.contains { $0.event == "rules" }
        let hadNoRules =
            try !hasRecord && isWhole && rows.arrival.map { try coverage.omitsEmptyRecord(of: $0, plane) } == true
        isRecorded = hasRecord || hadNoRules || state.isRow
        let probe = TraceOperations.Probe(
            id: id, topic: trace.topic, isRecorded: isRecorded, publishedAt: rows.arrival?.timestamp)
        live = try plane.gather(TraceOperations.here, probe, as: caller)
        self.plane = plane
        self.trace = trace
        self.rows = rows
        self.state = state
        validations = ValidationSteps(state.records, showsFaults: caller.seesPayloads)
        self.coverage = coverage
        self.hadNoRules = hadNoRules
    }

    private var presences: [MessagePresence] { live.values.compactMap(\.presence) }
    private var liveSteps: [Step] { live.values.flatMap(\.steps) }

    private mutating func assemble() throws {
        if hadNoRules, let topic = trace.topic { trace.notes += laterRules(of: topic) }
        let recorded = try ruleSteps()
        let waiting = rows.arrival == nil ? presences.lazy.compactMap(ArrivalSteps.waiting).first : nil
        trace.topic = trace.topic ?? waiting?.topic
        let subscribers = try subscriberSteps(
            isForwarded: recorded.isForwarded || state.steps.contains { $0.stage == .sink }, isInState: state.isTaken)
        trace.steps = ArrivalSteps.steps(rows.messages, rules: recorded.rules) + (waiting.map { [$0.step] } ?? [])
        trace.steps += validations.steps + addingAttempts(to: recorded.steps) + state.steps + subscribers
        let isUnpublished =
            waiting != nil || validations.isRejected
            || rows.arrival == nil && rows.messages.contains(where: \.isDroppedUnpublished)
        trace.recorded = isRecorded || isUnpublished
        if isRecorded || isUnpublished {
            trace.skippedRules = []
        } else if let arrival = rows.arrivalJSON {
            ReevaluatedSteps.addRules(for: arrival, to: &trace, plane)
        }
        trace.steps = Step.Stage.allCases.flatMap { stage in trace.steps.filter { $0.stage == stage } }
        trace.missingNodes = missingNodes
        trace.notes += recorded.notes + state.notes + live.values.flatMap(\.notes)
        if !isUnpublished, !state.isRow { coverage.explain(rows.messages, in: &trace) }
    }

    /// A member that has handed over its archive has given its sessions and rows to others too.
    private var missingNodes: [String] {
        let stopped = Set(plane.archiveCopier?.absent.filter { $0.isFinal && $0.endedAt == nil }.map(\.node) ?? [])
        return Set(trace.missingNodes + live.missingNodes.filter { !stopped.contains($0) }).sorted()
    }

    // MARK: Rules and actions

    private mutating func ruleSteps() throws -> RecordedSteps {
        let recorded = ruleSteps(from: state.records)
        guard recorded.steps.contains(where: { $0.outcome == "not recorded" }) else { return recorded }
        // A row may have left its queue since the records were read.
        let records = try TraceSearch.records(&trace, plane)
        return ruleSteps(from: records)
    }

    private func ruleSteps(from records: [ArchivedRecord]) -> RecordedSteps {
        RecordedSteps(
            records, versions: plane.rules.active.sqlVersions, queues: live.values.flatMap { $0.queues ?? [] },
            deadLetters: liveSteps.filter { $0.outcome == TraceResult.deadLetter.rawValue }, hadNoRules: hadNoRules)
    }

    /// For a message without records, the sinks' latest requests are shown instead.
    private func addingAttempts(to steps: [Step]) -> [Step] {
        let settled = Set(
            steps.filter { $0.stage == .sink && $0.outcome == TraceResult.delivered.rawValue }.map(\.subject))
        let attempts = liveSteps.filter {
            $0.stage == .sink && $0.outcome != TraceResult.deadLetter.rawValue && !settled.contains($0.subject)
        }
        let attempted = Set(attempts.map(\.subject))
        return steps.filter { $0.outcome != "not recorded" || !attempted.contains($0.subject) } + attempts
    }

    private func laterRules(of topic: String) -> [String] {
        let rules = TopicSubscribers(plane.node).rules(of: topic).prefix(20).joined(separator: ", ")
        guard !rules.isEmpty else { return [] }
        return [
            "These rules take its topic at present, but did not when it arrived: \(rules)."
        ]
    }

    // MARK: Subscribers

    private mutating func subscriberSteps(isForwarded: Bool, isInState: Bool) throws -> [Step] {
        var subscribers = SubscriberSteps(
            rows: rows, holders: liveSteps.filter { $0.stage == .subscriber }, presences: presences,
            downNodes: live.missingNodes, recording: recording, isForwarded: isForwarded, isInState: isInState,
            now: plane.node.runtime.read().wall)
        let steps = subscribers.steps
        guard steps.contains(where: { $0.outcome == "not recorded" }) else { return steps }
        // The message may have left a session since the rows were read.
        rows = try TraceSearch.rows(&trace, plane)
        subscribers.rows = rows
        return subscribers.steps
    }

    private var recording: SubscriberSteps.Recording {
        guard let topic = trace.topic else { return SubscriberSteps.Recording() }
        return SubscriberSteps.Recording(
            hasDeliveries: coverage.records("message.delivered", of: topic),
            hasDrops: coverage.records("delivery.dropped", of: topic),
            isConsumed: TopicSubscribers(plane.node).isConsumed(topic))
    }
}
