import ConfigSchema
import RuleEngine
import Sinks

/// What becomes of an event that a rule raised on.
package enum RuleErrorHandling: Sendable, Hashable {
    /// It is counted, and logged at debug level.
    case log
    /// Besides, its columns and the reason go to that action.
    case deadLetter(String)
}

/// `rules.<id>`. [EMQX rule_engine.rules]
enum RuleFields {
    enum UndefinedAs: String, Sendable, CaseIterable { case undefined, null }

    static let sql = Field(
        "sql", .nonEmptyString, .required, hotReload: true,
        doc: "The statement; a literal block (|) makes error columns exact."
    ).with(.plain)
    static let actions = Field("actions", .any, hotReload: true, doc: "Where the selected rows go.")
    static let enable = Field(
        "enable", .bool, default: true, aliases: ["enabled"], hotReload: true, doc: "Whether the rule is enabled.")
    static let name = Field("name", .string, default: "", hotReload: true, doc: "Shown in the UI.").with(.plain)
    static let description = Field("description", .string, default: "", hotReload: true, doc: "Shown in the UI.").with(
        .plain)
    static let tags = Field("tags", .list(.string), default: [], hotReload: true, doc: "Tags for searching.").with(
        .plain)
    static let undefinedAs = Field(
        "undefined_as", FieldType<UndefinedAs>.choice, default: .undefined, hotReload: true,
        doc: "Missing values in JSON: the string \"undefined\", as in EMQX, or null.")
    static let maximumHops = Field(
        "max_hops", .int(1...64), default: 8, hotReload: true, doc: "How many times rules may republish one message.")
    static let consume = Field(
        "consume", .bool, default: false, hotReload: true,
        doc: "Whether a message that the rule matches counts as received even if its topic has no subscribers.")
    static let onError = Field(
        "on_error", .onError, default: .log, hotReload: true,
        doc: "What happens to an event for which the SQL raises an error."
    ).with(.plain)
    static let payloadEncoding = Field(
        "payload_encoding", FieldType<PayloadEncoding>.choice, default: .auto, hotReload: true,
        doc: "How the payload is encoded in JSON; auto uses base64 for a payload that is not UTF-8, and marks it; "
            + "decoded writes the value that it stands for.")
    static let sample = Field(
        "sample", .number(0...1), default: 1, hotReload: true, doc: "The fraction of matches that pass.")
    static let onChange = Field(
        "on_change", .either(.object(RuleStateFields.OnChange.all), whenKind: .mapping, or: .list(.nonEmptyString)),
        hotReload: true, doc: "A row passes when one of these fields differs from the last row that passed for its key."
    ).with(.plain)
    static let suppress = Field(
        "suppress", .object(RuleStateFields.Suppress.all), hotReload: true,
        doc: "After a row passes, holds back other rows with its key for a period."
    ).with(.plain)
    static let throttle = Field(
        "throttle", .object(RuleStateFields.Throttle.all), hotReload: true, doc: "Limits the rate of rows for each key."
    ).with(.plain)
    static let window = Field(
        "window", .object(StatefulFields.window), hotReload: true,
        doc: "The time source, the time zone and the other options of the statement's window."
    ).with(.hidden)
    static let silent = Field(
        "silent", .object(StatefulFields.silent), hotReload: true,
        doc: "Emits a row when a key has had no rows for a period."
    ).with(.hidden)
    static let sustained = Field(
        "sustained", .object(StatefulFields.sustained), hotReload: true,
        doc: "Emits a row when WHERE has stayed true for a key for a period."
    ).with(.hidden)
    static let state = Field(
        "state", .object(StatefulFields.state), hotReload: true, doc: "The scope and the limits of the rule's state."
    ).with(.hidden)
    static let metadata = Field(
        "metadata", .any, hotReload: true, doc: "Accepted for EMQX compatibility; the dashboard writes it.")

    static let all = FieldSet(
        "rules",
        [
            sql, actions, enable, name, description, tags, undefinedAs, maximumHops, metadata, consume, onError,
            payloadEncoding, onChange, suppress, throttle, sample, window, silent, sustained, state,
        ])
}

extension FieldType where Value == RuleErrorHandling {
    /// `log`, or `dead_letter:` and an action's id.
    static var onError: FieldType {
        .scalar(
            "log, or dead_letter:<action> such as dead_letter:file:bad",
            show: { if case .deadLetter(let id) = $0 { "dead_letter:\(id)" } else { "log" } }
        ) { text, _ in
            if text == "log" { return .log }
            let prefix = "dead_letter:"
            guard text.hasPrefix(prefix) else { return nil }
            let parts = text.dropFirst(prefix.count).split(separator: ":", maxSplits: 1).map(String.init)
            guard parts.count == 2, let type = SinkRegistry.type(named: parts[0]) else { return nil }
            return .deadLetter("\(type.name):\(parts[1])")
        }
    }
}

/// `{function: console, args: …}`.
enum ConsoleFields {
    static let all = FieldSet(
        "console", [UnsupportedField("level", accepts: "info"), UnsupportedField("format", accepts: "json")])
}

/// `{function: republish, args: …}`. [EMQX rule-sql: republish]
enum RepublishFields {
    static let topic = Field(
        "topic", .nonEmptyString, .required, hotReload: true, doc: "Template over the selected row.")
    static let payload = Field(
        "payload", .string, default: "${payload}", hotReload: true,
        doc:
            "A template. `${.}` sends the whole row, and so does an empty text in a rule file. By default the row's column `payload` is sent; without that column, version 2 sends the whole row."
    ).with(.prominent, .multiline)
    static let qos = Field(
        "qos", .republishedQoS, hotReload: true,
        doc: "Defaults to the QoS of the causing message, and to 1 for events and stateful results."
    ).with(.prominent)
    static let retain = Field(
        "retain", .republishedFlag, default: .template("${retain}"), hotReload: true, doc: "false when missing."
    ).with(.prominent)
    static let directDispatch = Field(
        "direct_dispatch", .republishedFlag, default: .boolean(false), hotReload: true,
        doc: "Whether to bypass rules and the retained message store.")
    static let userProperties = Field(
        "user_properties", .string, default: "${user_properties}", hotReload: true,
        doc: "A template that produces an object; `${pub_props.'User-Property'}` copies the event's.")
    static let properties = Field(
        "mqtt_properties", .map(.string), default: [], hotReload: true, doc: "Templates, keyed by MQTT property name.")
    static let from = Field(
        "from", .string, hotReload: true, doc: "Template for the sender's client id; defaults to the rule's id.")

    static let all = FieldSet(
        "republish",
        [
            topic, payload, qos, retain, directDispatch, userProperties, properties, from,
            UnsupportedField("delay", accepts: "0s", "0"),
        ]
    ) { values, context in
        RepublishCheck.check(topic: values[topic], at: topic, values, &context)
        RepublishCheck.check(properties: values[properties], &context)
    }

    static func arguments(_ values: ConfigValues, missing: MissingPolicy, version: RuleVersion) -> RepublishArguments {
        var arguments = RepublishArguments(topic: values[topic])
        arguments.payload = values[payload]
        arguments.qos = values[qos]
        arguments.retain = values[retain]
        arguments.directDispatch = values[directDispatch]
        arguments.userProperties = values[userProperties]
        arguments.mqttProperties = values[properties].map { ($0.name, $0.value) }
        arguments.from = values[from]
        arguments.missing = missing
        arguments.version = version
        return arguments
    }
}
