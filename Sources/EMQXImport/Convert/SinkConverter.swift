import ConfigSchema
import EMQXSyntax
import Sinks

/// Converts `connectors`, `actions`, `sources` and the `bridges` of EMQX 5.0 to 5.3.
final class SinkConverter {
    private let context: ImportContext
    private(set) var objects: [RuleObject] = []
    private(set) var implicitRules: [ImplicitRule] = []
    /// By id, as converted.
    private var connectors: [String: Setting] = [:]

    /// By EMQX's name. MatrixDB speaks PostgreSQL's protocol.
    private static let types = [
        "http": "http", "webhook": "http", "disk_log": "disk_log", "pgsql": "pgsql", "timescale": "pgsql",
        "matrix": "pgsql",
        "kafka": "kafka_producer", "kafka_producer": "kafka_producer", "mqtt": "mqtt",
    ]
    private static let servers: Set = ["pgsql", "kafka_producer", "mqtt"]
    private static let policy = KeyPolicy(
        inert: [
            "resource_opts", "retry_interval", "max_retries", "request_timeout", "pool_type", "direction",
            "prepare_statement",
        ],
        optional: HTTPOptions.optionalKeys + ["description", "tags", "pool_size", "connect_timeout", "rotation"])

    init(_ context: ImportContext) { self.context = context }

    /// `webhook:a` is `http:a`. Other names stay as they are.
    static func actionID(type: String, name: String) -> String { "\(types[type] ?? type):\(name)" }

    func convert() {
        each("connectors") { type, name, source, draft in addConnector(type, name, source, draft) }
        each("actions") { type, name, source, draft in addAction(type, name, source, draft) }
        each("sources", addSource)
        each("bridges", addBridge)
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
                } else if source.isEnabled {
                    draft.reject()
                } else {
                    draft.skipAsDisabled()
                }
            }
        }
    }

    private func addConnector(_ type: String, _ name: String, _ original: Setting, _ draft: Draft) {
        guard let fields = SinkRegistry.type(named: type)?.connectorFields else { return }
        var source = original
        if Self.servers.contains(type) {
            ServerOptions.simplify(connector: &source, type: type, draft)
        } else {
            HTTPOptions.simplify(&source, draft)
        }
        let address = source["url"] ?? source["server"] ?? source["bootstrap_hosts"]
        if type != "mqtt", let name = source["ssl"]?.take("server_name_indication"), !name.isBlank, name.text != "auto",
            address?.text.split(whereSeparator: "/:".contains).prefix(2).contains(name.text[...]) != true
        {
            draft.omit("ssl.server_name_indication", "The URL's host is sent as the server's name.", at: name.place)
        }
        // EMQX's default, in place of which Sluice adapts its concurrency.
        if source["pool_size"]?.text == "8" { source["pool_size"] = nil }
        let value = draft.convert(source, by: fields, Self.policy)
        let connector = RuleObject(kind: .connectors, type: type, name: name, draft: draft, value: value)
        connectors[connector.id] = value
        objects.append(connector)
    }

    private func addAction(_ type: String, _ name: String, _ original: Setting, _ draft: Draft) {
        guard let fields = SinkRegistry.type(named: type)?.actionFields else { return }
        var source = original
        var action = RuleObject(kind: .actions, type: type, name: name, draft: draft)
        if let headers = source["parameters"]?["headers"] {
            let inherited = connectors["connector:\(type):\(source["connector"]?.text ?? "")"]?["headers"]
            source["parameters"]?["headers"] = HTTPOptions.headers(headers, over: inherited)
        }
        if Self.servers.contains(type) { ServerOptions.simplify(action: &source, type: type, draft) }
        if type != "disk_log" {
            convertBuffer(&source, draft)
            let fallbacks = source.take("fallback_actions")?.elements ?? []
            action.targets = RuleConverter.targets(fallbacks, key: "fallback_actions", draft)
            if !action.targets.isEmpty {
                draft.changes.append(
                    "fallback_actions is dead_letter. It gets a row when the row is refused or expires.")
            }
        }
        if let topic = source.take("local_topic"), !topic.isBlank {
            implicitRules.append(
                ImplicitRule(
                    owner: action.id, key: "local_topic", from: topic.text, place: topic, action: .text(action.id)))
        }
        action.value = draft.convert(source, by: fields, Self.policy)
        objects.append(action)
    }

    /// EMQX's defaults count per worker and in memory, so Sluice's own replace them.
    private func convertBuffer(_ source: inout Setting, _ draft: Draft) {
        guard var options = source["resource_opts"], options.kind == .map else { return }
        for (old, new) in [("max_queue_bytes", "max_buffer_bytes"), ("async_inflight_window", "inflight_window")] {
            if let value = options.take(old), options[new] == nil { options[new] = value }
        }
        if let ttl = Draft.asDuration(options["request_ttl"], unit: "ms") { options["request_ttl"] = ttl }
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

    /// A source's `local` republishes its messages without a rule.
    private func addSource(_ type: String, _ name: String, _ original: Setting, _ draft: Draft) {
        guard let fields = SourceRegistry.type(named: type)?.fields else {
            let titles = SourceRegistry.all.map { $0.title }
            draft.blockers.append("Sluice has only \(titles.joined(separator: " and ")) sources.")
            return draft.reject()
        }
        var source = original
        var object = RuleObject(kind: .sources, type: type, name: name, draft: draft)
        if let local = source.take("local") ?? source["parameters"]?.take("local"), local["topic"]?.isBlank == false {
            var arguments = Setting.map([
                "qos": .text("${qos}"), "retain": .text("${retain}"), "payload": .text("${.}"),
            ])
            arguments.merge(local)
            implicitRules.append(
                ImplicitRule(
                    owner: "\(type):\(name)", key: "local", from: "$bridges/\(type):\(name)", place: local,
                    action: .map(["function": .text("republish"), "args": arguments])))
        }
        ServerOptions.simplify(
            source: &source, connector: connectors["connector:\(type):\(source["connector"]?.text ?? "")"], draft)
        object.value = draft.convert(source, by: fields, Self.policy)
        objects.append(object)
    }

    private func addBridge(_ type: String, _ name: String, _ original: Setting, _ draft: Draft) {
        guard !objects.contains(where: { $0.type == type && $0.name == name }) else {
            draft.blockers.append("A connector or action of this name replaces it.")
            return draft.reject()
        }
        let bridge = BridgeForm(original, type: type, name: name)
        let parts = ["connector"] + (bridge.action == nil ? [] : ["action"]) + (bridge.source == nil ? [] : ["source"])
        draft.changes.append("It is the \(parts.joined(separator: " and the ")) \(type):\(name).")
        addConnector(type, name, bridge.connector, draft)
        if let action = bridge.action { addAction(type, name, action, draft) }
        if let source = bridge.source { addSource(type, name, source, draft) }
    }
}
