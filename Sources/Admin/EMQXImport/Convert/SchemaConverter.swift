import EMQXSyntax
import RuleEngine
import RuleFiles

/// Converts `schema_registry`. EMQX keeps each schema's text in its configuration; here it becomes a file beside the rules.
struct SchemaConverter {
    let context: ImportContext

    /// Those that EMQX's validator checks. [jesse jesse_validator_draft6: check_format]
    private static let checkedFormats: Set = ["date-time", "email", "ipv4", "ipv6", "uri-reference"]

    func convert() -> [RuleObject] {
        var objects: [RuleObject] = []
        var fileNames = UniqueNames()
        for (key, value) in context.entries(of: context.source.take("schema_registry"), "schema_registry") {
            let path = "schema_registry.\(key)"
            switch key {
            case "schemas":
                objects += context.entries(of: value, path).map { schema($0.key, $0.value, &fileNames) }
            case "external":
                for (name, registry) in context.entries(of: value, path) {
                    let reason = "Sluice reads no external registry. Save its protobuf and JSON schemas as files."
                    context.report.add("\(path).\(name)", .leftOut, reason, at: registry.place)
                }
            case "sparkplugb":
                let note = "Sluice resolves aliases on the topics that payloads declares with format: sparkplug."
                let isOn = value.containsText { $0 == "true" }
                context.report.add(path, isOn ? .leftOut : .imported, note, at: value.place)
            default:
                if !value.isBlank { context.report.add(path, .leftOut, "Sluice has no key \(key).", at: value.place) }
            }
        }
        return objects
    }

    private func schema(_ name: String, _ source: Setting, _ fileNames: inout UniqueNames) -> RuleObject {
        let draft = Draft("schema_registry.schemas.\(name)", source, context)
        var schema = RuleObject(kind: .schemas, type: "", name: name, draft: draft)
        let type = source["type"]?.text ?? ""
        let written = source["source"] ?? .text("")
        let text = written.isScalar ? written.text : written.node.json
        if !UniqueNames.isValid(name) {
            draft.blockers.append("Its name may have only letters, digits, - and _, and must not begin with x-.")
        } else if type != "protobuf", type != "json" {
            draft.blockers.append(Alternatives.forSchema(type: type))
        } else if type == "protobuf", !written.isScalar {
            draft.blockers.append(
                "It is a bundle, whose files are in EMQX's data/schemas. "
                    + "Copy them beside the rules, and name the root file under schema_registry.schemas.")
        } else if text.isEmpty || text.utf8.count > SchemaBundle.maxBytes {
            draft.blockers.append(
                text.isEmpty ? "It has no source." : "Its source is larger than \(SchemaBundle.maxBytes >> 20) MiB.")
        }
        guard draft.blockers.isEmpty else { return schema }
        let file = "schemas/\(fileNames.make(from: name)).\(type == "json" ? "json" : "proto")"
        draft.files.append(OutputFile(path: "rules/\(file)", bytes: Array(text.utf8), isSecret: false))
        draft.keysWithoutEffect += source.keys.filter { !["type", "source", "description"].contains($0) }
        schema.value = .map([
            "type": .text(type), "file": .text(file), "description": source["description"]?.unlessBlank,
        ])
        schema.schemaText = text
        return schema
    }

    /// Says where a compiled schema accepts more than it did in EMQX.
    static func noteDifferences(of schema: RuleObject, in catalog: PayloadCatalog) {
        guard case .json(let validator)? = catalog.schemas[schema.name] else { return }
        let formats = validator.formats.intersection(checkedFormats).sorted()
        guard !formats.isEmpty else { return }
        schema.draft.changes.append(
            "Sluice does not check format (\(formats.joined(separator: ", "))), so it accepts strings that EMQX refuses. "
                + "Add a pattern.")
    }
}
