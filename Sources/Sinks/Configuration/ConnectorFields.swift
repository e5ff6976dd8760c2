package import ConfigSchema
import HTTPClient

/// The keys that connectors of all types have.
package enum ConnectorFields {
    package enum TLS {
        package static let enable = ClientTLSSettings.enable
        package static let verify = Field(
            "verify", FieldType<PeerVerification>.choice, default: .peer, doc: "Unlike EMQX, verifies by default.")
        package static let ca = Field("cacertfile", .nonEmptyString, doc: "PEM: trusted CAs; defaults to the system's.")
        package static let certificate = Field("certfile", .nonEmptyString, doc: "PEM: the client certificate.")
        package static let key = Field("keyfile", .nonEmptyString, doc: "PEM: its private key.")
        private static let serverName = Field(
            "server_name_indication", .string, default: "auto", doc: "`auto` or the server's host; both mean the same.")

        /// - Parameter own: `server_name_indication`, and further keys of one type of connector.
        static func fields(with own: [any ConfigField]) -> FieldSet {
            FieldSet(
                "ssl",
                [enable, verify, ca, certificate, key, UnsupportedField("password")] + own + [
                    IgnoredField("versions", because: "TLS 1.2 and 1.3 are used"), UnsupportedField("ciphers"),
                    UnsupportedField("depth", accepts: "10"), UnsupportedField("partial_chain", accepts: "false"),
                    UnsupportedField("verify_peer_ext_key_usage"),
                ]
                    + ["hibernate_after", "log_level", "middlebox_comp_mode", "reuse_sessions", "secure_renegotiate"]
                    .map {
                        IgnoredField($0, because: "it applies only to Erlang's TLS")
                    }
            ) { values, context in
                if values[certificate] == nil, values[key] != nil {
                    context.report(values.problem(.missingKey, "keyfile needs \"certfile\"", at: key))
                }
                if values[certificate] != nil, values[key] == nil {
                    context.report(values.problem(.missingKey, "certfile needs \"keyfile\"", at: certificate))
                }
            }.implyingTLS()
        }

        static let all = fields(with: [serverName])

        /// - Parameter authority: the host that is connected to, with or without a port.
        static func checkServerName(_ values: ConfigValues, authority: String, _ context: inout ReadContext) {
            let name = values[serverName].lowercased()
            guard !["auto", ""].contains(name), !(authority.lowercased() + ":").hasPrefix(name + ":") else { return }
            context.report(
                values.problem(
                    .notSupported, "a server_name_indication other than the host is not supported", hint: "use auto",
                    at: serverName))
        }
    }
    package static let tls = Field(group: "ssl", TLS.all, hotReload: true, doc: "TLS settings for the server.")

    private static let resourceOptions = FieldSet(
        "resource_opts",
        [
            Field(
                "health_check_interval", .duration, default: .seconds(15), noEffect: "deliveries show the health",
                doc: "Accepted for EMQX compatibility."),
            Field(
                "start_timeout", .duration, default: .seconds(5), noEffect: "startup never waits",
                doc: "Accepted for EMQX compatibility."),
            Field(
                "start_after_created", .bool, default: true, noEffect: "a connector always starts",
                doc: "Accepted for EMQX compatibility."),
            IgnoredField("health_check_interval_jitter", because: "deliveries show the health"),
            IgnoredField("health_check_timeout", because: "deliveries show the health"),
        ])

    static let resource = Field(group: "resource_opts", resourceOptions, doc: "Accepted for EMQX compatibility.").with(
        .plain)

    /// For connectors without further common keys of their own.
    static let common: [any ConfigField] = [
        tls, DeliveryFields.enable, DeliveryFields.description, DeliveryFields.tags, resource,
        DeliveryFields.createdAt, DeliveryFields.modifiedAt,
    ]

    static func connectTimeout(default seconds: Int) -> Field<Duration> {
        Field(
            "connect_timeout", .duration(.milliseconds(100)...(.seconds(3600))), default: .seconds(seconds),
            hotReload: true, doc: "Timeout for TCP, TLS and login.")
    }

    /// - Parameter values: of a connector.
    static func checkTLS(_ values: ConfigValues, authority: String, isSecure: Bool, _ context: inout ReadContext) {
        TLS.checkServerName(values[tls], authority: authority, &context)
        checkVerification(values, isSecure: isSecure, &context)
    }

    static func checkVerification(_ values: ConfigValues, isSecure: Bool, _ context: inout ReadContext) {
        guard isSecure, values[tls][TLS.verify] == .none else { return }
        context.report(
            values[tls].problem(
                .unverifiedPeer, "the server's certificate is not verified", severity: .warning,
                hint: "set cacertfile for a private CA", at: TLS.verify))
    }
}

extension ClientTLSSettings {
    init(connector: ConfigValues) {
        let values = connector[ConnectorFields.tls]
        self.init(isEnabled: values[ConnectorFields.TLS.enable], verifies: values[ConnectorFields.TLS.verify] == .peer)
        caCertificateFile = values[ConnectorFields.TLS.ca]
        certificateFile = values[ConnectorFields.TLS.certificate]
        keyFile = values[ConnectorFields.TLS.key]
    }
}

extension ClientTLS {
    /// - Parameter values: of ``ConnectorFields/tls``.
    init(_ values: ConfigValues) {
        self.init()
        verifies = values[ConnectorFields.TLS.verify] == .peer
        caFile = values[ConnectorFields.TLS.ca]
        certificateFile = values[ConnectorFields.TLS.certificate]
        keyFile = values[ConnectorFields.TLS.key]
    }
}
