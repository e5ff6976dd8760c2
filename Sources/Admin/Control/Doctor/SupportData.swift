import AccessBackends
import Broker
import ConfigSchema
import Dispatcher
import JSONTree
import NodeConfig
import RuleFiles
import Sinks

/// A node's part of a support bundle, which leaves the operator's hands.
///
/// Settings start as what a viewer sees. A viewer may still read SQL, templates, paths and hosts, and any of them can
/// hold a secret or a payload. So only declared keys remain, and only values whose type takes no free text.
enum SupportData {
    /// Of each kind.
    private static let maxObjects = 1000
    private static let mask = JSONValue.string(RuleSecrets.mask)
    /// How the types of quantities and bind addresses describe themselves.
    private static let quantities = ["a duration", "a size", "a rate", "an integer", "a port", "auto or a number"]

    static func definitions(_ configuration: BrokerConfiguration, _ rules: RuleSetDefinition) throws(ControlError)
        -> JSONValue
    {
        var actions: [String: JSONValue] = [:]
        for action in rules.actions.prefix(maxObjects) {
            var record: JSONValue = ["origin": .string(action.origin.description)]
            record["settings"] = try settings(.action, action.type, action.values.node, action.sinkType.actionFields)
            if let connector = action.connector, let fields = SinkRegistry.connector(named: connector.type)?.fields {
                record["connector"] = try settings(.connector, connector.type, connector.values.node, fields)
            }
            actions[action.id] = record
        }
        let listed = rules.rules.prefix(maxObjects).map { rule -> (String, JSONValue) in
            let record: JSONValue = [
                "origin": .string(rule.origin.description), "enable": .boolean(rule.isEnabled),
                "stateful": .boolean(rule.state != nil), "actions": .array(rule.actions.map { .string($0.name) }),
            ]
            return (rule.id, record)
        }
        return [
            "configuration": try settings(configuration), "rules": .object(Dictionary(listed) { first, _ in first }),
            "actions": .object(actions), "rule_count": .integer(rules.rules.count),
            "action_count": .integer(rules.actions.count),
        ]
    }

    /// Numbers under the names of metrics.
    static func counters(_ plane: ControlPlane, _ caller: Caller) throws -> JSONValue {
        func numbers(_ values: [String: Int]) -> JSONValue { .object(values.mapValues(JSONValue.integer)) }
        var rules: [String: JSONValue] = [:]
        for rule in try RuleOperations.list.body(plane, caller, Empty()).rules.prefix(maxObjects) {
            rules[rule.id] = numbers(rule.metrics)
        }
        var actions: [String: JSONValue] = [:]
        for sink in plane.rules.active.sinkStatuses.prefix(maxObjects) {
            let record = SinkRecord(sink, rates: plane.monitor.rates("sink:\(sink.id)"), caller)
            let responses = (record.requests?.responses ?? [:]).map { ("responses.\($0.key)", $0.value) }
            actions[sink.id] = numbers(record.metrics.merging(responses) { first, _ in first })
        }
        return [
            "uptime_ms": .integer(Int(plane.node.uptimeMilliseconds)),
            "host": JSONValue(try ControlJSON.encode(HostStatus.current)) ?? .null,
            "counters": numbers(try MetricOperations.counters.body(plane, caller, Empty())),
            "gauges": numbers(try MetricOperations.statistics.body(plane, caller, Empty())),
            "rule_counters": .object(rules), "action_counters": .object(actions),
        ]
    }

    private static func settings(_ kind: RuleObjectDocument.Kind, _ type: String, _ node: YAMLNode, _ fields: FieldSet)
        throws(ControlError) -> JSONValue
    {
        let record: JSONValue = [
            "kind": .string(kind.rawValue), "type": .string(type),
            "definition": JSONValue(Array(node.withoutSecrets.json.utf8)) ?? .null,
        ]
        return allowed(try ViewerRedaction.redacted(response: record)["definition"]?.members ?? [:], in: [fields])
    }

    /// By dotted key, the values that are not defaults.
    private static func settings(_ configuration: BrokerConfiguration) throws(ControlError) -> JSONValue {
        let report = configuration.report.json().flatMap { JSONValue(Array($0.utf8)) } ?? .null
        let shown = try ViewerRedaction.redacted(response: report)
        func bare(_ text: String) -> String { text.filter { $0 != "\"" && $0 != " " } }
        let rows = ConfigReference(catalogue: .full).sections.flatMap(\.rows).filter { $0.field.nested == nil }
        var result: [String: JSONValue] = [:]
        for (path, rows) in Dictionary(grouping: rows, by: \.path) {
            let steps = path.replacing("[]", with: ".[]").split(separator: ".").map(String.init)
            let fields = rows.map(\.field)
            for (key, value) in values(at: steps[...], in: shown, key: [])
            where !fields.contains(where: { $0.defaultText.map(bare) == bare(value.text) }) {
                result[key] = allowed(value, of: fields)
            }
        }
        return .object(result)
    }

    /// - Parameter steps: keys, `[]` for each item, and `<name>` for each member.
    private static func values(at steps: ArraySlice<String>, in value: JSONValue, key: [String]) -> [(
        String, JSONValue
    )] {
        guard let step = steps.first else { return [(key.joined(separator: "."), value)] }
        var children: [(String, JSONValue)] = []
        if step == "[]" {
            children = (value.items ?? []).enumerated().map { ("\($0.offset)", $0.element) }
        } else if step == "<name>" {
            // A listener's name is an id. Other names, such as those of `sni_hosts`, are values.
            let isID = key.count == 2 && key[0] == "listeners"
            let members = (value.members ?? [:]).sorted { $0.key < $1.key }
            children = members.enumerated().map { (isID ? $0.element.key : "\($0.offset)", $0.element.value) }
        } else if let member = value[step] {
            children = [(step, member)]
        }
        return children.prefix(maxObjects).flatMap { values(at: steps.dropFirst(), in: $0.1, key: key + [$0.0]) }
    }

    private static func allowed(_ members: [String: JSONValue], in sets: [FieldSet]) -> JSONValue {
        var result: [String: JSONValue] = [:]
        for (name, member) in members {
            let fields = sets.compactMap { $0.field(named: name) }
            if !fields.isEmpty { result[name] = allowed(member, of: fields) }
        }
        return .object(result)
    }

    /// - Parameter fields: several if variants share the key.
    private static func allowed(_ value: JSONValue, of fields: [any ConfigField]) -> JSONValue {
        guard !fields.contains(where: { $0.isSecret || $0.traits.contains(.hidden) }) else { return mask }
        if let items = value.items { return .array(items.prefix(maxObjects).map { allowed($0, of: fields) }) }
        if let members = value.members {
            let sets = fields.flatMap { $0.shape.mappings }
            return sets.isEmpty ? mask : allowed(members, in: sets)
        }
        return fields.contains { isTyped(value.string ?? value.text, $0) } ? value : mask
    }

    private static func isTyped(_ text: String, _ field: any ConfigField) -> Bool {
        field.shape.alternatives.contains { shape in
            switch shape {
            case .boolean: return text == "true" || text == "false"
            case .integer, .number: return Double(text) != nil
            case .words(let words): return words.contains(text.lowercased())
            case .scalar:
                // Anything else is a reference, whose fallback has not been checked.
                let isValue = text == "infinity" || text.first?.isNumber == true || text.hasPrefix("[")
                return isValue && quantities.contains(where: field.expectation.hasPrefix)
            case .any, .list, .map, .object, .anyOf: return false
            }
        }
    }
}
