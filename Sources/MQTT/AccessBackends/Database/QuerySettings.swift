import Access
import ConfigSchema
import MySQL

/// What a query looks up.
enum QueryPurpose {
    case login, rules

    var placeholders: Set<AccessTemplate.Placeholder> {
        self == .login ? AccessTemplate.credentials : AccessTemplate.client
    }

    /// For each column that the result must have, the names that it may have.
    var requiredColumns: [[String]] {
        self == .login ? [["password_hash", "password"]] : [["permission"], ["action"], ["topic"]]
    }

    var optionalColumns: [String] { self == .login ? ["salt", "is_superuser"] : ["qos", "retain"] }
    var columns: [String] { requiredColumns.joined() + optionalColumns }
}

/// A query as it is configured.
struct QueryText: Sendable {
    let key: String
    let text: String
    let purpose: QueryPurpose
    /// Whether names must match byte for byte in a database that would compare them more loosely.
    var comparesExactly = true
    /// Whether the rows are written as for EMQX 4.
    var hasLegacyRows = false

    var placeholders: Set<AccessTemplate.Placeholder> { AccessTemplate.placeholders(in: [text]) }

    func failure(_ problem: String) -> AccessFailure { AccessFailure("\(key): \(problem)") }

    /// Of the text, or of a part of it.
    func template(_ part: String) throws(AccessFailure) -> AccessTemplate {
        do throws(AccessRuleError) { return try AccessTemplate(part, allowed: purpose.placeholders) } catch {
            throw failure("\(error)")
        }
    }

    /// Declares the key `query`.
    static func sql(_ keys: KeySection, for purpose: QueryPurpose) -> QueryText {
        let doc =
            purpose == .login
            ? "The first row needs `password_hash` or `password`; `salt` and `is_superuser` are optional."
            : "Rows must have `permission`, `action` and `topic`, and may have `qos` and `retain`."
        return QueryText(
            key: "query",
            text: keys.declare("query", FieldType<String>.nonEmptyString.with(.multiline), .required, doc: doc),
            purpose: purpose)
    }
}

/// The keys that a database's authenticator and authorization source share.
struct QuerySettings<Server: Database>: Sendable {
    var server: Server
    let query: QueryText
    let poolSize: Int
    let timeout: Duration

    init(_ keys: KeySection, for purpose: QueryPurpose) {
        server = Server(keys)
        query = Server.Query.declare(keys, for: purpose)
        poolSize = keys.declare("pool_size", .int(1...256), default: 8, doc: "Maximum connections, opened on demand.")
        timeout = keys.declare(
            "query_timeout", .duration(.milliseconds(10) ... .seconds(60)), default: .seconds(5),
            emqx: purpose == .login && Server.self is MySQLServer.Type ? .same : .absent,
            doc: "Query timeout, including the time spent queued and connecting.")
    }
}

/// The options of an entry that asks a database.
protocol DatabaseEntryType: EntryType {
    associatedtype Server: Database
    var settings: QuerySettings<Server> { get }
}

extension DatabaseEntryType {
    var query: QueryText { settings.query }
    var files: [String] { settings.server.tls.files }

    func check(readFile: (String) -> [UInt8]?) throws { _ = try Server.Query(query) }
}
