import Archive
import Broker
import Buffers
import Dispatcher
import JSONTree
import RowQueue

/// Puts a message's trace together from the archive and from what each node has of it at present.
package enum TraceOperations {
    private typealias Step = MessageTrace.Step

    package struct Probe: ControlMessage {
        package var id: String
        package var topic: String?
        /// Whether to leave out the sinks' latest requests.
        var isRecorded: Bool?
        /// When it went to its subscribers, in milliseconds since 1970.
        var publishedAt: Int64?
    }

    static let all: [any AnyControlOperation] = [message, here, StateEvidence.here]

    package static let message = ControlOperation<Target, MessageTrace>.query("trace.message") {
        plane, caller, target in
        var trace = MessageTrace(id: target.id.uppercased())
        var rows = try TraceSearch.rows(&trace, plane)
        trace.topic = (rows.arrival ?? rows.messages.first)?.topic
        let evidence = StateEvidence(trace, plane, caller)
        let state = try StateSteps(trace.id, records: evidence.records(of: trace.id), evidence: evidence) {
            plane.rules.definitions.rule($0)?.state != nil
        }
        trace = evidence.trace
        var records = state.records
        let coverage = try TraceCoverage(trace, isArchived: rows.arrival != nil, plane)
        let isWhole = trace.missingNodes.isEmpty && trace.gaps.isEmpty && trace.notes.isEmpty
        let hasRecord = records.contains { $0.event == "rules" }
        let hadNoRules = !hasRecord && isWhole && rows.arrival.map(coverage.omitsEmptyRecord) == true
        // Otherwise the active rules are evaluated again.
        let isRecorded = hasRecord || hadNoRules || state.isRow
        if hadNoRules, let topic = trace.topic { trace.notes += laterRules(of: topic, plane) }
        let probe = Probe(
            id: trace.id, topic: trace.topic, isRecorded: isRecorded, publishedAt: rows.arrival?.timestamp)
        let live = try plane.gather(here, probe, as: caller)
        func recordedSteps() -> RecordedSteps {
            RecordedSteps(
                records, versions: plane.rules.active.sqlVersions, queues: live.values.flatMap { $0.queues ?? [] },
                deadLetters: live.values.flatMap(\.steps).filter { $0.outcome == TraceResult.deadLetter.rawValue },
                hadNoRules: hadNoRules)
        }
        var recorded = recordedSteps()
        // A row may have left its queue since the records were read.
        if recorded.steps.contains(where: { $0.outcome == "not recorded" }) {
            records = try TraceSearch.records(&trace, plane)
            recorded = recordedSteps()
        }
        let present = live.values.flatMap(\.steps).filter { $0.outcome != TraceResult.deadLetter.rawValue }
        let presences = live.values.compactMap(\.presence)
        let waiting = rows.arrival == nil ? presences.lazy.compactMap(ArrivalSteps.waiting).first : nil
        trace.topic = trace.topic ?? waiting?.topic
        func subscriberSteps() -> [Step] {
            SubscriberSteps(
                rows: rows, holders: present.filter { $0.stage == .subscriber }, presences: presences,
                downNodes: live.missingNodes, recording: recording(of: trace.topic, coverage, plane),
                isForwarded: recorded.isForwarded || state.isTaken, now: plane.node.runtime.read().wall
            ).steps
        }
        var subscribers = subscriberSteps()
        // So may the message have left a session.
        if subscribers.contains(where: { $0.outcome == "not recorded" }) {
            rows = try TraceSearch.rows(&trace, plane)
            subscribers = subscriberSteps()
        }
        // For a message without records, the sinks' latest requests are shown instead.
        let attempts = present.filter { $0.stage == .sink }
        let attempted = Set(attempts.map(\.subject))
        trace.steps =
            ArrivalSteps.steps(rows.messages, rules: recorded.rules) + (waiting.map { [$0.step] } ?? [])
            + recorded.steps.filter { $0.outcome != "not recorded" || !attempted.contains($0.subject) } + attempts
            + state.steps + subscribers
        let isUnpublished =
            waiting != nil || rows.arrival == nil && rows.messages.contains(where: \.isDroppedUnpublished)
        trace.recorded = isRecorded || isUnpublished
        if isRecorded || isUnpublished {
            trace.skippedRules = []
        } else if let arrival = rows.arrivalJSON {
            ReevaluatedSteps.addRules(for: arrival, to: &trace, plane)
        }
        trace.steps = Step.Stage.allCases.flatMap { stage in trace.steps.filter { $0.stage == stage } }
        // A member that has handed over its archive has given its sessions and rows to others too.
        let stopped = Set(plane.archiveCopier?.absent.filter { $0.isFinal && $0.endedAt == nil }.map(\.node) ?? [])
        trace.missingNodes = Set(trace.missingNodes + live.missingNodes.filter { !stopped.contains($0) }).sorted()
        trace.notes += recorded.notes + state.notes + live.values.flatMap(\.notes)
        if !isUnpublished, !state.isRow { coverage.explain(rows.messages, in: &trace) }
        guard !trace.steps.isEmpty || !trace.missingNodes.isEmpty else {
            throw ControlError(
                .notFound, "nothing is known about this message\n" + trace.notes.joined(separator: "\n"),
                details: ["coverage": JSONValue(try ControlJSON.encode(trace.coverage ?? [])) ?? .null])
        }
        return trace
    }

    static let here = ControlOperation<Probe, MessageTrace>.query("trace.here") { plane, _, probe in
        try NodeTrace.make(probe, plane)
    }.slow

    private static func laterRules(of topic: String, _ plane: ControlPlane) -> [String] {
        let rules = TopicSubscribers(plane.node).rules(of: topic).prefix(20).joined(separator: ", ")
        guard !rules.isEmpty else { return [] }
        return [
            "These rules take its topic, but have no result for it: \(rules). They did not take it when it arrived, unless trace files have been deleted."
        ]
    }

    private static func recording(of topic: String?, _ coverage: TraceCoverage, _ plane: ControlPlane)
        -> SubscriberSteps.Recording
    {
        guard let topic else { return SubscriberSteps.Recording() }
        return SubscriberSteps.Recording(
            hasDeliveries: coverage.records("message.delivered", of: topic),
            hasDrops: coverage.records("delivery.dropped", of: topic),
            isConsumed: TopicSubscribers(plane.node).isConsumed(topic))
    }
}
