import Access
import ConfigSchema

struct HTTPAccessSettings: Sendable {
    enum Method: String, Sendable, CaseIterable { case get, post }

    var method: Method
    var url: String
    var headers: [(name: String, value: String)]
    var body: [(name: String, value: String)]
    var timeout: Duration
    /// Requests under way at once.
    var poolSize: Int
    var tls: ClientTLSSettings

    init(_ keys: KeySection) {
        method = keys.declare(
            "method", FieldType<Method>.choice.with(.prominent), default: .post, doc: "The HTTP method.")
        url = keys.declare(
            "url", .url(.nonEmptyString).with(.destination), .required,
            doc: "An http:// or https:// URL; the path may have placeholders.")
        headers = keys.declare("headers", .headers, default: [], doc: "Request headers; may have placeholders.").map {
            ($0.name, $0.value)
        }
        body = keys.declare(
            "body", FieldType<[Named<String>]>.headers.with(.prominent), default: [],
            doc: "Request fields with placeholders; sent as the query with `get`."
        ).map { ($0.name, $0.value) }
        timeout = keys.declare(
            "request_timeout", .duration(.milliseconds(10) ... .seconds(60)), default: .seconds(5), doc: "The timeout."
        )
        poolSize = keys.declare("pool_size", .int(1...1024), default: 8, doc: "Maximum concurrent requests.")
        tls = ClientTLSSettings(keys.group("ssl", doc: "TLS settings for the service."))
        url = tls.securing(url)
        keys.accept(
            Field(
                "connect_timeout", .duration, default: .seconds(15), noEffect: "request_timeout includes it",
                doc: "Accepted for EMQX compatibility."),
            Field(
                "enable_pipelining", .int, default: 100, noEffect: "pool_size is the limit",
                doc: "Accepted for EMQX compatibility."),
            IgnoredField("max_inactive", because: "connections are replaced after five minutes"),
            IgnoredField("pool_type", because: "any free connection is used"),
            IgnoredField("max_retries", because: "a failed request is not retried"),
            IgnoredField("retry_interval", because: "a failed request is not retried"))
        keys.markAbsentInEMQX("max_inactive", "pool_type")
    }
}

extension HTTPAccessSettings {
    var placeholders: Set<AccessTemplate.Placeholder> {
        AccessTemplate.placeholders(in: [url] + (headers + body).flatMap { [$0.name, $0.value] })
    }
}
