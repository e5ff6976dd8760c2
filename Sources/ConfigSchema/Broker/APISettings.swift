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
    package let keyFile: String?

    init(_ values: ConfigValues) {
        let dashboard = values[Self.dashboard]
        let (plain, secure) = (dashboard[Fields.listeners][Fields.http], dashboard[Fields.listeners][Fields.https])
        http = Self.address(plain)
        https = Self.address(secure).flatMap { bind in
            secure[Fields.tls].map {
                HTTPS(bind: bind, certificateFile: $0[Fields.certificate], keyFile: $0[Fields.key])
            }
        }
        tokenLifetime = dashboard[Fields.tokenLifetime]
        allowsHostAccess = dashboard[Fields.hostAccess]
        keyFile = values[Self.apiKey][Fields.bootstrapFile].flatMap { $0.isEmpty ? nil : $0 }
    }

    private static func address(_ listener: ConfigValues) -> BindAddress? {
        listener[Fields.bind].flatMap { $0.path == nil && $0.port == 0 ? nil : $0 }
    }

    static let dashboard = Field(
        group: "dashboard",
        FieldSet(
            "dashboard",
            [Fields.listeners, Fields.tokenLifetime, Fields.hostAccess]
                + ["default_username", "default_password"].map {
                    UnsupportedField($0, instead: "leave it out, and create a user: sluice ctl admins add")
                }), doc: "The REST API.")
    static let apiKey = Field(
        group: "api_key", FieldSet("api_key", [Fields.bootstrapFile]), doc: "API keys that come from a file.")

    private enum Fields {
        static let bind = Field(
            "bind", .bindAddress, doc: "Where the API is served. Without it, or with port 0, it is off.")
        static let certificate = Field(
            "certfile", .nonEmptyString, .required, doc: "PEM: the certificate and its chain.")
        static let key = Field("keyfile", .nonEmptyString, .required, doc: "PEM: the private key.")
        static let tls = Field(
            "ssl_options", .object(FieldSet("dashboard.listeners.https.ssl_options", [certificate, key])),
            doc: "Read again on SIGHUP and by `sluice ctl access reload`.")
        static let http = Field(group: "http", FieldSet("dashboard.listeners.http", [bind]), doc: "Plain HTTP.")
        static let https = Field(
            group: "https",
            FieldSet("dashboard.listeners.https", [bind, tls]) { values, context in
                guard address(values) != nil, values[tls] == nil else { return }
                context.report(
                    values.problem(.missingKey, "https needs \"ssl_options\" with certfile and keyfile", at: bind))
            }, doc: "HTTP over TLS 1.2 or 1.3.")
        static let listeners = Field(
            group: "listeners", FieldSet("dashboard.listeners", [http, https]), doc: "The API's addresses.")
        static let tokenLifetime = Field(
            "token_expired_time", .duration(.seconds(1) ... .seconds(30 * 86_400)), default: .seconds(3600),
            doc: "How long a login token is valid.")
        static let hostAccess = Field(
            "allow_host_access", .bool, default: false,
            doc:
                "Whether administrators of the API may change the configuration, and apply rule files that read `${file:…}` or "
                + "`${env:…}` or write outside `files/`. That lets them read and write whatever the node's process can."
        )
        static let bootstrapFile = Field(
            "bootstrap_file", .string,
            doc: "Lines of `key:secret[:role]`. Read again on SIGHUP and by `sluice ctl access reload`.")
    }
}
