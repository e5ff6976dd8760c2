import Buffers
import EMQXSyntax
import NodeConfig
import RuleEngine
import Topics

/// Converts the roots whose keys Sluice mostly shares with EMQX.
struct SectionConverter {
    private let context: ImportContext

    private static let mqttPolicy = KeyPolicy(
        inert: ["allow_anonymous", "session", "keepalive_check_interval"],
        inertValues: [
            "shared_subscription_initial_sticky_pick": "random", "namespace_as_mountpoint": "false",
            "max_connect_packet_size": "1MB", "max_connect_user_properties": "100",
            "max_session_expiry_interval": "infinity", "subscription_message_filter": "disable",
        ],
        optional: ["*"])
    private static let retainerPolicy = KeyPolicy(
        inert: ["backend", "flow_control", "msg_clear_interval", "msg_clear_limit"],
        inertValues: [
            "delivery_rate": "1000/s", "max_publish_rate": "1000/s", "msg_expiry_interval_override": "disabled",
            "allow_never_expire": "true",
        ], optional: ["*"])
    /// Sluice has no namespaces, and rules of EMQX's namespaces are not imported.
    private static let ruleEnginePolicy = KeyPolicy(inert: ["limit_selects_in_namespace"], optional: ["*"])
    private static let flappingPolicy = KeyPolicy(
        inertValues: ["by_username": "none", "by_peerhost": "none"], optional: ["*"])
    /// The collectors measure Erlang. The other keys concern only the push gateway.
    private static let prometheusPolicy = KeyPolicy(
        inert: [
            "collectors", "latency_buckets", "interval", "headers", "job_name", "push_gateway_server",
            "namespaced_metrics_limiter",
        ]
            + ["vm_dist", "mnesia", "vm_statistics", "vm_system_info", "vm_memory", "vm_msacc"].map {
                $0 + "_collector"
            },
        optional: ["*"])

    init(_ context: ImportContext) { self.context = context }

    /// - Returns: also why no listener may open: without these keys, clients could choose their own identity,
    ///   or escape a rule that denies by an attribute. The `certificateBlockers` concern only clients with a certificate.
    func mqtt() -> (value: Setting?, blockers: [String], certificateBlockers: [String]) {
        // Its place in EMQX 5.0.
        if let strategy = context.source["broker"]?.take("shared_subscription_strategy"),
            context.source["mqtt"]?["shared_subscription_strategy"] == nil
        {
            context.source.merge(.nested(["mqtt", "shared_subscription_strategy"], strategy))
        }
        // Variables write a list as a mapping of numbers.
        if let list = context.source["mqtt"]?["client_attrs_init"] {
            context.source["mqtt"]?["client_attrs_init"] = .list(list.elements)
        }
        let source = context.source["mqtt"] ?? .map()
        func blockers(_ keys: String...) -> [String] {
            let check = Draft("mqtt", source, context)
            for key in keys {
                _ = check.convert(
                    .map([key: source[key]]), by: ConfigurationFields.below("mqtt"),
                    KeyPolicy(inertValues: Self.mqttPolicy.inertValues))
            }
            return check.blockers
        }
        let ofAll = blockers(
            "use_username_as_clientid", "clientid_override", "client_attrs_init", "namespace_as_mountpoint")
        let ofCertificates = blockers("peer_cert_as_username", "peer_cert_as_clientid")
        let result = section("mqtt", Self.mqttPolicy)
        return (result.value, result.isAccepted ? ofAll : ["The mqtt settings cannot be imported."], ofCertificates)
    }

    /// - Parameter hasAPI: whether the output has a listener for the API, which also serves the metrics.
    func others(hasAPI: Bool) -> Setting {
        var result = Setting.map()
        result["retainer"] =
            section("retainer", Self.retainerPolicy) { retainer, _ in
                if let limit = retainer["backend"]?.take("max_retained_messages") {
                    retainer["max_retained_messages"] = limit
                }
            }.value
        for name in ["delayed", "sys_topics", "alarm"] { result[name] = section(name, .lenient).value }
        result["flapping_detect"] = flapping()
        result["rule_engine"] = section("rule_engine", Self.ruleEnginePolicy).value
        result["prometheus"] = prometheus(hasAPI: hasAPI)
        result["rewrite"] = list(context.source.take("rewrite"), "rewrite", check: Self.checkRewrite)
        let topics = list(context.source["auto_subscribe"]?.take("topics"), "auto_subscribe.topics") { _, _ in }
        result["auto_subscribe"] = topics.map { .map(["topics": $0]) }
        result["topic_metrics"] = topicMetrics()
        result["log"] = section("log", KeyPolicy(), prepare: Self.prepareLog).value
        if let sessions = context.source.take("durable_sessions"), !sessions.isBlank {
            context.report.add("durable_sessions", .changed, "Sluice persists sessions by default.", at: sessions.place)
        }
        return result
    }

