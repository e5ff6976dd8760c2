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
    /// The ids of the bridges so far.
    private var bridges: Set<String> = []

    private static let policy = KeyPolicy(
        inert: DatabaseOptions.inertKeys + [
            "resource_opts", "retry_interval", "max_retries", "request_timeout", "pool_type", "direction",
        ],
        inertValues: [
            "parameters.max_batch_age": "infinity", "parameters.max_retries": "infinity",
            "parameters.retain_as_published": "true",
        ],
        optional: HTTPOptions.optionalKeys + [
            "description", "tags", "pool_size", "connect_timeout", "rotation", "parameters.max_batch_age",
            "parameters.max_retries",
        ])

    init(_ context: ImportContext) { self.context = context }

    /// `webhook:a` is `http:a`. Other names stay as they are.
    static func actionID(type: String, name: String, _ context: ImportContext) -> String {
        "\(IntegrationType(type)?.name ?? type):\(context.bridgeNames["\(type):\(name)"] ?? name)"
    }

    func convert() {
        each("connectors", addConnector)
        each("actions", addAction)
        each("sources", addSource)
        each("bridges", addBridge)
    }

    private func each(_ root: String, _ body: (IntegrationType, _ name: String, Setting, Draft) -> Void) {
        for (written, named) in context.entries(of: context.source.take(root), root) {
            let type = IntegrationType(written)
            for (name, source) in context.entries(of: named, "\(root).\(written)") {
                let draft = Draft("\(root).\(written).\(name)", source, context, usesAbsolutePaths: true)
                if type == nil {
                    draft.blockers.append(Alternatives.forSink(type: written))
                } else if !UniqueNames.isValid(name) {
                    draft.blockers.append("Rename it: names have letters, digits, - and _, and do not begin with x-.")
                }
                if let type, draft.blockers.isEmpty {
                    body(type, root == "bridges" ? bridgeName(name, type, written: written) : name, source, draft)
                } else {
                    draft.rejectUnlessDisabled()
                }
            }
        }
    }

    /// `redis_single:a` and `redis_sentinel:a` are two bridges, and only the first can be `redis:a`.
    private func bridgeName(_ name: String, _ type: IntegrationType, written: String) -> String {
        var unique = name
        while !bridges.insert("\(type.name):\(unique)").inserted { unique += "-\(written)" }
        context.bridgeNames["\(written):\(name)"] = unique
        return unique
    }

    private func addConnector(_ type: IntegrationType, _ name: String, _ original: Setting, _ draft: Draft) {
        var source = original
        if type.hasServer {
            ServerOptions.simplify(connector: &source, type: type.name, draft)
        } else {
            HTTPOptions.simplify(&source, draft)
        }
        let address = source["url"] ?? source["server"] ?? source["bootstrap_hosts"] ?? source.at("parameters.server")
        if type.name != "mqtt", let name = source["ssl"]?.take("server_name_indication"), !name.isBlank,
            name.text != "auto",
            address?.text.split(whereSeparator: "/:".contains).prefix(2).contains(name.text[...]) != true
        {
            let reason =
                type.name == "mysql"
                ? "No server name is sent, and a verified certificate must name the host."
                : "The host is sent as the server's name."
            draft.omit("ssl.server_name_indication", reason, at: name.place)
        }
        // EMQX's default, in place of which Sluice adapts its concurrency.
        if source["pool_size"]?.text == "8" { source["pool_size"] = nil }
        if source.at("parameters.pool_size")?.text == "8" { source["parameters"]?["pool_size"] = nil }
        let value = draft.blockers.isEmpty ? draft.convert(source, by: type.connectorFields, Self.policy) : .map()
        let connector = RuleObject(kind: .connectors, type: type.name, name: name, draft: draft, value: value)
        connectors[connector.id] = value
        objects.append(connector)
    }

    private func addAction(_ type: IntegrationType, _ name: String, _ original: Setting, _ draft: Draft) {
        var source = original
        var action = RuleObject(kind: .actions, type: type.name, name: name, draft: draft)
        if let headers = source["parameters"]?["headers"] {
            let inherited = connectors["connector:\(type.name):\(source["connector"]?.text ?? "")"]?["headers"]
            source["parameters"]?["headers"] = HTTPOptions.headers(headers, over: inherited)
        }
        if type.hasServer { ServerOptions.simplify(action: &source, type: type.name, draft) }
        if type.name != "disk_log" {
            convertBuffer(&source, draft)
            let fallbacks = source.take("fallback_actions")?.elements ?? []
            action.targets = RuleConverter.targets(fallbacks, key: "fallback_actions", draft)
            if !action.targets.isEmpty {
                draft.changes.append(
                    "fallback_actions is dead_letter. It gets a row when the row is refused or expires.")
            }
        }
        if let topic = source.take("local_topic"), !topic.isBlank, draft.blockers.isEmpty {
            implicitRules.append(
                ImplicitRule(
                    owner: action.id, key: "local_topic", from: topic.text, place: topic, action: .text(action.id)))
        }
        action.value = draft.convert(source, by: type.actionFields, Self.policy)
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
        if options["max_buffer_bytes"] != nil {
            draft.changes.append(
                "At resource_opts.max_buffer_bytes, Sluice refuses new QoS 1 and 2 messages, where EMQX drops the oldest rows. "
                    + "For that, set buffer.on_full to drop_oldest.")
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
    private func addSource(_ type: IntegrationType, _ name: String, _ original: Setting, _ draft: Draft) {
        guard let fields = SourceRegistry.type(named: type.name)?.fields else {
            let titles = SourceRegistry.all.map { $0.title }
            draft.blockers.append("Sluice has only \(titles.joined(separator: " and ")) sources.")
            return draft.reject()
        }
        var source = original
        var object = RuleObject(kind: .sources, type: type.name, name: name, draft: draft)
        if let local = source.take("local") ?? source["parameters"]?.take("local"), local["topic"]?.isBlank == false {
            var arguments = Setting.map([
                "qos": .text("${qos}"), "retain": .text("${retain}"), "payload": .text("${.}"),
            ])
            arguments.merge(local)
            implicitRules.append(
                ImplicitRule(
                    owner: "\(type.name):\(name)", key: "local", from: "$bridges/\(type.name):\(name)", place: local,
                    action: .map(["function": .text("republish"), "args": arguments])))
        }
        ServerOptions.simplify(
            source: &source, connector: connectors["connector:\(type.name):\(source["connector"]?.text ?? "")"], draft)
        object.value = draft.convert(source, by: fields, Self.policy)
        objects.append(object)
    }

    private func addBridge(_ type: IntegrationType, _ name: String, _ original: Setting, _ draft: Draft) {
        guard !objects.contains(where: { $0.type == type.name && $0.name == name }) else {
            draft.blockers.append("A connector or action of this name replaces it.")
            return draft.reject()
        }
        let bridge = BridgeForm(original, type: type, name: name)
        let parts = ["connector"] + (bridge.action == nil ? [] : ["action"]) + (bridge.source == nil ? [] : ["source"])
        draft.changes.append("It is the \(parts.joined(separator: " and the ")) \(type.name):\(name).")
        addConnector(type, name, bridge.connector, draft)
        if let action = bridge.action { addAction(type, name, action, draft) }
        if let source = bridge.source { addSource(type, name, source, draft) }
    }
}
