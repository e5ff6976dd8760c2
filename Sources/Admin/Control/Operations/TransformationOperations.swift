import Broker
import Buffers
import ConfigSchema
package import JSONTree
import RuleEngine
import RuleFiles
import RuleTools

/// What transformations have besides the ``RuleObjectOperations``: their order, their metrics and a dry run.
package enum TransformationOperations {
    package struct Order: ControlMessage {
        package var order: [String]
    }

    package struct DryRun: ControlMessage {
        package var transformation: JSONValue
        package var message: JSONValue
    }

    /// Of one node, since their last reset.
    package struct Metrics: ControlMessage {
        package var counters: [String: Int]
        package var rates: Rates
    }

    static let all: [any AnyControlOperation] = [list, reorder, dryRun, metrics, resetMetrics]

    /// In the order in which they run.
    package static let list = ControlOperation<Empty, [ObjectRecord]>.query("transformations.list") { plane, _, _ in
        plane.rules.editor.catalog.transformations.map(ObjectRecord.init)
    }

    package static let reorder = ControlOperation<Order, Done>.change(
        "transformations.reorder", audit: { $0.order.joined(separator: " ") }
    ) { plane, caller, request in
        try plane.rules.editor.editAPIObjects(by: caller.signature(local: "sluice ctl")) {
            editor throws(ControlError) in
            try editor.reorderTransformations(request.order)
        }
        return Done()
    }

    package static let dryRun = ControlOperation<DryRun, JSONValue>.query("transformations.dry-run", .administer) {
        plane, _, request in
        let name = request.transformation["name"]?.string ?? "draft"
        var draft = RuleObjectDocument(.transformation, name: name, value: request.transformation)
        try draft.takeVersion(orThatOf: nil)
        draft.value["origin"] = nil
        guard let trial = TransformationTrial(of: draft.name, in: try plane.rules.editor.compile(drafts: [draft]))
        else {
            throw ControlError(.invalid, "\"transformation\" must be a JSON object")
        }
        let context = EvaluationContext(node: plane.nodeName)
        context.nowNanoseconds = WallClock.microseconds * 1000
        let input = try input(request.message)
        do throws(TransformationTrial.Failure) { return try trial.dryRun(input, in: context) } catch {
            throw ControlError(.invalid, error.description)
        }
    }

    package static let metrics = ControlOperation<Target, Metrics>.query("transformations.metrics") {
        plane, _, target in
        let (id, status) = try status(of: target, plane)
        let counters = plane.baselines.sinceReset(id, instance: status?.instance ?? 0, counters(of: status))
        return Metrics(counters: counters, rates: plane.monitor.rates(id))
    }

    package static let resetMetrics = ControlOperation<Target, Done>.change(
        "transformations.reset-metrics", audit: \.id
    ) {
        plane, _, target in
        let (id, status) = try status(of: target, plane)
        plane.baselines.reset(id, instance: status?.instance ?? 0, to: counters(of: status))
        return Done()
    }

    /// - Returns: no status while it is disabled.
    private static func status(of target: Target, _ plane: ControlPlane) throws -> (id: String, CheckStatus?) {
        let id = try plane.rules.editor.catalog.entry(ObjectKey(kind: .transformation, name: target.id)).document.id
        return (id, plane.rules.active.checkStatuses.first { $0.id == id })
    }

    private static func counters(of status: CheckStatus?) -> [String: Int] {
        let (matched, failed) = (status?.totals.checked ?? 0, status?.totals.invalid ?? 0)
        return ["matched": matched, "succeeded": matched - failed, "failed": failed]
    }

    /// EMQX's message of a dry run, as the input of an inline test.
    private static func input(_ message: JSONValue) throws(ControlError) -> YAMLNode {
        guard message["topic"]?.string != nil, message["payload"] != nil else {
            throw ControlError(.invalid, "\"message\" needs a topic and a payload")
        }
        var input: JSONValue = ["clientid": "test-clientid", "peername": "127.0.0.1:19872"]
        for (name, value) in message.members ?? [:] where value != .null { input[name] = value }
        var properties = input["pub_props"] ?? [:]
        properties["User-Property"] = input["user_property"] ?? [:]
        input["pub_props"] = properties
        input["user_property"] = nil
        let parsed = YAMLParser.parse(SourceFile(name: "message", text: input.text))
        guard let node = parsed.documents.first, !parsed.problems.hasErrors else {
            throw ControlError(.invalid, "\"message\" cannot be read: \(parsed.problems.first?.message ?? "")")
        }
        return node
    }
}
