import Buffers
import ConfigSchema

/// Turns `webhooks.<name>` and `archive.<name>` into a rule with an inline action.
enum RootSugar {
    static let trigger = Field(
        "trigger", .list(.nonEmptyString), default: ["#"], aliases: ["topics"],
        doc: "Topic filters and `$events/…`; `all` is every message."
    ).with(.plain, .prominent)
    static let enable = Field("enable", .bool, default: true, doc: "Whether it is enabled.")
    static let description = Field("description", .string, default: "", doc: "Shown in the UI.").with(.plain)
    static let events = Field(
        "events", .bool, default: true, doc: "Whether connections, subscriptions, denials and drops are recorded."
    ).with(.prominent)
    static let deliveries = Field(
        "deliveries", .list(.nonEmptyString), default: [],
        doc: "Filters whose deliveries and acknowledgements are recorded."
    ).with(.plain, .prominent)
    /// What an archive passes on to its rule.
    static let ruleOptions = [
        "undefined_as", "payload_encoding", "consume", "sample", "on_change", "suppress", "throttle", "on_error",
    ]

    /// - Returns: the rule; its id is that of EMQX's dashboard for webhooks. Nil after a report.
    static func rule(_ object: RawObject, _ context: inout ReadContext) -> RawObject? {
        guard let entries = object.node.entries else {
            context.reportWrongType(object.node, "a mapping")
            return nil
        }
        let form = object.kind == .webhook ? "webhook" : object.node["path"] == nil ? "archive" : "file"
        let own = ["trigger", "topics", "enable", "description"] + (form == "archive" ? ["events", "deliveries"] : [])
        let options = object.kind == .webhook ? [RuleFields.payloadEncoding.name] : ruleOptions
        let condition = object.kind == .webhook ? object.node["when"] : nil
        let head = object.node.made(.mapping(entries.filter { own.contains($0.name) }), style: .block)
        let fields = FieldSet(
            object.kind == .webhook ? "webhooks" : "archive", [trigger, enable, description, events, deliveries])
        guard let values = fields.read(head, &context) else { return nil }
        var rest = object.node
        rest.content = .mapping(entries.filter { !own.contains($0.name) && !options.contains($0.name) })
        if condition != nil { rest = rest.removing("when").0 }
        if form == "archive", rest["folder"] == nil {
            rest = rest.adding("folder", object.key.made(.scalar(object.name), style: .folded))
        }
        let topics = values[trigger].map(filter)
        let sql =
            form == "archive"
            ? ArchiveStatement.sql(
                triggers: topics, recordsEvents: values[events], deliveries: values[deliveries].map(filter))
            : "SELECT * FROM " + topics.map { "\"\($0)\"" }.joined(separator: ", ")
        var rule = object.node.made(.mapping([]), style: .block)
        let place = values.node(trigger) ?? object.key
        rule = rule.adding("sql", place.made(.scalar(sql), style: .folded))
        var action = object.node.made(.mapping([])).adding(form, rest)
        if let condition, !condition.isNull { action = action.adding("when", condition) }
        rule = rule.adding("actions", place.made(.sequence([action])))
        for field in ["enable", "description"] + options {
            if let value = object.node[field] { rule = rule.adding(field, value) }
        }
        return RawObject(
            kind: .rule, type: "", name: object.name + suffix(object.kind), key: object.key,
            node: rule, version: object.version, owner: nil,
            isTopicArchive: form == "archive" && !topics.contains { $0.hasPrefix("$events/") })
    }

    /// What the rule's name has after that of the short form.
    static func suffix(_ kind: RawObject.Kind) -> String { (kind == .webhook ? ShortForm.webhook : .archive).suffix }

    private static func filter(_ trigger: String) -> String {
        trigger == "all" ? "#" : trigger.replacing("\"", with: "")
    }
}
