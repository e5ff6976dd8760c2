package struct HTTPAccessSettings: Sendable {
    package enum Method: String, Sendable, CaseIterable { case get, post }

    package var method: Method
    package var url: String
    package var headers: [(name: String, value: String)]
    package var body: [(name: String, value: String)]
    package var timeout: Duration
    /// Requests under way at once.
    package var poolSize: Int
    package var tls: ClientTLSSettings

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
            UnsupportedField("max_retries"), UnsupportedField("precondition", accepts: ""))
    }
}

/// The client's end of TLS.
package struct ClientTLSSettings: Sendable {
    package var caCertificateFile: String?
    package var certificateFile: String?
    package var keyFile: String?
    package var verifies: Bool

    init(_ keys: KeySection) {
        keys.accept(
            Field("enable", .bool, default: true, noEffect: "the URL's scheme decides", doc: "Read for EMQX's files."))
        caCertificateFile = keys.declare(
            "cacertfile", .nonEmptyString, doc: "PEM: who may sign the server's certificate.")
        certificateFile = keys.declare("certfile", .nonEmptyString, doc: "PEM: the certificate to show.")
        keyFile = keys.declare("keyfile", .nonEmptyString, doc: "PEM: its private key.")
        verifies =
            keys.declare(
                "verify", FieldType<PeerVerification>.choice, default: .peer, doc: "Whether the server is verified.")
            == .peer
        keys.accept(
            Field(
                "versions",
                FieldType.list(.choice("tlsv1.3", "tlsv1.2", "tlsv1.1", "tlsv1")).limited(
                    "a list that includes tlsv1.2"
                ) {
                    $0.contains("tlsv1.2")
                }, default: ["tlsv1.3", "tlsv1.2"], noEffect: "TLS 1.2 and 1.3 are used", doc: "Read for EMQX's files.")
        )
        keys.accept(
            UnsupportedField("ciphers", accepts: ""),
            UnsupportedField("depth", accepts: "10"), UnsupportedField("password", accepts: ""),
            UnsupportedField("server_name_indication", accepts: "auto", "", "disable"),
            UnsupportedField("partial_chain", accepts: "false"), UnsupportedField("verify_peer_ext_key_usage"),
            UnsupportedField("cacerts", accepts: "false"))
        for name in ["hibernate_after", "log_level", "middlebox_comp_mode", "reuse_sessions", "secure_renegotiate"] {
            keys.accept(IgnoredField(name, because: "it is about Erlang's TLS"))
        }
    }
}
