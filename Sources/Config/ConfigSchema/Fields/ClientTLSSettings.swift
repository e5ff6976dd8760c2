/// The client's end of TLS.
package struct ClientTLSSettings: Sendable {
    package static let enable = Field(
        "enable", .bool, default: false,
        doc: "Whether TLS is used. Any other key of `ssl` implies it, and https always uses it.")

    package let isEnabled: Bool
    package var caCertificateFile: String?
    package var certificateFile: String?
    package var keyFile: String?
    package var verifies: Bool
    private var upgradesHTTP = false

    package init(isEnabled: Bool, verifies: Bool) {
        self.isEnabled = isEnabled
        self.verifies = verifies
    }

    package init(_ keys: KeySection) {
        keys.convert { values, _ in values.implyTLS() }
        isEnabled = keys.declare(Self.enable)
        upgradesHTTP = keys.values.map(Self.upgradesHTTP(by:)) ?? false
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

    /// Whether an `http://` URL is used with TLS. `verify_none` alone protects nothing, so it does not count.
    /// - Parameter ssl: the values of an `ssl` mapping.
    package static func upgradesHTTP(by ssl: ConfigValues) -> Bool {
        let hasOtherKey = (ssl.node.entries ?? []).contains { $0.name != "verify" && !$0.value.isNull }
        return ssl[enable] && (hasOtherKey || ssl.storage["verify"] as? PeerVerification == .peer)
    }

    /// Returns the URL with the scheme that these settings require.
    package func securing(_ url: String) -> String {
        upgradesHTTP && url.lowercased().hasPrefix("http://") ? "https" + String(url.dropFirst(4)) : url
    }
}

extension FieldSet {
    /// The same keys of a client's `ssl` mapping, in which any key implies `enable: true`.
    package func implyingTLS() -> FieldSet { converting { values, _ in values.implyTLS() } }
}

extension ConfigValues {
    /// Sets `enable: true` as if it were written, so that every reader and report sees the effective value.
    fileprivate mutating func implyTLS() {
        let enable = ClientTLSSettings.enable
        guard !isSet(enable), !nodes.isEmpty else { return }
        storage[enable.name] = true
        nodes[enable.name] = YAMLNode(
            .scalar("true"), style: .plain, source: node.source, start: node.start, end: node.end)
    }
}

/// Whether the peer's certificate is verified.
package enum PeerVerification: String, Sendable, CaseIterable {
    case none = "verify_none"
    case peer = "verify_peer"
}
