import EMQXSyntax

/// Converts `schema_validation.validations` or `message_transformation.transformations`, whose keys rule files take as they
/// are.
struct ValidationConverter {
    let context: ImportContext
    let kind: RuleObject.Kind

    func convert() -> [RuleObject] {
        var sources: [Setting] = []
        let root = kind.listRoot
        for (key, value) in context.entries(of: context.source.take(root), root) {
            if key == kind.rawValue {
                sources = value.elements
            } else if !value.isBlank {
                context.report.add("\(root).\(key)", .leftOut, "Sluice has no key \(key).", at: value.place)
            }
        }
        var names = UniqueNames()
        var unused = Set(sources.compactMap { $0["name"]?.text }.filter(UniqueNames.isValid))
        for name in unused { names.reserve(name) }
        return sources.map { source in
            let given = source["name"]?.text ?? ""
            let name = unused.remove(given) ?? names.make(from: given)
            let draft = Draft("\(root).\(kind.rawValue).\(name)", source, context)
            if name != given { draft.changes.append("It is named \(name), since its name is invalid or not unique.") }
            return validation(name, source, draft)
        }
    }

    private func validation(_ name: String, _ source: Setting, _ draft: Draft) -> RuleObject {
        var validation = RuleObject(kind: kind, type: "", name: name, draft: draft)
        var value = Setting.map(["name": .text(name)])
        for (key, member) in source.entries where key != "name" && !member.isBlank {
            switch key {
            case "log_failure" where kind == .validations: draft.keysWithoutEffect.append(key)
            case "enable" where member.isTrue: break
            case "topics", "tags", "checks", "operations": value[key] = .list(member.elements)
            default: value[key] = member
            }
        }
        validation.value = value
        if value.containsText(where: Draft.hasLoadTimeReference) {
            draft.blockers.append("It holds text such as ${env:…}, which Sluice would expand.")
        }
        for type in Set(validation.codecs.compactMap { $0["type"]?.text }).sorted()
        where !["sql", "json", "protobuf", "none"].contains(type) {
            draft.blockers.append(Alternatives.forSchema(type: type))
        }
        return validation
    }

    /// Reports a validation or a transformation that cannot be imported.
    static func reject(_ validation: RuleObject) {
        let draft = validation.draft
        guard validation.value.isEnabled else { return draft.rejectUnlessDisabled() }
        let topics = (validation.value["topics"]?.items ?? []).map(\.text).joined(separator: ", ")
        guard validation.kind == .validations else {
            draft.context.missingTransformations.append(validation.name)
            return draft.reject("Without it, subscribers and rules get the messages on \(topics) unchanged.")
        }
        guard validation.value["failure_action"]?.text != "ignore" else { return draft.reject() }
        draft.reject("Without it, Sluice accepts messages on \(topics) that EMQX refuses.")
        draft.context.missingValidations.append(validation.name)
    }

    /// Tells at the top of the report that the output refuses or changes less than the input.
    static func addNotice(_ context: ImportContext) {
        if !context.missingTransformations.isEmpty {
            context.report.report.notices.append(
                "Sluice delivers messages that EMQX changes as they are, since these transformations are left out: "
                    + "\(context.missingTransformations.joined(separator: ", ")).")
        }
        guard !context.missingValidations.isEmpty else { return }
        context.report.report.notices.append(
            "Sluice accepts messages that EMQX refuses, since these validations are left out: "
                + "\(context.missingValidations.joined(separator: ", ")).")
    }
}
