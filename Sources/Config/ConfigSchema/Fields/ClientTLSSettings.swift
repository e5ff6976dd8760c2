/// The client's end of TLS.
package struct ClientTLSSettings: Sendable {
    package let isEnabled: Bool
    package var caCertificateFile: String?
    package var certificateFile: String?
    package var keyFile: String?
    package var verifies: Bool

    package init(isEnabled: Bool, verifies: Bool) {
        self.isEnabled = isEnabled
        self.verifies = verifies
    }

    /// - Parameter isOptional: whether the key `enable` decides, rather than a URL's scheme.
    package init(_ keys: KeySection, isOptional: Bool = false) {
        isEnabled = keys.declare(
            isOptional
                ? Field("enable", .bool, default: false, doc: "Whether TLS is required.")
                : Field(
                    "enable", .bool, default: true, noEffect: "the URL's scheme decides",
                    doc: "Accepted for EMQX compatibility.")
        )
        caCertificateFile = keys.declare(
            "cacertfile", .nonEmptyString, doc: "A PEM file of the CAs that may sign the server's certificate.")
        certificateFile = keys.declare("certfile", .nonEmptyString, doc: "A PEM file of the client certificate.")
        keyFile = keys.declare("keyfile", .nonEmptyString, doc: "A PEM file of the client's private key.")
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
                }, default: ["tlsv1.3", "tlsv1.2"], noEffect: "TLS 1.2 and 1.3 are used",
                doc: "Accepted for EMQX compatibility.")
        )
        keys.accept(
            UnsupportedField("ciphers", accepts: ""),
            UnsupportedField("depth", accepts: "10"), UnsupportedField("password", accepts: ""),
            UnsupportedField("server_name_indication", accepts: "auto", "", "disable"),
            UnsupportedField("partial_chain", accepts: "false"), UnsupportedField("verify_peer_ext_key_usage"),
            UnsupportedField("cacerts", accepts: "false"))
        for name in ["hibernate_after", "log_level", "middlebox_comp_mode", "reuse_sessions", "secure_renegotiate"] {
            keys.accept(IgnoredField(name, because: "it applies only to Erlang's TLS"))
        }
        keys.markAbsentInEMQX("middlebox_comp_mode")
    }
}

/// Whether the peer's certificate is verified.
package enum PeerVerification: String, Sendable, CaseIterable {
    case none = "verify_none"
    case peer = "verify_peer"
}
