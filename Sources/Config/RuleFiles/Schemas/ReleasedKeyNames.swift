package import JSONTree

/// The names by which release 0.3 decided what a viewer gets of a definition. They still decide where no field describes
/// a value, as in a rule's `metadata`. The lists are frozen: a new key declares `FieldTraits`.
package enum ReleasedKeyNames {
    /// Their members are judged one by one.
    private static let sections: Set = [
        "definition", "actions", "parameters", "webhook", "http", "auth", "basic", "oauth2", "sign", "ssl", "metadata",
        "on_error", "dead_letter", "fallback_actions", "pgsql", "timescale", "kafka", "kafka_producer", "mqtt",
        "authentication", "will",
    ]
    /// They hold no credential at any depth.
    private static let settings: Set = [
        "name", "description", "tags", "created_at", "last_modified_at", "sql", "trigger", "topics", "events",
        "deliveries", "when", "use", "kind", "type", "function", "args", "republish", "console", "file", "archive",
        "connector", "method", "max_retries", "retry", "buffer", "batch", "timeout", "circuit_breaker", "resource_opts",
        "order", "order_key", "templates", "rate_limit", "senders", "success_status", "success_when", "retry_when",
        "idempotency_parameter", "compress", "scheme", "connect_timeout", "pool_size", "pool_type", "enable_pipelining",
        "http_version", "allow_hosts", "verify", "undefined_as", "max_hops", "payload_encoding", "sample", "on_change",
        "suppress", "throttle", "format", "fsync", "max_open_files", "rotate", "retention", "folder", "filepath",
        "max_file_size", "max_file_number", "write_mode", "template", "upload", "redact", "region", "access_method",
        "server", "database", "allow_unaffected", "bootstrap_hosts", "mechanism", "topic", "qos", "retain",
        "partition_strategy", "required_acks", "compression", "reply", "max_batch_bytes", "proto_ver", "keepalive",
        "max_inflight", "alpn",
    ]
    private static let urls: Set = ["url", "endpoint", "proxy", "token_url", "webhook", "http"]

    package static func visibility(of value: JSONValue, named name: String) -> DefinitionKey.Visibility {
        if settings.contains(name) { return .all }
        if value.string != nil, urls.contains(name) { return .origin }
        guard sections.contains(name) else { return .nothing }
        return value.members == nil && value.items == nil ? .all : .parts
    }
}
