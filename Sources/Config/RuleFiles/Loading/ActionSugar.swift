import ConfigSchema
import Sinks

/// What one entry of a rule's `actions` says.
enum ActionItem {
    case reference(type: String, name: String, node: YAMLNode)
    /// A definition that stands in the rule; the connector is there for types that have one.
    case inline(type: String, action: YAMLNode, connector: YAMLNode?, node: YAMLNode)
    case republish(YAMLNode, templates: YAMLNode?, node: YAMLNode)
    case console(YAMLNode, node: YAMLNode)

    /// Where it stands.
    var node: YAMLNode {
        switch self {
        case .reference(_, _, let node), .inline(_, _, _, let node), .republish(_, _, let node), .console(_, let node):
            node
        }
    }
}

/// Reads the forms that an entry of `actions` can have.
enum ActionSugar {
    private static let inlineForms =
        SinkRegistry.all.filter(\.hasInlineForm).flatMap { $0.aliases + [$0.name] }
    private static let forms = ["use", "function"] + inlineForms + ["republish", "console"]

    /// Takes the `name` out of an inline action, where it stands beside its form or inside it.
    static func removingName(from node: YAMLNode) -> (rest: YAMLNode, removed: YAMLNode?) {
        guard let form = inlineForms.first(where: { node.entry($0) != nil }) else { return (node, nil) }
        guard node.entry("name") == nil else { return node.removing("name") }
        guard let name = node[form]?["name"] else { return (node, nil) }
        return (node.changing(form) { $0.removing("name").0 }, name)
    }

    /// Nil after a report.
    static func item(_ node: YAMLNode, _ context: inout ReadContext) -> ActionItem? {
        if let text = node.text { return reference(text, node, &context) }
        guard let entries = node.entries else {
            context.report(node.problem(.wrongType, "an action is a name such as \"http:name\" or a mapping"))
            return nil
        }
        let named = entries.filter { forms.contains($0.name) }
        guard let form = named.first else {
            let near = entries.lazy.compactMap { entry in didYouMean(entry.name, forms) }.first
            context.report(
                node.problem(
                    .unknownKey, "an action needs one of the keys \(forms.joined(separator: ", "))",
                    hint: near.map { "did you mean \"\($0)\"?" }))
            return nil
        }
        for other in named.dropFirst() {
            context.report(
                other.key.problem(.conflict, "\"\(other.name)\" and \"\(form.name)\" are mutually exclusive"))
        }
        let known = [form.name, "when", "on_error", "templates"] + (form.name == "function" ? ["args"] : [])
        for entry in entries
        where !known.contains(entry.name) && !forms.contains(entry.name) && !entry.name.hasPrefix("x-") {
            let hint = didYouMean(entry.name, known).map { "did you mean \"\($0)\"?" }
            context.report(entry.key.problem(.unknownKey, "unknown key \"\(entry.name)\" in the action", hint: hint))
        }
        return item(form, node, &context)
    }

    private static func item(_ form: YAMLEntry, _ node: YAMLNode, _ context: inout ReadContext) -> ActionItem? {
        let templates = node["templates"]
        switch form.name {
        case "use":
            if let entry = node.entry("templates") {
                context.report(
                    entry.key.problem(
                        .notSupported, "a named action's templates cannot be overridden here",
                        hint: "set them in the action's definition"))
            }
            guard let text = form.value.text else {
                context.reportWrongType(form.value, "a name such as \"http:name\"")
                return nil
            }
            return reference(text, form.value, &context)
        case "function": return function(form.value, node, templates, &context)
        case "republish": return .republish(form.value, templates: templates, node: node)
        case "console": return .console(form.value, node: node)
        default:
            guard let type = SinkRegistry.type(named: form.name),
                let inline = InlineAction(form.value, of: type, &context)
            else { return nil }
            let hasTemplates = type.actionFields.field(named: DeliveryFields.templates.name) != nil
            return .inline(
                type: type.name, action: withTemplates(inline.action, hasTemplates ? templates : nil),
                connector: inline.connector, node: node)
        }
    }

    private static func withTemplates(_ action: YAMLNode, _ templates: YAMLNode?) -> YAMLNode {
        guard let templates, action["templates"] == nil else { return action }
        return action.adding("templates", templates)
    }

    private static func function(
        _ name: YAMLNode, _ node: YAMLNode, _ templates: YAMLNode?, _ context: inout ReadContext
    ) -> ActionItem? {
        let arguments = node["args"] ?? node.made(.mapping([]))
        switch name.text {
        case "republish": return .republish(arguments, templates: templates, node: node)
        case "console": return .console(arguments, node: node)
        case let other:
            let hint = didYouMean(other ?? "", ["republish", "console"]).map { "did you mean \"\($0)\"?" }
            context.report(name.problem(.badValue, "the functions are republish and console", hint: hint))
            return nil
        }
    }

    /// `http:name`.
    private static func reference(_ text: String, _ node: YAMLNode, _ context: inout ReadContext) -> ActionItem? {
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2, !parts[1].isEmpty else {
            context.report(
                node.problem(.badValue, "an action reference has the form \"type:name\", such as \"http:name\""))
            return nil
        }
        guard let type = SinkRegistry.type(named: parts[0]) else {
            let hint = didYouMean(parts[0], SinkRegistry.names).map { "did you mean \"\($0):\(parts[1])\"?" }
            context.report(
                node.problem(
                    .unknownReference, "there is no action type \"\(parts[0])\"",
                    hint: hint ?? "the types are \(SinkRegistry.names.joined(separator: ", "))"))
            return nil
        }
        return .reference(type: type.name, name: parts[1], node: node)
    }
}
