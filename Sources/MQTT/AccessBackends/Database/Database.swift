import Access
import ConfigSchema

/// A server that holds users and access rules. A conformance is the server's settings. To add one, write its folder, and
/// name ``DatabaseAuthenticator`` and ``DatabaseAuthorizer`` of it in `AccessCatalogue.full`.
protocol Database: Sendable {
    associatedtype Query: DatabaseQuery

    /// Its raw value is the entries' `backend` and `type`.
    static var source: AccessSource { get }
    /// For log lines.
    static var title: String { get }
    /// Whether none of its rules can deny.
    static var onlyAllows: Bool { get }
    static func isSuperuser(_ value: String) -> Bool

    /// Declares the connection keys.
    init(_ keys: KeySection)
    var tls: ClientTLSSettings { get set }
    /// Whether a connection to one can stand for a connection to the other.
    func connects(like other: Self) -> Bool
    /// Blocks until the deadline at most, in monotonic milliseconds.
    /// - Parameter keepsWaiting: asked while a pooler has no free connection to the server; false ends the attempt.
    func connect(deadline: Int64, keepsWaiting: () -> Bool) throws(DatabaseError) -> Query.Connection
}

extension Database {
    static var onlyAllows: Bool { false }

    /// [EMQX authn: to_bool]
    static func isSuperuser(_ value: String) -> Bool { value == "true" || Int(value) ?? 0 >= 1 }
}

/// An entry's query. A client's values are its parameters, and never change its structure.
protocol DatabaseQuery: Sendable {
    /// Confined to one thread at a time. It is dropped after an error that does not concern a value.
    associatedtype Connection: AnyObject

    /// Declares the query's keys.
    static func declare(_ keys: KeySection, for purpose: QueryPurpose) -> QueryText
    init(_ text: QueryText) throws(AccessFailure)

    /// What an operator should know about the query when its entry starts.
    var advice: String? { get }
    /// Nil if a client with these values can have no row.
    func parameters(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> [[UInt8]]?
    /// Checks without a client that the server accepts the query.
    func validate(on connection: Connection, deadline: Int64) throws(DatabaseError)
    func rows(_ parameters: [[UInt8]], on connection: Connection, deadline: Int64, lines: LogThrottle)
        throws(DatabaseError) -> [DatabaseRow]
    /// Where an operator finds a client's rows, if not by the values of the query's placeholders.
    func place(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> String?
    /// A row as one with the columns of ``QueryPurpose/rules``.
    func rule(in row: DatabaseRow) throws(AccessRuleError) -> DatabaseRow
}

extension DatabaseQuery {
    var advice: String? { nil }
    func place(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> String? { nil }
    func rule(in row: DatabaseRow) throws(AccessRuleError) -> DatabaseRow { row }
}

extension AccessTemplate.Placeholder {
    /// A client may send an empty name in place of none. A password may be empty, and a mountpoint is by default.
    func isLacking(in value: [UInt8]?) -> Bool { self != .password && self != .mountpoint && value?.isEmpty != false }

    /// For a message: `clientid "c", username "u"`, without a password.
    static func describe(_ values: some Sequence<(Self, [UInt8])>) -> String {
        let shown = values.filter { $0.0 != .password }
            .map { "\($0.name) \"\(String(decoding: $1, as: UTF8.self).bounded)\"" }
        return shown.isEmpty ? "any client" : Set(shown).sorted().joined(separator: ", ")
    }
}

/// The values as text by column name, without the nulls.
typealias DatabaseRow = [String: String]

/// Why a query has no result.
struct DatabaseError: Error, CustomStringConvertible {
    enum Kind {
        /// The connection could not be opened, or has ended.
        case connection
        /// The server has too many connections to accept another.
        case connectionLimit
        case timeout
        /// A client's value does not fit the query, so no row has it.
        case parameter
        /// A stored value does not fit the query.
        case data
        /// The query fails for this client, and it is not known whether its values or its rows are the cause.
        case request
        /// Any other refusal, such as a missing table.
        case statement
    }

    let kind: Kind
    let description: String

    init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// Whether the connection and the query work for other clients.
    var concernsValue: Bool { kind == .parameter || kind == .data || kind == .request }
}