    func section(
        _ name: String, _ policy: KeyPolicy, prepare: (inout Setting, Draft) -> Void = { _, _ in }
    ) -> (value: Setting?, isAccepted: Bool) {
        guard var source = context.source.take(name), !source.isBlank else { return (nil, true) }
        let draft = Draft(name, source, context)
        if source.kind == .map { prepare(&source, draft) }
        let value = draft.convert(source, by: ConfigurationFields.below(name), policy)
        guard draft.validate(in: .map([name: value])) != nil else {
            draft.reject("Sluice's defaults apply.")
            return (nil, false)
        }
        draft.accept()
        return (value.keys.isEmpty ? nil : value, true)
    }

    private func prometheus(hasAPI: Bool) -> Setting? {
        var result = section("prometheus", Self.prometheusPolicy, prepare: Self.preparePrometheus).value ?? .map()
        guard hasAPI else { return result.unlessBlank }
        let version = context.input.version
        if result["enable_basic_auth"] == nil {
            result["enable_basic_auth"] = .flag(version.protectsMetrics ?? true)
            if version.protectsMetrics == nil {
                let note =
                    "\(version.uncertainty), so metrics need an API key, as since EMQX 6.3. "
                    + "For earlier versions' enable_basic_auth: false, import with --emqx-version."
                context.report.add("prometheus", .changed, note, at: nil)
            }
        }
        if result["enable_basic_auth"]?.isTrue != true { context.report.add([.openMetrics], to: "prometheus") }
        return result
    }

    /// From EMQX 6.3 on, `by_clientid` has the keys that Sluice has, or is `none`. It overrides the older keys.
    private func flapping() -> Setting? {
        if var flapping = context.source["flapping_detect"], let limits = flapping.take("by_clientid") {
            for key in ["window_time", "max_count", "ban_time"] { flapping[key] = limits[key] }
            flapping["enable"] = .flag(limits.kind == .map)
            context.source["flapping_detect"] = flapping
        }
        return section("flapping_detect", Self.flappingPolicy).value
    }

    /// EMQX has a list, and Sluice a name for each topic.
    private func topicMetrics() -> Setting? {
        guard let source = context.source.take("topic_metrics"), !source.isBlank else { return nil }
        var named = Setting.map()
        for (index, item) in source.elements.enumerated() { named["topic_\(index + 1)"] = item["topic"] ?? item }
        let draft = Draft("topic_metrics", source, context)
        guard draft.validate(in: .map(["topic_metrics": named])) != nil else {
            draft.reject()
            return nil
        }
        draft.accept()
        return named
    }

    private func list(_ source: Setting?, _ path: String, check: (Setting, Draft) -> Void) -> Setting? {
        let fields = ConfigurationFields.below(path)
        var items: [Setting] = []
        for (index, element) in (source?.elements ?? []).enumerated() {
            let draft = Draft("\(path).\(index + 1)", element, context)
            var item = draft.convert(element, by: fields, KeyPolicy())
            draft.validate(in: .nested(path.split(separator: ".").map(String.init), .list([item])))
            if draft.blockers.isEmpty { check(item, draft) }
            guard draft.blockers.isEmpty else {
                draft.reject()
                continue
            }
            draft.accept()
            // Variables address items by their numbers in EMQX.
            if index != items.count { item[ImportPin.key] = .text(ImportPin.wholeMapping) }
            items.append(item)
        }
        return items.isEmpty ? nil : .list(items)
    }

    /// What a node checks only when it starts.
    private static func checkRewrite(_ rule: Setting, _ draft: Draft) {
        var filter = rule["source_topic"]?.text ?? ""
        if !filter.withUTF8({ TopicSyntax.isFilter(Bytes($0)) }) {
            draft.blockers.append("source_topic is not a valid topic filter.")
        }
        do { _ = try TextPattern(rule["re"]?.text ?? "") } catch { draft.blockers.append("re: \(error)") }
    }

    /// The push gateway is off unless `enable` is true, which older versions have in `prometheus` itself.
    private static func preparePrometheus(_ prometheus: inout Setting, _ draft: Draft) {
        let switches = [prometheus.take("enable"), prometheus.take("push_gateway")?["enable"]]
        guard let enabled = switches.compactMap({ $0 }).first(where: \.isTrue) else { return }
        draft.omit(
            "push_gateway", "Sluice does not push metrics. Let Prometheus read from prometheus.listen.",
            at: enabled.place)
    }

    private static func prepareLog(_ log: inout Setting, _ draft: Draft) {
        let files = log["file"] ?? log["file_handlers"]
        let handlers = [log["console"] ?? log["console_handler"], files?["default"] ?? files].compactMap { $0 }
        let active = handlers.filter { $0.isEnabled && !$0.isBlank }
        var level = active.compactMap { $0["level"]?.text }.first
        if let name = level, LogSettings.Level(rawValue: name) == nil { level = name == "all" ? "debug" : "error" }
        log = .map(["level": level.map(Setting.text), "format": active.compactMap { $0["formatter"] }.first])
        draft.changes.append("Sluice logs to standard error. Only the level and the format carry over.")
    }
}
