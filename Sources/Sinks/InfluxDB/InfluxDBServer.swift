import Buffers
import ConfigSchema
import HTTPClient
import RowQueue

/// Where an action writes, and how it logs in.
struct InfluxDBServer: Sendable {
    private typealias Fields = InfluxDBConnectorFields

    let api: InfluxDBConnectorFields.API
    let endpoint: HTTPEndpoint
    /// It names no precision, so times are in nanoseconds.
    let writeURL: String
    /// The route of version 3, which would otherwise guess each time's unit.
    let version3URL: String
    let pingURL: String
    /// Whether `server` ends with a route, which is then in ``writeURL`` twice.
    let namesRoute: Bool
    /// The password or the token.
    let secret: SecretString?
    /// Of the header `Authorization`.
    let authorization: (scheme: String, credentials: SecretString)?

    init(_ connector: ConfigValues) throws(SinkFailure) {
        let url = Fields.url(connector)
        let values = connector[Fields.parameters]
        var endpoint: HTTPEndpoint
        do { endpoint = HTTPEndpoint(try HTTPAddress(url.origin)) } catch { throw SinkFailure(error.reason) }
        if url.isSecure { endpoint.tls = ClientTLS(connector[ConnectorFields.tls]) }
        self.endpoint = endpoint
        api = Fields.api(of: values)
        writeURL = url.description + Self.route(api) { values[$0] ?? "" }
        let database = PercentEncoding.encode(values[api == .v1 ? Fields.database : Fields.bucket] ?? "")
        version3URL = url.description + "/api/v3/write_lp?db=\(database)&precision=nanosecond&accept_partial=true"
        pingURL = url.description + "/ping"
        namesRoute = url.path.hasSuffix("/write")
        secret = values[api == .v1 ? Fields.password : Fields.token]
        let login = "\(values[Fields.username] ?? ""):\(secret?.revealed ?? "")"
        authorization =
            switch api {
            case .v1: login == ":" ? nil : ("Basic", SecretString(Base64.encode(Array(login.utf8))))
            case .v2: secret.map { ("Token", $0) }
            }
    }

    /// Without what variables and files have brought into it.
    static func shownURL(_ connector: ConfigValues) -> String {
        let url = Fields.url(connector)
        let values = connector[Fields.parameters]
        let base = connector.node(Fields.server)?.holdsSecret == true ? connector.shown(Fields.server) : url.description
        return base + route(Fields.api(of: values)) { values.shown($0) }.replacing("%2A", with: "*")
    }

    private static func route(_ api: Fields.API, name: (Field<String?>) -> String) -> String {
        func encoded(_ field: Field<String?>) -> String { PercentEncoding.encode(name(field)) }
        return switch api {
        case .v1: "/write?db=\(encoded(Fields.database))"
        case .v2: "/api/v2/write?org=\(encoded(Fields.org))&bucket=\(encoded(Fields.bucket))"
        }
    }
}
