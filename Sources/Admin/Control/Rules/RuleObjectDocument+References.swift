import JSONTree
import RuleFiles
import Sinks

extension RuleObjectDocument {
    /// What messages call it: a short form goes by its own name, not by that of its rule.
    var label: String { kind == .webhook || kind == .archive ? "\(kind.rawValue):\(name)" : id }
    /// `http:alerts`.
    var typedName: String { "\(type):\(name)" }
    var isEnabled: Bool { value["enable"]?.boolean ?? true }
    /// Nil except for an action, a source or an archive that names a connector.
    var connectorID: String? {
        value["upload"]?["connector"]?.string.map { "s3:\($0)" }
            ?? (kind == .action || kind == .source ? value["connector"]?.string.map { "\(type):\($0)" } : nil)
    }

    /// A rule's `actions`, which may be written as a single one.
    var actionItems: [JSONValue] { value["actions"].map { $0.items ?? [$0] } ?? [] }

    func isUsed(by other: RuleObjectDocument) -> Bool {
        switch kind {
        case .connector: other.connectorID == typedName
        case .action: redirecting(other.value, to: "") != other.value
        case .source:
            other.value["sql"]?.string?.matches(of: /\$bridges\/([\w:-]+)/).contains { $0.1 == typedName } == true
        case .rule, .webhook, .archive, .transformation: false
        }
    }

    /// Whether an entry of `actions` or `dead_letter` names this action.
    func isReferenced(by item: JSONValue) -> Bool {
        let pair = item["type"]?.string.flatMap { type in item["name"]?.string.map { "\(type):\($0)" } }
        let parts = (item.string ?? item["use"]?.string ?? pair ?? "").split(separator: ":", maxSplits: 1).map(
            String.init)
        return parts.count == 2 && SinkRegistry.type(named: parts[0])?.name == type && parts[1] == name
    }

    /// A definition whose references to this action name another one.
    func redirecting(_ value: JSONValue, to newName: String, isReference: Bool = false) -> JSONValue {
        if isReference, isReferenced(by: value) {
            guard value.string == nil else { return .string("\(type):\(newName)") }
            return value.overlaid(
                by: value["use"] == nil ? ["name": .string(newName)] : ["use": .string("\(type):\(newName)")])
        }
        if let items = value.items {
            return .array(items.map { redirecting($0, to: newName, isReference: isReference) })
        }
        guard let members = value.members else { return value }
        let redirected = members.map { key, member -> (String, JSONValue) in
            guard !TemplateMask.freeMappings.contains(key) else { return (key, member) }
            return (
                key,
                redirecting(
                    member, to: newName, isReference: ["actions", "dead_letter", "fallback_actions"].contains(key))
            )
        }
        return .object(Dictionary(uniqueKeysWithValues: redirected))
    }
}
