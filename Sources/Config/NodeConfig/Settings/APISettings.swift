package import ConfigSchema

/// The REST API's listeners and credentials, under EMQX's keys `dashboard` and `api_key`.
package struct APISettings: Sendable {
    package struct HTTPS: Sendable {
        package let bind: BindAddress
        package let certificateFile: String
        package let keyFile: String
    }

    /// Nil when off, like ``https``.
    package let http: BindAddress?
    package let https: HTTPS?
    package let tokenLifetime: Duration
    package let allowsHostAccess: Bool
    package let deletesBuiltInData: Bool
    package let keyFile: String?
    package let trustedProxies: [AddressRange]
    /// Created while there is no administrator.
    package let firstAdministrator: (name: String, password: SecretString)?

    /// EMQX's default, which everybody knows.
    package static let publicPassword = "public"

    private static let bind = Field(
        "bind", .bindAddress, doc: "The API's address. If it is unset or its port is 0, the listener is disabled.")

    init(root: KeySection) {
        let dashboard = root.group("dashboard", doc: "The REST API.")
        let listeners = dashboard.group("listeners", doc: "The API's addresses.")
        http = Self.enabled(listeners.group("http", doc: "Plain HTTP.").declare(Self.bind))
        https = Self.declareHTTPS(listeners.group("https", doc: "HTTP over TLS 1.2 or 1.3."))
        tokenLifetime = dashboard.declare(
            "token_expired_time", .duration(.seconds(1) ... .seconds(30 * 86_400)), default: .seconds(3600),
            doc: "How long a login token is valid.")
        allowsHostAccess = dashboard.declare(
            "allow_host_access", .bool, default: false, emqx: .absent,
            doc:
                "Whether administrators of the API may change the configuration, and apply rule files that read `${file:…}` or "
                + "`${env:…}` or write outside `files/`. That lets them read and write whatever the node's process can."
        )
        deletesBuiltInData = dashboard.declare(
            "delete_built_in_data", .bool, default: false, emqx: .absent,
            doc:
                "Whether deleting the last built-in authenticator deletes all built-in users, and deleting the built-in source all its rules, as in EMQX."
        )
        trustedProxies = dashboard.declare(
            "proxy_trusted_addresses", .list(.addressRange), default: [], emqx: .absent,
            doc: "Proxies whose X-Forwarded-For identifies the caller, for login limits and the audit log.")
        firstAdministrator = Self.declareAdministrator(dashboard)

        let apiKey = root.group("api_key", doc: "API keys loaded from a file.")
        keyFile = apiKey.declare(
            "bootstrap_file", .string,
            doc: "Lines of `key:secret[:role]`. Reloaded on SIGHUP and by `sluice ctl access reload`."
        ).flatMap { $0.isEmpty ? nil : $0 }
    }

    private static func declareAdministrator(_ keys: KeySection) -> (name: String, password: SecretString)? {
        let name = keys.declare(
            "default_username", .nonEmptyString, default: "admin", doc: "The first administrator's name.")
        let password = Field(
            "default_password", .secret, doc: "Creates that administrator if none exists, unless it is `public`.")
        keys.check { values, context in
            guard let text = values[password]?.revealed, text.count < 8 else { return }
            let message =
                text.isEmpty || text == publicPassword
                ? "is empty or public, so no administrator is created" : "is short"
            context.report(
                values.problem(
                    .badValue, "dashboard.default_password \(message)", severity: .warning,
                    hint: "choose one of at least 8 characters", at: password))
        }
        return keys.declare(password).flatMap { $0.isEmpty || $0.revealed == publicPassword ? nil : (name, $0) }
    }

    private static func declareHTTPS(_ keys: KeySection) -> HTTPS? {
        let address = enabled(keys.declare(bind))
        let files = keys.optionalGroup("ssl_options", doc: "Reloaded on SIGHUP and by `sluice ctl access reload`.") {
            tls in
            (
                certificate: tls.declare(
                    "certfile", .nonEmptyString, .required, doc: "PEM: the certificate and its chain."),
                key: tls.declare("keyfile", .nonEmptyString, .required, doc: "PEM: the private key.")
            )
        }
        keys.check { values, context in
            guard enabled(values[bind]) != nil, values.nodes["ssl_options"] == nil else { return }
            context.report(
                values.problem(.missingKey, "https needs \"ssl_options\" with certfile and keyfile", at: bind))
        }
        guard let address, let files else { return nil }
        return HTTPS(bind: address, certificateFile: files.certificate, keyFile: files.key)
    }

    /// Port 0 turns a listener off.
    private static func enabled(_ address: BindAddress?) -> BindAddress? {
        address.flatMap { $0.path == nil && $0.port == 0 ? nil : $0 }
    }
}
