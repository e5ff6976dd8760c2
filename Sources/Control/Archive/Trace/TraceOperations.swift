import Archive
import Broker
import Buffers
import Dispatcher
import JSONTree
import RowQueue
import RuleEngine
import RuleFiles
import Sinks

package enum TraceOperations {
    private typealias Step = MessageTrace.Step

    package struct Probe: ControlMessage {
        package var id: String
        package var topic: String?
        /// Whether to leave out the sinks' latest requests.
        var isRecorded: Bool?
    }

    private static let maxRows = 10_000

    static let all: [any AnyControlOperation] = [message, here]

    package static let message = ControlOperation<Target, MessageTrace>.query("trace.message") {
        plane, caller, target in
        var trace = MessageTrace(id: target.id.uppercased())
        let rows = try archived(.rows, &trace, plane).map { (json: $0, message: try ArchivedMessage(json: $0)) }
        let published = rows.first { $0.message.isArrival }
        trace.topic = (published ?? rows.first)?.message.topic
        var records = try archivedRecords(&trace, plane)
        let probe = Probe(id: trace.id, topic: trace.topic, isRecorded: records.contains { $0.event == "rules" })
        let live = try plane.gather(here, probe, as: caller)
        func recordedSteps() -> RecordedSteps {
            RecordedSteps(
                records, versions: plane.rules.active.sqlVersions, queues: live.values.flatMap { $0.queues ?? [] },
                deadLetters: live.values.flatMap(\.steps).filter { $0.outcome == TraceResult.deadLetter.rawValue })
        }
        var recorded = recordedSteps()
        // A row may have left its queue since the records were read.
        if recorded.steps.contains(where: { $0.outcome == "not recorded" }) {
            records = try archivedRecords(&trace, plane)
            recorded = recordedSteps()
        }
        let present = live.values.flatMap(\.steps).filter { $0.outcome != TraceResult.deadLetter.rawValue }
        // For a message without records, the sinks' latest requests are shown instead.
        let attempted = Set(present.filter { $0.stage == .sink }.map(\.subject))
        trace.steps =
            steps(rows.map(\.message), recorded)
            + recorded.steps.filter { $0.outcome != "not recorded" || !attempted.contains($0.subject) } + present
        trace.recorded = recorded.rules != nil
        if recorded.rules != nil {
            trace.skippedRules = []
        } else if let published {
            ReevaluatedSteps.addRules(for: published.json, to: &trace, plane)
        }
        trace.steps = Step.Stage.allCases.flatMap { stage in trace.steps.filter { $0.stage == stage } }
        // A member that has handed over its archive has given its sessions and rows to others too.
        let stopped = Set(plane.archiveCopier?.absent.filter { $0.isFinal && $0.endedAt == nil }.map(\.node) ?? [])
        trace.missingNodes = Set(trace.missingNodes + live.missingNodes.filter { !stopped.contains($0) }).sorted()
        trace.notes += recorded.notes + live.values.flatMap(\.notes) + gaps(rows.map(\.message), plane)
        guard !trace.steps.isEmpty || !trace.missingNodes.isEmpty else {
            throw ControlError(.notFound, "nothing is known about this message\n" + trace.notes.joined(separator: "\n"))
        }
        return trace
    }

    private static let here = ControlOperation<Probe, MessageTrace>.query("trace.here") { plane, _, probe in
        var trace = MessageTrace(id: probe.id)
        let node = plane.nodeName
        trace.queues = queues(plane)
        trace.steps =
            (probe.isRecorded == true ? [] : ReevaluatedSteps.attempts(of: probe.id, plane))
            + (try deadLetters(probe.id, plane))
        guard let topic = probe.topic else { return trace }
        let (holders, isComplete) = try QueuedMessageSearch(plane.node).holders(ofMessage: probe.id, topic: topic)
        trace.steps += holders.prefix(maxRows).map {
            Step(
                stage: .subscriber, node: node, subject: $0.clientID, outcome: $0.isInflight ? "in flight" : "queued",
                detail: $0.isConnected ? "" : "the client is offline")
        }
        if !isComplete { trace.notes.append("Long queues on \(node) were searched only in part.") }
        return trace
    }.slow

    // MARK: The archive

    private static func archivedRecords(_ trace: inout MessageTrace, _ plane: ControlPlane) throws -> [ArchivedRecord] {
        try archived(.trace, &trace, plane).map { try ControlJSON.decode(ArchivedRecord.self, from: Array($0.utf8)) }
    }

    /// With their payloads, for which old messages' rules are evaluated. The steps do not show them.
    private static func archived(_ series: ArchiveSeries, _ trace: inout MessageTrace, _ plane: ControlPlane) throws
        -> [String]
    {
        var query = ArchiveQuery()
        (query.id, query.limit) = (trace.id, maxRows)
        var lines: [String] = []
        let deadline = ContinuousClock.now + .seconds(20)
        repeat {
            let result = try query.run(now: plane.node.runtime.read().wall) { request in
                var request = request
                request.filter.series = series
                return try ClusterSearch(plane: plane, caller: .local("trace")).page(request)
            }
            lines += result.rows
            trace.missingNodes += result.missingNodes
            trace.gaps += result.gaps.filter { gap in
                !trace.gaps.contains { $0.node == gap.node && $0.cause == gap.cause }
            }
            trace.notes += (result.damage + result.warnings).filter { !trace.notes.contains($0) }
            query.cursor = result.cursor
        } while query.cursor != nil && lines.count < maxRows && .now < deadline
        if query.cursor != nil {
            trace.notes.append("The archive may have more: sluice archive query --id \(trace.id)")
        }
        return lines
    }

    private static func steps(_ rows: [ArchivedMessage], _ recorded: RecordedSteps) -> [Step] {
        var seen: Set<[String]> = []
        // Two archives may have the same event.
        return rows.map(step).filter { seen.insert(["\($0.time ?? 0)", $0.node, $0.subject, $0.outcome]).inserted }.map
        { step in
            var step = step
            if step.stage == .received, let parent = recorded.rules?.parent, !parent.isEmpty {
                step.detail += ", republished from \(parent)"
                step.message = parent
            } else if step.detail == "no_subscribers", recorded.isForwarded {
                step.outcome = "none"
                step.detail = "no subscribers, but the rules forwarded it"
            }
            return step
        }
    }

    private static func step(_ row: ArchivedMessage) -> Step {
        func step(_ stage: Step.Stage, _ subject: String, _ outcome: String, _ detail: String) -> Step {
            Step(stage: stage, time: row.timestamp, node: row.node, subject: subject, outcome: outcome, detail: detail)
        }
        return switch row.event {
        case "message.publish":
            step(.received, row.clientid, "published", "qos \(row.qos)" + (row.retain ? ", retained" : ""))
        case _ where row.isArrival: step(.received, row.event, "published", "qos \(row.qos)")
        case "message.delivered": step(.subscriber, row.clientid, "delivered", "qos \(row.qos)")
        case "message.acked": step(.subscriber, row.clientid, "acknowledged", "")
        case "message.dropped": step(.subscriber, "", "dropped", row.reason)
        default: step(.subscriber, row.clientid, "dropped", row.reason)
        }
    }

    // MARK: The queues

    private static func queues(_ plane: ControlPlane) -> [MessageTrace.QueueState] {
        let now = plane.node.runtime.read().wall
        let running = plane.rules.active.sinkStatuses.filter {
            $0.type != ArchiveSink.typeName && $0.counters.queuing + $0.counters.inflight > 0
        }.map { sink in
            MessageTrace.QueueState(
                action: sink.id,
                rules: sink.rules.filter { $0.counters.queuing + $0.counters.inflight > 0 }.map(\.ruleID),
                oldest: sink.oldestAge.map { now - Int64($0 / .milliseconds(1)) },
                reason: sink.isPaused ? "the action is paused" : sink.state.reason)
        }
        return running
            + plane.rules.active.runtime.queues.idleRows.filter { $0.value > 0 }.keys.map {
                MessageTrace.QueueState(action: $0, reason: "the action is disabled or cannot run")
            }
    }

    private static func deadLetters(_ id: String, _ plane: ControlPlane) throws -> [Step] {
        var steps: [Step] = []
        var filter = DeadLetterFilter()
        filter.id = id
        try plane.rules.active.runtime.queues.deadLetters.forEachPage(matching: filter) { page in
            steps += page.map {
                Step(
                    stage: .sink, time: $0.time, node: plane.nodeName, subject: $0.sink,
                    outcome: TraceResult.deadLetter.rawValue,
                    detail: "\($0.cause), number \($0.number)", rule: $0.ruleID, delivery: $0.deliveryID)
            }
            return steps.count < maxRows
        }
        return steps
    }

    // MARK: Notes

    private static func gaps(_ rows: [ArchivedMessage], _ plane: ControlPlane) -> [String] {
        guard !plane.archive.sinks.isEmpty || !rows.isEmpty else {
            return ["No archive is running. To record messages, write `archive: {flow: {}}` into a rule file."]
        }
        guard let published = rows.first(where: \.isArrival) else {
            return [
                "Its publishing is not in the archive: no archive's `trigger` matched its topic, or retention has deleted it."
            ]
        }
        guard published.event == "message.publish", !rows.contains(where: { $0.event == "message.dropped" }),
            !recordsDeliveries(of: published.topic, plane)
        else { return [] }
        return [
            "Deliveries to subscribers are not recorded. To record them, give the archive `deliveries` with a filter for \(published.topic)."
        ]
    }

    private static func recordsDeliveries(of topic: String, _ plane: ControlPlane) -> Bool {
        let archiving = Set(plane.archive.sinks.flatMap { $0.worker.status().rules.map(\.ruleID) })
        let delivery: JSONValue = ["event": "message.delivered", "topic": .string(topic)]
        return plane.rules.ruleStatuses.filter { archiving.contains($0.id) }.contains { rule in
            if case .rows = TriedRule.compile(rule.sql).rule?.run(archived: delivery.encoded()) { true } else { false }
        }
    }
}

extension ArchivedMessage {
    /// Whether it records a publish or a source's message, and not what became of one.
    fileprivate var isArrival: Bool { event == "message.publish" || event.hasPrefix(RuleTopic.sourcePrefix) }
}
