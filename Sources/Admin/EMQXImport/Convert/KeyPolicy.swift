import EMQXSyntax

/// What becomes of keys that Sluice lacks or cannot read. A key that no list names blocks its object, so an unknown
/// restriction is never dropped. A name also covers the keys below it, and `*` covers all.
struct KeyPolicy {
    /// They change nothing in Sluice.
    var inert: [String] = []
    /// They change nothing with these values, which are EMQX's defaults.
    var inertValues: [String: String] = [:]
    /// They are left out and reported, and the object is imported without them.
    var optional: [String] = []

    static let lenient = KeyPolicy(optional: ["*"])

    /// These keys tune Erlang's processes, sockets, pools and logs, in whichever object EMQX has them.
    private static let tuning: Set<Substring> = [
        "tcp_backend", "parse_unit", "tcp_opts", "reuseaddr", "nolinger", "low_watermark", "buffer_retention_strategy",
        "deflate_opts", "tarpit", "allow_log_packet_data_from",
        "reuse_sessions", "client_renegotiation", "middlebox_comp_mode", "user_lookup_fun",
        "hibernate_after", "min_heap_size", "minor_gc_every", "minor_gc_after", "stats_emit_interval",
        "max_inactive", "hostname_resolution", "active_health_check", "reconnect_delay", "application_name",
        "builtin_record_count_refresh_interval", "mria_lag_refresh_interval", "max_dispatcher_queue_length",
        "jq_implementation_module", "jq_function_default_timeout",
    ]

    func hasNoEffect(_ value: Setting, at path: String) -> Bool {
        if value.isBlank || !value.isEnabled || Self.names(inert, path) || inertValues[path] == value.text {
            return true
        }
        if path.split(separator: ".").last.map(Self.tuning.contains) == true { return true }
        return value.kind == .map && value.entries.allSatisfy { hasNoEffect($0.value, at: "\(path).\($0.key)") }
    }

    func isOptional(_ path: String) -> Bool { Self.names(optional, path) }

    private static func names(_ list: [String], _ path: String) -> Bool {
        list.contains { $0 == "*" || $0 == path || path.hasPrefix($0 + ".") }
    }
}
