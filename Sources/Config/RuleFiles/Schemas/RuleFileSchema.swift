package import ConfigSchema
import Sinks
import TableFiles

/// The JSON Schema of a rule file. The keys of rules, sinks and tests come from their declarations; this file adds the
/// structure around them, which ``RuleDocuments``, ``ActionSugar`` and ``RootSugar`` read.
package enum RuleFileSchema {
    /// Indented JSON.
    package static var text: String { JSONSchema.text(title: "Sluice rule file", roots) }

    /// The keys of each object that a form can edit, by `inline:<type>`, `action:<type>`, `connector:<type>`,
    /// `source:<type>`, `rule`, `republish`, `webhook` and `archive`. Those that say where a row goes come first.
    package static var forms: [String: [any ConfigField]] {
        var forms = [
            "rule": RuleFields.all.fields, "republish": RepublishFields.all.fields,
            "webhook": flat("http") + webhookOptions,
            "archive": [RootSugar.trigger, RootSugar.events, RootSugar.deliveries, RootSugar.description]
                + flat("archive") + archiveOptions,
        ]
        for type in SinkRegistry.all {
            forms["action:\(type.name)"] = described(type.actionFields)
            if type.hasInlineForm { forms["inline:\(type.name)"] = flat(type.name) + [inlineName] }
        }
        for type in SinkRegistry.connectors { forms["connector:\(type.name)"] = type.fields.fields }
        for type in SourceRegistry.all { forms["source:\(type.typeName)"] = type.fields.fields }
        return forms
    }

    struct ObjectType: Hashable {
        let kind: RuleObjectDocument.Kind
        /// Empty for a kind without types.
        var type = ""
    }

    /// The structure of each kind and type of object.
    static let definitionShapes: [ObjectType: ValueShape] = {
        var shapes: [ObjectType: ValueShape] = [
            ObjectType(kind: .rule): rule, ObjectType(kind: .webhook): rootWebhook,
            ObjectType(kind: .archive): rootArchive,
            ObjectType(kind: .transformation): .object(TransformationFields.all),
        ]
        for type in SourceRegistry.all { shapes[ObjectType(kind: .source, type: type.typeName)] = .object(type.fields) }
        for type in SinkRegistry.all {
            shapes[ObjectType(kind: .action, type: type.name)] = .object(named: type.name, described(type.actionFields))
        }
        for type in SinkRegistry.connectors {
            shapes[ObjectType(kind: .connector, type: type.name)] = .object(type.fields)
        }
        return shapes
    }()

    /// An inline action's keys, without the two that the others replace.
    private static func flat(_ type: String) -> [any ConfigField] {
        let own = Set(SinkRegistry.type(named: type)?.actionFields.fields.map(\.name) ?? [])
        let fields = inline(type).filter {
            ![inlineName.name, "parameters", DeliveryFields.connector.name].contains($0.name)
        }
        return fields.filter { !own.contains($0.name) } + fields.filter { own.contains($0.name) }
    }

    private static var archiveOptions: [any ConfigField] {
        RuleFields.all.fields.filter { RootSugar.ruleOptions.contains($0.name) }
    }

    private static var roots: FieldSet {
        let rules = key("rules", .map(rule), "Rules by id.")
        let sources = SourceRegistry.all.map {
            key($0.typeName, .map(.object($0.fields)), "\($0.title) sources by name.")
        }
        let schemas = key("schemas", .map(.object(SchemaFields.all)), "Protobuf and JSON schemas by name.")
        let validations = key("validations", .list(.object(ValidationFields.all)), "Run in this order.")
        let transformations = key("transformations", .list(.object(TransformationFields.all)), "Run in this order.")
        return FieldSet(
            "rule file",
            [
                key("version", .integer(1...2), "2: rules have SQL's meaning. 1: they have EMQX's."),
                key("vars", .map(.scalar), "Values for `${var:name}`."),
                key("defaults", defaults, "Default values for every rule, connector or action."),
                key("test_defaults", .any, "`env` and `secrets` for every test, and columns for every input."),
                key("rule_engine", .object(named: "rule_engine", [rules]), "EMQX's location for `rules`."),
                key("webhooks", .map(rootWebhook), "The short form of a rule with one webhook."),
                key("archive", .map(rootArchive), "The short form of a rule that archives messages."),
                key("tables", .map(.object(TableFields.all)), "Tables for `lookup`, by name."),
                key("schema_registry", .object(named: "schema_registry", [schemas]), "The schemas of payloads."),
                key("payloads", .map(.object(PayloadFields.all)), "The formats of topics' payloads, by name."),
                key(
                    "schema_validation", .object(named: "schema_validation", [validations]),
                    "EMQX's checks of messages."),
                key(
                    "message_transformation", .object(named: "message_transformation", [transformations]),
                    "Changes to messages, before rules and subscribers get them."),
                key("sources", .object(named: "sources", sources), "Subscriptions to other brokers, by type."),
                rules,
            ] + sinks { .map($0) })
    }

    private static var defaults: ValueShape {
        let rule = ValueShape.object(named: "defaults.rules", RuleFields.all.fields.filter { $0.name != "actions" })
        return .object(named: "defaults", [key("rules", rule, "For every rule.")] + sinks { $0 })
    }

    // MARK: Connectors and actions

    /// `connectors` and `actions`, each with one key per sink type.
    private static func sinks(_ wrap: (ValueShape) -> ValueShape) -> [any ConfigField] {
        func byType(_ name: String, _ types: [(name: String, aliases: [String], fields: FieldSet)]) -> ValueShape {
            let keys = types.map { type -> any ConfigField in
                let shape = wrap(.object(named: type.fields.name, described(type.fields)))
                return key(type.name, shape, aliases: type.aliases, "The \(name) of type \(type.name).")
            }
            return .object(named: name, keys)
        }
        let connectors = byType("connectors", SinkRegistry.connectors.map { ($0.name, $0.aliases, $0.fields) })
        let actions = byType("actions", SinkRegistry.all.map { ($0.name, $0.aliases, $0.actionFields) })
        return [
            key("connectors", connectors, "Servers that actions send to, by type."),
            key("actions", actions, "Named actions, by type."),
        ]
    }

    /// A sink's fields, with the structure that ``DeadLetterReader`` reads in place of "any value".
    private static func described(_ set: FieldSet) -> [any ConfigField] {
        let emqxKeys: [any ConfigField] = [
            key("kind", .words(["reference", "republish"]), "EMQX's form of a target."),
            key("type", .scalar, "The referenced action's type.").with(.plain),
            key("name", .scalar, "The referenced action's name.").with(.plain),
        ]
        let target = ValueShape.anyOf([.scalar, .object(named: "dead_letter", commonActionKeys + emqxKeys)])
        return set.fields.map { field in
            guard field.name == DeliveryFields.deadLetter.name else { return field }
            return key(field.name, .list(target), aliases: field.aliases, field.doc).with(field.traits, .reference)
        }
    }

    /// The keys of an action that is defined where it is used.
    private static func inline(_ type: String) -> [any ConfigField] {
        guard let type = SinkRegistry.type(named: type) else {
            preconditionFailure("Short forms name registered types.")
        }
        let own = described(type.actionFields).map { field -> any ConfigField in
            guard field.name == "parameters", let more = InlineAction.Place.connectorParameters.fields(of: type) else {
                return field
            }
            let both = (field.nested?.fields ?? []) + more.fields
            return key(field.name, .object(named: "inline.\(type.name).parameters", both), field.doc)
        }
        return own + [inlineName] + InlineAction.furtherFields(of: type)
    }

    private static let inlineName = key(
        "name", .scalar, "Names an inline action, so that its queued rows follow it through any edit."
    ).with(.plain)

    // MARK: Rules

    private static var rule: ValueShape {
        let expect = key(RuleTestFields.expect.name, .object(RuleTestFields.expectFields), RuleTestFields.expect.doc)
        let test = ValueShape.object(named: "test", [expect] + RuleTestFields.all.fields)
        let times = ValueShape.object(named: "metadata", [DeliveryFields.createdAt, DeliveryFields.modifiedAt])
        let own: [any ConfigField] = [
            key(RuleFields.metadata.name, .anyOf([times, .any]), RuleFields.metadata.doc),
            key(RuleFields.actions.name, .list(action), RuleFields.actions.doc).with(.reference),
            key("tests", .list(test), "Inline tests, which `sluice rules test` runs."),
        ]
        return .object(named: "rule", own + RuleFields.all.fields)
    }

    private static var action: ValueShape {
        let sinks = SinkRegistry.all.filter(\.hasInlineForm).map { type -> any ConfigField in
            let keys = ValueShape.object(named: "inline.\(type.name)", inline(type.name))
            let takesURL = type.connectorFields?.field(named: "url") != nil
            // Without a server there is no credential.
            let isLocal = type.connectorFields == nil
            return key(
                type.name, takesURL ? .anyOf([.scalar, keys]) : keys, aliases: type.aliases,
                "An action of type \(type.name), with the keys of its parameters and its connector."
            ).with(takesURL ? [.url, .destination] : [], isLocal ? .plain : [])
        }
        let forms = sinks + [key("console", .object(ConsoleFields.all), "Prints each row.").with(.plain)]
        return .anyOf([.scalar, .object(named: "action", commonActionKeys + forms + [inlineName])])
    }

    private static let when = key("when", .scalar, "A condition that a row must meet to reach this action.").with(
        .plain)

    /// The keys of an action in a rule that a dead-letter target has too.
    private static var commonActionKeys: [any ConfigField] {
        [
            key("use", .scalar, "A named action, as `type:name`.").with(.plain),
            key("republish", .object(RepublishFields.all), "Publishes each row as a message.").with(.plain),
            key("function", .words(["republish", "console"]), "EMQX's form of a built-in action."),
            key(
                "args", .anyOf([.object(RepublishFields.all), .object(ConsoleFields.all)]), "The function's arguments."
            ).with(.plain),
            when, RuleFields.onError, DeliveryFields.templates,
        ]
    }

    // MARK: Short forms

    private static let shortFormKeys: [any ConfigField] = [RootSugar.trigger, RootSugar.enable, RootSugar.description]

    private static let webhookOptions: [any ConfigField] = [RootSugar.description, RuleFields.payloadEncoding]

    private static var rootWebhook: ValueShape {
        let own: [any ConfigField] = [when, RuleFields.payloadEncoding]
        return .object(named: "webhooks", shortFormKeys + own + inline("http"))
    }

    /// A managed archive, or plain files when it has a `path`.
    private static var rootArchive: ValueShape {
        let common = shortFormKeys + archiveOptions
        let recorded: [any ConfigField] = [RootSugar.events, RootSugar.deliveries]
        return .anyOf([
            .object(named: "archive.managed", common + recorded + inline("archive")),
            .object(named: "archive.files", common + inline("file")),
        ])
    }

    private static func key(_ name: String, _ shape: ValueShape, aliases: [String] = [], _ doc: String)
        -> Field<YAMLNode?>
    {
        Field(describing: name, shape, aliases: aliases, doc: doc)
    }
}
