import Buffers
import ConfigSchema

/// `connectors.influxdb.<name>`. [EMQX influxdb connector]
enum InfluxDBConnectorFields {
    enum API: String, CaseIterable, Sendable {
        case v1 = "influxdb_api_v1"
        case v2 = "influxdb_api_v2"
    }

    static let server = Field(
        "server",
        FieldType<HTTPURL>.scalar(
            "a server such as influx:8086 or a URL such as https://host/path, without credentials or a query"
        ) { text, _ in url(ofServer: text) }, default: defaultServer, hotReload: true,
        doc: "host:port, or a URL. The default port is 8086, and 443 with https://."
    ).with(.plain, .destination, .prominent)
    static let connectTimeout = ConnectorFields.connectTimeout(default: 15)

    static let api = Field(
        "influxdb_type", FieldType<API>.choice, doc: "The write API; defaults to version 2 if there is a bucket."
    ).with(.prominent)
    static let database = Field("database", .nonEmptyString, doc: "Version 1: the database's name.").with(
        .plain, .prominent
    ).only(when: api, is: API.v1.rawValue)
    static let username = Field(
        "username", FieldType.string.limited("a name without \":\"") { !$0.contains(":") },
        doc: "Version 1: the user name."
    ).with(.prominent).only(when: api, is: API.v1.rawValue)
    static let password = Field("password", .secret, doc: "Version 1: the user's password.").only(
        when: api, is: API.v1.rawValue)
    static let bucket = Field("bucket", .nonEmptyString, doc: "Version 2: the bucket's name.").with(.plain, .prominent)
        .only(when: api, is: API.v2.rawValue)
    static let org = Field("org", .nonEmptyString, doc: "Version 2: the organization's name.").with(.plain, .prominent)
        .only(when: api, is: API.v2.rawValue)
    static let token = Field("token", .secret, doc: "Version 2: an API token that may write to the bucket.").only(
        when: api, is: API.v2.rawValue)
    static let parameters = Field(
        group: "parameters",
        FieldSet("parameters", [api, database, username, password, bucket, org, token]) { check($0, &$1) },
        hotReload: true, doc: "The write API, the database or bucket, and the credentials.")

    static let all = FieldSet(
        "connectors.influxdb", [server, parameters, connectTimeout, ServerFields.poolSize] + ConnectorFields.common
    ) { values, context in
        let url = url(values)
        ConnectorFields.checkTLS(values, authority: url.authority, isSecure: url.isSecure, &context)
    }

    static func url(_ connector: ConfigValues) -> HTTPURL {
        var url = connector[server]
        url.isSecure = url.isSecure || connector[ConnectorFields.tls][ConnectorFields.TLS.enable]
        return url
    }

    static func api(of parameters: ConfigValues) -> API { parameters[api] ?? (parameters.isSet(bucket) ? .v2 : .v1) }

    private static var defaultServer: HTTPURL {
        guard let url = url(ofServer: "127.0.0.1") else { preconditionFailure("The default is valid.") }
        return url
    }

    /// It has a port, and its path does not end with a slash.
    private static func url(ofServer text: String) -> HTTPURL? {
        let hasScheme = text.hasSubstring("://")
        guard var url = HTTPURL(hasScheme ? text : "http://" + text),
            let address = ServerAddress(url.authority, defaultPort: url.isSecure ? 443 : 8086),
            url.path.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "?") })
        else { return nil }
        url.authority = address.description
        while url.path.hasSuffix("/") { url.path.removeLast() }
        // A path may hold a credential, and is hidden from viewers only in a URL.
        return hasScheme || url.path.isEmpty ? url : nil
    }

    private static func check(_ values: ConfigValues, _ context: inout ReadContext) {
        let api = api(of: values)
        let required =
            api == .v1
            ? [(database.name, values[database] != nil)]
            : [
                (bucket.name, values[bucket] != nil), (org.name, values[org] != nil),
                (token.name, values[token] != nil),
            ]
        for (name, isSet) in required where !isSet {
            context.report(values.problem(.missingKey, "\(api.rawValue) needs the key \"\(name)\"", at: Self.api))
        }
        let foreign: [any ConfigField] = api == .v1 ? [bucket, org, token] : [database, username, password]
        for field in foreign where values.node(field)?.isNull == false {
            context.report(
                values.problem(
                    .badValue, "\(api.rawValue) has no key \"\(field.name)\"",
                    hint: "remove it, or change influxdb_type", at: field))
        }
        guard values[token]?.revealed.utf8.contains(where: { $0 < 0x20 || $0 == 0x7F }) == true else { return }
        context.report(
            values.problem(
                .badValue, "the token has a line break or another control character", hint: "remove it", at: token))
    }
}

/// `actions.influxdb.<name>`. [EMQX influxdb action]
enum InfluxDBActionFields {
    static let writeSyntax = Field(
        "write_syntax", .nonEmptyString, .required, hotReload: true,
        doc: "Line protocol with placeholders; each line makes a point."
    ).with(.plain, .multiline)
    static let precision = Field(
        "precision", FieldType<TimePrecision>.choice, default: .ms, hotReload: true,
        doc: "The unit of the timestamps in write_syntax. With `s`, the message's time is cut to seconds.")
    static let parameters = Field(
        group: "parameters", FieldSet("parameters", [writeSyntax, precision]), hotReload: true, doc: "The points.")
    static let all = ServerFields.action("influxdb", [parameters, SQLFields.allowUnaffected])
}
