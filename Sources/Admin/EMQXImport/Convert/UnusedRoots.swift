import EMQXSyntax

/// Reports the roots that no converter has taken. Only one that does something in EMQX is left out.
enum UnusedRoots {
    /// They name the Erlang node or tune EMQX's internals, and no client sees the difference.
    private static let tuning: Set = [
        "sysmon", "force_gc", "force_shutdown", "overload_protection", "conn_congestion", "rpc", "license", "telemetry",
        "stats", "durable_storage", "name", "host", "crl_cache", "trace", "durable_timers", "config_backup_interval",
    ]
    private static let brokerTuning: Set = [
        "enable_session_registry", "session_history_retain", "session_locking_strategy", "route_batch_clean", "perf",
        "routing", "shared_dispatch_ack_enabled", "heal",
    ]
    /// EMQX's features that ``Alternatives`` has no advice for.
    private static let features: Set = [
        "file_transfer", "statsd", "banned", "message_validation", "session_persistence",
        "persistent_session_store", "multi_tenancy", "ai", "mq", "streams", "ft", "a2a_registry",
    ]

    static func report(_ context: ImportContext) {
        for (name, value) in context.source.entries where !value.isBlank {
            if tuning.contains(name) || isOff(name, value) {
                context.report.add(name, .imported, "No effect in Sluice.", at: value.place)
            } else if features.contains(name) || Alternatives.knows(root: name) {
                context.report.add(name, .leftOut, Alternatives.forRoot(name), at: value.place)
            } else {
                let isAccess = ["auth", "acl", "allow_anonymous"].contains { name.lowercased().hasPrefix($0) }
                let note = isAccess ? " Only authentication and authorization control access." : ""
                context.report.add(
                    name, .changed, "EMQX 5.0 to 6.3 have no such key, so the import ignores it.\(note)",
                    at: value.place)
            }
        }
    }

    /// A plugin may authenticate or authorize clients, and the import cannot see whether it does.
    static func findPlugins(_ context: ImportContext) {
        guard let plugins = context.source["plugins"], !isOff("plugins", plugins) else { return }
        context.input.unread.add("plugins", "A plugin may control access.", at: plugins.place)
    }

    /// Why no listener may open: these decide who connects.
    static func accessBlockers(_ context: ImportContext) -> [String] {
        let usesHooks = context.source["exhook"].map { !isOff("exhook", $0) } == true
        let namespaces = ["allow_only_managed_namespaces", "post_auth_tns_expression"].map { "multi_tenancy.\($0)" }
        let used = namespaces.filter { !["", "false"].contains(context.source.at($0)?.text ?? "") }
        let names = (usesHooks ? ["exhook"] : []) + used
        return names.map {
            "The setting \($0) may control access and cannot be imported. Replace it, remove it and import again."
        }
    }

    private static func isOff(_ name: String, _ value: Setting) -> Bool {
        switch name {
        case "exhook": value["servers"]?.elements.contains(where: \.isEnabled) != true
        case "plugins": value["states"]?.elements.contains(where: \.isEnabled) != true
        case "broker": value.keys.allSatisfy(brokerTuning.contains)
        case "multi_tenancy":
            !value.containsText { !["", "infinity", "false", "global", "undefined", "null", "none"].contains($0) }
        case "banned": value["bootstrap_file"]?.isBlank != false
        case "opentelemetry": !value.containsText { $0 == "true" }
        case "psk_authentication", "slow_subs", "file_transfer", "statsd", "persistent_session_store", "streams",
            "a2a_registry":
            value["enable"]?.isTrue != true && value["enabled"]?.isTrue != true
        case "gateway": value.kind == .map && !value.entries.contains { $0.value.isEnabled }
        default: !value.isEnabled
        }
    }
}
