import JSONTree

/// Removes credentials from what an operation answers to a viewer. ``ControlPlane`` applies it to every response and error,
/// also those of other nodes, unless the operation opts out.
///
/// Any part of a URL but its origin may be a credential, and so may any header value or body. Of a definition, only the
/// keys listed here are shown, so a new key is hidden until it is added.
enum ViewerRedaction {
    private static let mask = JSONValue.string(RuleSecrets.mask)
    private static let urlKeys: Set<String> = ["url", "endpoint", "proxy", "token_url"]
    /// Topics and client ids, which may look like URLs.
    private static let nameKeys: Set<String> = ["from", "topic", "topics", "trigger", "subject"]
    /// Mappings of which only the names are shown.
    private static let freeKeys: Set<String> = ["headers", "body", "envelope"]
    /// Keys of a definition whose members are judged one by one.
    private static let sections: Set<String> = [
        "definition", "actions", "parameters", "webhook", "http", "auth", "basic", "oauth2", "sign", "ssl", "metadata",
        "on_error", "dead_letter", "fallback_actions", "pgsql", "timescale", "kafka", "kafka_producer", "mqtt",
        "authentication", "will",
    ]
    /// Keys of a definition that hold no credential at any depth.
    private static let settings: Set<String> = [
        "name", "description", "tags", "created_at", "last_modified_at", "sql", "trigger", "topics", "events",
        "deliveries", "when", "use", "kind", "type", "function", "args", "republish", "console", "file", "archive",
        "connector", "method", "max_retries", "retry", "buffer", "batch", "timeout", "circuit_breaker", "resource_opts",
        "order", "order_key", "templates", "rate_limit", "senders", "success_status", "success_when", "retry_when",
        "idempotency_parameter",
        "compress", "scheme",
        "connect_timeout", "pool_size", "pool_type", "enable_pipelining", "http_version", "allow_hosts", "verify",
        "undefined_as", "max_hops", "payload_encoding", "sample", "on_change", "suppress", "throttle", "format",
        "fsync", "max_open_files", "rotate", "retention", "folder", "filepath", "max_file_size", "max_file_number",
        "write_mode", "template", "upload", "redact", "region", "access_method", "server", "database",
        "allow_unaffected", "bootstrap_hosts", "mechanism", "topic", "qos", "retain", "partition_strategy",
        "required_acks", "compression",
        "reply", "max_batch_bytes", "proto_ver", "keepalive", "max_inflight", "alpn",
    ]

    static func redacted<Response: ControlMessage>(response: Response) throws(ControlError) -> Response {
        guard let json = JSONValue(try ControlJSON.encode(response)) else {
            throw ControlError(.rejected, "the result is nested too deeply")
        }
        let shown = redacted(json, key: "")
        return shown == json ? response : try ControlJSON.decode(Response.self, from: shown.encoded())
    }

    static func redacted(error: ControlError) -> ControlError {
        ControlError(
            error.kind, redacted(text: error.message), details: error.details.mapValues { redacted($0, key: "") })
    }

    /// The scheme, host and port; a mask if the URL does not begin with them.
    static func origin(of url: String) -> String {
        let pattern = #/(\w+://)(?:[^/?#]*@)?((?:[\w.-]+|\[[\w:.%]+\])(?::\d+)?)(?:[/?#]|$)/#
        return url.prefixMatch(of: pattern).map { String($0.1) + String($0.2) } ?? RuleSecrets.mask
    }

    private static func redacted(_ value: JSONValue, key: String) -> JSONValue {
        // Cluster-wide settings have dotted keys.
        let path = key.split(separator: ".").map(String.init)
        if path.contains(where: freeKeys.contains) { return names(value) }
        if key == "definition" { return definition(value, key: key) }
        switch value {
        case .string where nameKeys.contains(key): return value
        case .string(let text) where key == "sql":
            // A URL ends with its literal.
            return .string(
                text.split(separator: "'", omittingEmptySubsequences: false).map { redacted(text: String($0)) }.joined(
                    separator: "'"))
        case .string(let text):
            return .string(urlKeys.contains(path.last ?? "") ? origin(of: text) : redacted(text: text))
        case .array(let items): return .array(items.map { redacted($0, key: key) })
        case .object(var members):
            for (name, member) in members { members[name] = redacted(member, key: name) }
            // The configuration comes in two forms.
            if members["yaml"] != nil, let shown = members["value"], shown != value["value"] {
                members["yaml"] = .string(shown.members == nil ? shown.text + "\n" : shown.yaml)
            }
            return .object(members)
        case .null, .boolean, .integer, .number: return value
        }
    }

    private static func definition(_ value: JSONValue, key: String) -> JSONValue {
        if value == .null || value.boolean != nil { return value }
        if settings.contains(key) || freeKeys.contains(key) { return redacted(value, key: key) }
        if let url = value.string, urlKeys.contains(key) || key == "webhook" || key == "http" {
            return .string(origin(of: url))
        }
        guard sections.contains(key) else { return mask }
        switch value {
        case .array(let items): return .array(items.map { definition($0, key: key) })
        case .object(var members):
            for (name, member) in members { members[name] = definition(member, key: name) }
            return .object(members)
        default: return redacted(value, key: "")
        }
    }

    private static func names(_ value: JSONValue) -> JSONValue {
        guard let members = value.members else { return value == .null ? value : mask }
        return .object(members.mapValues { _ in mask })
    }

    /// Cuts URLs to their origins. A diagnostic may quote any value of a file, so it ends after its position and code.
    private static func redacted(text: String) -> String {
        var text = text
        if text.utf8.firstRange(of: ": error ".utf8) != nil,
            let code = text.firstMatch(of: #/:\d+: error [A-Z]+\d+/#)
        {
            text = String(text[..<code.range.upperBound])
        }
        guard text.utf8.firstRange(of: "://".utf8) != nil else { return text }
        return text.replacing(#/(\w{1,16}://[^\s"]*[^\s"'`),;])/#) { origin(of: String($0.1)) }
    }
}
