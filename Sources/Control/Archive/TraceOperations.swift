import Archive
import Broker
import JSONTree
import RowQueue
import RuleFiles
import Sinks

/// What happened to one message, from the archive, the sinks' logs and the sessions' queues of all nodes.
package struct MessageTrace: ControlMessage {
    package struct Step: ControlMessage {
        package enum Stage: String, ControlMessage, CaseIterable { case received, rule, sink, subscriber }

        package var stage: Stage
        /// Milliseconds since 1970; nil for what is the case at present.
        package var time: Int64?
        package var node: String
        /// A client, a rule or a sink; empty if the step concerns all subscribers.
        package var subject: String
        package var outcome: String
        package var detail = ""
    }

    package var id: String
    package var topic: String?
    package var steps: [Step] = []
    /// What was not recorded, and how to record it.
    package var notes: [String] = []
    package var missingNodes: [String] = []
    /// The rules that could not be evaluated for the message; nil if none was evaluated.
    package var skippedRules: [String]?
}

package enum TraceOperations {
    private typealias Step = MessageTrace.Step

    /// `row` is the archived message, for the node that received it.
    package struct Probe: ControlMessage {
        package var id: String
        package var topic: String?
        package var row: String?
        package var receivedBy: String?
    }

    private static let maxRows = 10_000

    static let all: [any AnyControlOperation] = [message, here]

    package static let message = ControlOperation<Target, MessageTrace>.query("trace.message") {
        plane, caller, target in
        var trace = MessageTrace(id: target.id.uppercased())
        // The rules are evaluated for the payload, which the steps do not show.
        let rows = try archivedRows(&trace, plane)
        let published = rows.first { $0.message.event == "message.publish" }
        trace.topic = (published ?? rows.first)?.message.topic
        let probe = Probe(id: trace.id, topic: trace.topic, row: published?.json, receivedBy: published?.message.node)
        let gathered = try plane.gather(here, probe, as: caller)
        trace.missingNodes = Set(trace.missingNodes + gathered.missingNodes).sorted()
        var seen: Set<[String]> = []
        // Two archives may have the same event.
        let recorded = rows.map { step($0.message) }.filter {
            seen.insert(["\($0.time ?? 0)", $0.node, $0.subject, $0.outcome]).inserted
        }
        let steps = recorded + gathered.values.flatMap(\.steps)
        trace.steps = Step.Stage.allCases.flatMap { stage in steps.filter { $0.stage == stage } }
        trace.skippedRules = gathered.values.compactMap(\.skippedRules).first
        if let published, trace.skippedRules == nil {
            trace.notes.append(
                "The rules were not evaluated: \(published.message.node) received it, and did not answer.")
        }
        trace.notes += gathered.values.flatMap(\.notes) + gaps(rows.map(\.message), plane)
        guard !trace.steps.isEmpty || !trace.missingNodes.isEmpty else {
            throw ControlError(.notFound, "nothing is known of this message\n" + trace.notes.joined(separator: "\n"))
        }
        return trace
    }

    private static let here = ControlOperation<Probe, MessageTrace>.query("trace.here") { plane, _, probe in
        var trace = MessageTrace(id: probe.id)
        let node = plane.nodeName
        let outcomes = try sinkSteps(probe.id, plane)
        trace.steps = outcomes
        if let row = probe.row, probe.receivedBy == node {
            addRules(for: row, known: Set(outcomes.map(\.subject)), to: &trace, plane)
        }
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

    private static func archivedRows(_ trace: inout MessageTrace, _ plane: ControlPlane) throws -> [(
        json: String, message: ArchivedMessage
    )] {
        var query = ArchiveQuery()
        (query.id, query.limit) = (trace.id, maxRows)
        var rows: [String] = []
        let deadline = ContinuousClock.now + .seconds(20)
        repeat {
            let result = try query.run { try ArchiveOperations.search($0, plane, .local("trace")) }
            rows += result.rows
            trace.missingNodes += result.missingNodes
            trace.notes += result.damage.filter { !trace.notes.contains($0) }
            query.cursor = result.cursor
        } while query.cursor != nil && rows.count < maxRows && .now < deadline
        if query.cursor != nil {
            trace.notes.append("The archive may have more: sluice archive query --id \(trace.id)")
        }
        return try rows.map { ($0, try ArchivedMessage(json: $0)) }
    }

    private static func step(_ row: ArchivedMessage) -> Step {
        func step(_ stage: Step.Stage, _ subject: String, _ outcome: String, _ detail: String) -> Step {
            Step(stage: stage, time: row.timestamp, node: row.node, subject: subject, outcome: outcome, detail: detail)
        }
        return switch row.event {
        case "message.publish":
            step(.received, row.clientid, "published", "qos \(row.qos)" + (row.retain ? ", retained" : ""))
        case "message.delivered": step(.subscriber, row.clientid, "delivered", "qos \(row.qos)")
        case "message.acked": step(.subscriber, row.clientid, "acknowledged", "")
        case "message.dropped": step(.subscriber, "", "dropped", row.reason)
        default: step(.subscriber, row.clientid, "dropped", row.reason)
        }
    }

    private static func sinkSteps(_ id: String, _ plane: ControlPlane) throws -> [Step] {
        var steps = plane.rules.active.sinkStatuses.flatMap { sink in
            (sink.deliveries?.attempts ?? []).reversed().filter { $0.messageID.text == id }.map { attempt in
                let record = AttemptRecord(attempt, .anonymous(from: ""))
                let detail =
                    "attempt \(record.attempt), "
                    + (record.status.map { "HTTP \($0)" } ?? record.error ?? "no response")
                return Step(
                    stage: .sink, time: attempt.time, node: plane.nodeName, subject: sink.id, outcome: record.outcome,
                    detail: detail)
            }
        }
        var filter = DeadLetterFilter()
        filter.id = id
        try plane.rules.active.runtime.queues.deadLetters.forEachPage(matching: filter) { page in
            steps += page.map {
                Step(
                    stage: .sink, time: $0.time, node: plane.nodeName, subject: $0.sink, outcome: "dead letter",
                    detail: "\($0.cause), number \($0.number)")
            }
            return steps.count < maxRows
        }
        return steps
    }

    /// - Parameter known: the sinks whose outcome has been found.
    private static func addRules(
        for row: String, known: Set<String>, to trace: inout MessageTrace, _ plane: ControlPlane
    ) {
        let sinks = plane.rules.active.sinkStatuses
        var skipped: [String] = []
        for rule in plane.rules.ruleStatuses where rule.isEnabled {
            let all = sinks.filter { $0.rules.contains { $0.ruleID == rule.id } }
            let used = all.filter { $0.type != ArchiveSink.typeName }
            // The rule that an `archive` stands for does nothing else.
            if used.count < all.count, rule.id.hasSuffix("_AR_D") { continue }
            guard let outcome = TriedRule.compile(rule.sql).rule?.run(archived: Array(row.utf8)) else {
                skipped.append(rule.id)
                continue
            }
            func add(_ stage: Step.Stage, _ subject: String, _ outcome: String, _ detail: String = "") {
                trace.steps.append(
                    Step(stage: stage, node: plane.nodeName, subject: subject, outcome: outcome, detail: detail))
            }
            switch outcome {
            case .noRow(.from, _): continue
            case .noRow(_, let reason): add(.rule, rule.id, "selected nothing", reason)
            case .failed(let name, _, _): add(.rule, rule.id, "failed", name)
            case .rows:
                add(
                    .rule, rule.id, "passed",
                    rule.options.isEmpty ? "" : "unless held back by \(rule.options.joined(separator: ", "))")
                for sink in used where !known.contains(sink.id) {
                    let reason =
                        sink.deliveries == nil
                        ? "this type of sink keeps no log" : "no dead letter, and not among its latest requests"
                    add(.sink, sink.id, "not recorded", "\(reason); \(sink.counters.queuing) rows are queued")
                }
            }
        }
        trace.skippedRules = skipped
        if !skipped.isEmpty {
            trace.notes.append("These rules could not be evaluated: \(skipped.prefix(20).joined(separator: ", ")).")
        }
        if trace.steps.contains(where: { $0.stage == .rule }) {
            trace.notes.append("Rule results are not recorded: these are what the active rules make of the message.")
        }
    }

    private static func gaps(_ rows: [ArchivedMessage], _ plane: ControlPlane) -> [String] {
        guard !plane.archive.sinks.isEmpty || !rows.isEmpty else {
            return ["No archive is running. To record messages, write `archive: {flow: {}}` into a rule file."]
        }
        guard let published = rows.first(where: { $0.event == "message.publish" }) else {
            return [
                "Its publishing is not in the archive: no archive's `trigger` took its topic, or retention has deleted it."
            ]
        }
        guard !rows.contains(where: { $0.event == "message.dropped" }), !recordsDeliveries(of: published.topic, plane)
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
