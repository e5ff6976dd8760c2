import ConfigSchema
import EMQXSyntax
import Sinks

/// Converts `connectors`, `actions`, `sources` and the `bridges` of EMQX 5.0 to 5.3.
final class SinkConverter {
    private let context: ImportContext
    private(set) var objects: [RuleObject] = []
    /// By action id, the `local_topic` of a bridge, which forwards without a rule.
    private(set) var localTopics: [(action: String, topic: Setting)] = []
    /// By id, the headers of the converted connectors.
    private var connectorHeaders: [String: Setting] = [:]

    private static let types = ["http": "http", "webhook": "http", "disk_log": "disk_log"]
    private static let policy = KeyPolicy(
        inert: ["resource_opts", "retry_interval", "max_retries", "request_timeout", "pool_type", "direction"],
        optional: HTTPOptions.optionalKeys + ["description", "tags", "pool_size", "connect_timeout", "rotation"])

    init(_ context: ImportContext) { self.context = context }

    /// `webhook:a` is `http:a`. Other names stay as they are.
    static func actionID(type: String, name: String) -> String { "\(types[type] ?? type):\(name)" }

    func convert() {
        each("connectors") { type, name, source, draft in addConnector(type, name, source, draft) }
        each("actions") { type, name, source, draft in addAction(type, name, source, draft) }
        each("bridges") { _, name, source, draft in addBridge(name, source, draft) }
        each("sources") { _, _, _, draft in
            draft.blockers.append("Sluice has no sources. Publish the messages to it with an MQTT client.")
            draft.reject()
        }
    }

    private func each(_ root: String, _ body: (_ type: String, _ name: String, Setting, Draft) -> Void) {
        for (written, named) in context.entries(of: context.source.take(root), root) {
            for (name, source) in context.entries(of: named, "\(root).\(written)") {
                let draft = Draft("\(root).\(written).\(name)", source, context, usesAbsolutePaths: true)
                if Self.types[written] == nil {
                    draft.blockers.append(Alternatives.forSink(type: written))
                } else if !UniqueNames.isValid(name) {
                    draft.blockers.append("Rename it: names have letters, digits, - and _, and do not begin with x-.")
                }
                if let type = Self.types[written], draft.blockers.isEmpty {
                    body(type, name, source, draft)
                } else {
                    draft.reject()
                }
            }
        }
    }

    private func addConnector(_ type: String, _ name: String, _ original: Setting, _ draft: Draft) {
        guard let fields = SinkRegistry.type(named: type)?.connectorFields else { return }
        var source = original
        HTTPOptions.simplify(&source, draft)
        if let name = source["ssl"]?.take("server_name_indication"), !name.isBlank, name.text != "auto",
            source["url"]?.text.split(whereSeparator: "/:".contains).dropFirst().first != name.text[...]
        {
            draft.omit("ssl.server_name_indication", "The URL's host is sent as the server's name.", at: name.place)
        }
        // EMQX's default, in place of which Sluice adapts its concurrency.
        if source["pool_size"]?.text == "8" { source["pool_size"] = nil }
        let value = draft.convert(source, by: fields, Self.policy)
        let connector = RuleObject(kind: .connectors, type: type, name: name, draft: draft, value: value)
        connectorHeaders[connector.id] = value["headers"] ?? .map()
        objects.append(connector)
    }

    private func addAction(_ type: String, _ name: String, _ original: Setting, _ draft: Draft) {
        guard let fields = SinkRegistry.type(named: type)?.actionFields else { return }
        var source = original
        var action = RuleObject(kind: .actions, type: type, name: name, draft: draft)
        if let headers = source["parameters"]?["headers"] {
            let inherited = connectorHeaders["connector:\(type):\(source["connector"]?.text ?? "")"]
            source["parameters"]?["headers"] = HTTPOptions.headers(headers, over: inherited)
        }
        if type == "http" {
            convertBuffer(&source, draft)
            let fallbacks = source.take("fallback_actions")?.elements ?? []
            action.targets = RuleConverter.targets(fallbacks, key: "fallback_actions", draft)
            if !action.targets.isEmpty {
                draft.changes.append(
                    "fallback_actions is dead_letter. It gets a row when the row is refused or expires.")
            }
        }
        if let topic = source.take("local_topic"), !topic.isBlank { localTopics.append((action.id, topic)) }
        action.value = draft.convert(source, by: fields, Self.policy)
        objects.append(action)
    }

    /// EMQX's defaults count per worker and in memory, so Sluice's own replace them.
    private func convertBuffer(_ source: inout Setting, _ draft: Draft) {
        guard var options = source["resource_opts"], options.kind == .map else { return }
        for (old, new) in [("max_queue_bytes", "max_buffer_bytes"), ("async_inflight_window", "inflight_window")] {
            if let value = options.take(old), options[new] == nil { options[new] = value }
        }
        for (key, usual) in [("inflight_window", "100"), ("max_buffer_bytes", "256MB"), ("request_ttl", "45s")]
        where options[key]?.text == usual {
            options[key] = nil
        }
        if let ttl = options["request_ttl"],
            Units.duration(ttl.text).map({ $0 >= .seconds(1) }) ?? (ttl.text == "infinity")
        {
            options["request_ttl"] = nil
            source["buffer"] = .map(["max_age": ttl])
            draft.changes.append("resource_opts.request_ttl is buffer.max_age.")
        }
        source["resource_opts"] = options
    }

    /// A bridge becomes a connector and an action of its name.
    private func addBridge(_ name: String, _ original: Setting, _ draft: Draft) {
        guard connectorHeaders["connector:http:\(name)"] == nil, !objects.contains(where: { $0.id == "http:\(name)" })
        else {
            draft.blockers.append("A connector or action of this name replaces it.")
            return draft.reject()
        }
        var connector = original
        var action = Setting.map(["connector": .text(name), "parameters": .map()])
        for key in ["method", "path", "body", "max_retries"] { action["parameters"]?[key] = connector.take(key) }
        for key in ["enable", "local_topic", "resource_opts"] { action[key] = connector.take(key) }
        if let timeout = connector.take("request_timeout") { action["timeout"] = .map(["total": timeout]) }
        draft.changes.append("It is the connector and the action http:\(name).")
        addConnector("http", name, connector, draft)
        addAction("http", name, action, draft)
    }
}
