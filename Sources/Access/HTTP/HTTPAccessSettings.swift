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
        method = keys.declare("method", FieldType<Method>.choice, default: .post, doc: "get or post.")
        url = keys.declare(
            "url", .url(.nonEmptyString), .required, doc: "http:// or https://; placeholders in the path.")
        headers = keys.declare("headers", .headers, default: [], doc: "Of the request; they take placeholders.").map {
            ($0.name, $0.value)
        }
        body = keys.declare(
            "body", .headers, default: [], doc: "Fields with placeholders; with get they are the query."
        ).map { ($0.name, $0.value) }
        timeout = keys.declare(
            "request_timeout", .duration(.milliseconds(10) ... .seconds(60)), default: .seconds(5), doc: "Of a request."
        )
        poolSize = keys.declare("pool_size", .int(1...1024), default: 8, doc: "Requests under way at once.")
        tls = ClientTLSSettings(keys.group("ssl", doc: "TLS to the service."))
        keys.accept(
            Field(
                "connect_timeout", .duration, default: .seconds(15), noEffect: "request_timeout counts it in",
                doc: "Read for EMQX's files."),
            Field(
                "enable_pipelining", .int, default: 100, noEffect: "pool_size is the bound",
                doc: "Read for EMQX's files."),
            IgnoredField("max_inactive", because: "connections are replaced after five minutes"),
            IgnoredField("pool_type", because: "any free connection is used"),
            IgnoredField("max_retries", because: "a request is not repeated"),
            IgnoredField("retry_interval", because: "a request is not repeated"))
    }
}
