package import ConfigSchema

/// A listener's certificates and TLS options.
package struct TLSOptions: Sendable {
    /// The certificate for clients that ask for a name.
    package struct ServerName: Sendable {
        /// Lower case; `*.example.org` for all one level below.
        package var pattern: String
        package var certificateFile: String
        package var keyFile: String
        package var keyPassword: SecretString?

        fileprivate init(_ name: String, _ keys: KeySection) {
            pattern = name.lowercased()
            certificateFile = keys.file(
                Field(
                    "certfile", .nonEmptyString, .required, doc: "PEM: the certificate for this name, and its chain."),
                placeholder: "", emqx: .absent)
            keyFile = keys.file(
                Field("keyfile", .nonEmptyString, .required, doc: "PEM: its private key."), placeholder: "",
                emqx: .absent)
            keyPassword = keys.declare("password", .secret, emqx: .absent, doc: "The private key's password.")
        }
    }

    /// Which certificates of `cacertfile` may end a client's chain. [EMQX partial_chain]
    package enum PartialChain: String, Sendable, CaseIterable {
        /// The roots, or the topmost intermediates if the file has no root.
        case auto
        /// The roots.
        case off = "false"
        /// The same as ``last``.
        case on = "true"
        case last = "cacert_from_cacertfile"
        case lastTwo = "two_cacerts_from_cacertfile"
    }

    private enum Version: String, Sendable, CaseIterable {
        case v12 = "tlsv1.2"
        case v13 = "tlsv1.3"
    }

    package var certificateFile: String
    package var keyFile: String
    package var keyPassword: SecretString?
    package var authorityFile: String?
    /// Asks for a client certificate and checks it.
    package var verifiesPeer: Bool
    /// Whether the handshake fails without a client certificate.
    package var failsWithoutPeerCertificate: Bool
    /// Whether a client needs a certificate while the listener has no authenticator.
    package var expectsPeerCertificate: Bool
    package var partialChain: PartialChain
    package var prefersOwnCipherOrder: Bool
    package var allowsTLS12: Bool
    package var allowsTLS13: Bool
    /// Milliseconds; `.max` for none.
    package var handshakeTimeout: Int64
    package var revocationListFile: String?
    package var serverNames: [ServerName]

    init(_ keys: KeySection) {
        certificateFile = keys.file(
            Field("certfile", .nonEmptyString, .required, doc: "PEM: the server's certificate and chain."),
            placeholder: "")
        keyFile = keys.file(Field("keyfile", .nonEmptyString, .required, doc: "PEM: the private key."), placeholder: "")
        keyPassword = keys.declare("password", .secret, doc: "The private key's password.")
        let ca = Field(
            "cacertfile", .nonEmptyString,
            doc: "PEM: the CAs for client certificates, and intermediates that complete the server's chain.")
        authorityFile = keys.file(ca)
        let verify = Field(
            "verify", FieldType<PeerVerification>.choice, default: .none,
            doc: "Whether client certificates are verified.")
        verifiesPeer = keys.declare(verify) == .peer
        let failWithoutCertificate = Field<Bool?>(
            "fail_if_no_peer_cert", .bool,
            doc: "With verify_peer, whether a client certificate is required. By default it is while the listener has "
                + "no authenticator.")
        let isRequired = keys.declare(failWithoutCertificate)
        failsWithoutPeerCertificate = isRequired == true
        expectsPeerCertificate = verifiesPeer && isRequired != false
        partialChain = keys.declare(
            "partial_chain", FieldType<PartialChain>.choice, default: .auto,
            doc: "Which certificates of cacertfile are trusted: `false` the roots; `true` or `cacert_from_cacertfile` "
                + "the last one; `two_cacerts_from_cacertfile` the last two; `auto` the roots, or without one the topmost intermediates."
        )
        prefersOwnCipherOrder = keys.declare(
            "honor_cipher_order", .bool, default: true,
            doc: "Whether the server's cipher order takes precedence over the client's.")
        let versions = Field(
            "versions", .list(FieldType<Version>.choice), default: [.v13, .v12], doc: "TLS 1.2 is the minimum.")
        let allowed = keys.declare(versions)
        allowsTLS12 = allowed.contains(.v12)
        allowsTLS13 = allowed.contains(.v13)
        handshakeTimeout = keys.declare(
            "handshake_timeout", .durationOrInfinity, default: .at(.seconds(10)),
            doc: "Timeout for the TLS handshake, counted from the connection or its PROXY header."
        ).milliseconds(or: .max)
        let revocationList = Field(
            "crlfile", .nonEmptyString,
            doc: "PEM or DER: certificate revocation lists, one for each CA that issues client "
                + "certificates. A client whose CA has no list, or an outdated one, is refused.")
        revocationListFile = keys.file(revocationList, emqx: .absent)
        serverNames = keys.map(
            "sni_hosts", emqx: .absent,
            doc: "Further certificates, selected by server name (SNI); `*.example.org` matches one level.",
            of: { ServerName($0, $1) })
        keys.accept(
            UnsupportedField("ciphers"), UnsupportedField("depth", accepts: "10"),
            UnsupportedField("ocsp"), UnsupportedField("enable_crl_check", accepts: "false"),
            UnsupportedField("reuse_sessions", accepts: "true"))
        for name in ["gc_after_handshake", "hibernate_after", "log_level", "secure_renegotiate"] {
            keys.accept(IgnoredField(name, because: "it applies only to Erlang's TLS"))
        }
        keys.check { values, context in
            if values[verify] == .peer, values[ca] == nil {
                context.report(
                    values.problem(
                        .missingKey, "verify_peer needs \"cacertfile\": the CA of the client certificates", at: verify
                    ))
            }
            if values[failWithoutCertificate] == true, values[verify] == .none {
                context.report(
                    values.problem(
                        .conflict, "fail_if_no_peer_cert needs \"verify: verify_peer\"", at: failWithoutCertificate))
            }
            if values[revocationList] != nil, values[verify] == .none {
                context.report(
                    values.problem(.conflict, "crlfile needs \"verify: verify_peer\"", at: revocationList))
            }
            if values[versions].isEmpty {
                context.report(values.problem(.badValue, "versions needs tlsv1.2, tlsv1.3 or both", at: versions))
            }
        }
    }
}
