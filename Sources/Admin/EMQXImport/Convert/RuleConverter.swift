import EMQXSyntax
import RuleFiles

/// What a key of a bridge forwards without a rule.
struct ImplicitRule {
    /// The id of the action or source.
    let owner: String
    let key: String
    let from: String
    let place: Setting
    let action: Setting
}

/// Converts `rule_engine.rules`.
struct RuleConverter {
    let context: ImportContext

    func convert(adding implicit: [ImplicitRule]) -> [RuleObject] {
        let sources = context.entries(of: context.source["rule_engine"]?.take("rules"), "rule_engine.rules")
        var names = UniqueNames()
        for (id, _) in sources { names.reserve(id) }
        var rules = sources.map { id, source in
            let draft = Draft("rule_engine.rules.\(id)", source, context, usesAbsolutePaths: true)
            let name = UniqueNames.isValid(id) ? id : names.make(from: id)
            if name != id { draft.changes.append("It is named \(name), since its id is not a valid name.") }
            return rule(name, source, draft)
        }
        for made in implicit {
            let name = names.make(from: made.owner.drop { $0 != ":" } + "-" + made.key.replacing("_", with: "-"))
            let draft = Draft("\(made.owner).\(made.key)", made.place, context, usesAbsolutePaths: true)
            draft.changes.append("It is the rule \(name).")
            let source = Setting.map(["sql": .text("SELECT * FROM \"\(made.from)\""), "actions": .list([made.action])])
            rules.append(rule(name, source, draft))
        }
        return rules
    }

    private func rule(_ name: String, _ original: Setting, _ draft: Draft) -> RuleObject {
        var source = original
        source["metadata"] = nil
        let sql = source["sql"]?.text ?? ""
        var actions = source.take("actions")?.elements ?? []
        // The dashboard writes "" for "none", which is also the default's result unless the SQL selects this name.
        for index in actions.indices where actions[index]["args"]?["user_properties"]?.text == "" {
            if !sql.contains("user_properties") { actions[index]["args"]?["user_properties"] = nil }
        }
        let unknown = source.keys.filter { EMQXFormat.ruleFields.field(named: $0) == nil }
        let policy = KeyPolicy(
            inert: ["id", "created_at", "last_modified_at"], optional: unknown + ["name", "description"])
        var rule = RuleObject(kind: .rules, type: "", name: name, draft: draft)
        rule.value = draft.convert(source, by: EMQXFormat.ruleFields, policy)
        if rule.value.take("sql") != nil {
            rule.value["sql"] = draft.keepsForm ? .text(sql) : Setting(.block, text: Self.tidied(sql))
        }
        if draft.keepsForm, let created = original["metadata"]?["created_at"], Int(created.text) != nil {
            let modified = original["metadata"]?["last_modified_at"].flatMap { Int($0.text) == nil ? nil : $0 }
            rule.value["metadata"] = .map(["created_at": created, "last_modified_at": modified ?? created])
        }
        rule.targets = Self.targets(actions, key: "actions", draft)
        rule.hadTargets = !actions.isEmpty
        return rule
    }

    /// Without white space around it, and with plain line ends unless a string literal spans lines.
    private static func tidied(_ sql: String) -> String {
        var text = sql.drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        let lines = text.split(omittingEmptySubsequences: false) { $0 == "\r\n" || $0 == "\n" }
        let spansLines = lines.contains { line in !line.count { $0 == "'" }.isMultiple(of: 2) }
        return (spansLines ? String(text) : lines.joined(separator: "\n")) + "\n"
    }

    static func targets(_ actions: [Setting], key: String, _ owner: Draft) -> [RuleObject.Target] {
        actions.enumerated().compactMap { index, action in
            let check = Draft(owner.object, action, owner.context)
            if let target = target(action, check), check.blockers.isEmpty { return target }
            owner.omit("\(key).\(index + 1)", check.blockers.joined(separator: " "), at: action.place)
            return nil
        }
    }

    private static func target(_ action: Setting, _ draft: Draft) -> RuleObject.Target? {
        let function = (action["function"] ?? action["kind"] ?? action).text
        switch function.trimmingPrefix("emqx_rule_actions:") {
        case "console": return .inline(.map(draft.keepsForm ? ["function": .text("console")] : ["console": .map()]))
        case "republish":
            let arguments = draft.convert(action["args"] ?? .map(), by: EMQXFormat.republishFields, KeyPolicy())
            return .inline(
                .map(draft.keepsForm ? ["function": .text("republish"), "args": arguments] : ["republish": arguments]))
        case "reference":
            let (type, name) = (action["type"]?.text ?? "", action["name"]?.text ?? "")
            return .action(SinkConverter.actionID(type: type, name: name, draft.context))
        default:
            let parts = action.text.split(separator: ":", maxSplits: 1).map(String.init)
            if parts.count == 2 {
                return .action(SinkConverter.actionID(type: parts[0], name: parts[1], draft.context))
            }
            draft.blockers.append("Sluice has no function \"\(function)\". Use republish, console or a webhook.")
            return nil
        }
    }
}
