import ConfigSchema
import MySQL

/// [EMQX authn: mysql] [EMQX authz: mysql]
extension MySQLServer: Database {
    typealias Query = MySQLLookup

    static let source = AccessSource.mysql
    static let title = "MySQL"

    func connect(deadline: Int64, isOnlyOne: () -> Bool) throws(DatabaseError) -> MySQLConnection {
        do { return try MySQLConnection(self, deadline: deadline) } catch { throw DatabaseError(error) }
    }
}

/// MySQL finds the row of `alice` for `Alice` and `álice` too, while bans and topic rules go by the name that the client gave.
/// So a row that grants counts only if the query also finds it when it compares names byte for byte. That second query alone
/// would not do: it would miss a row that denies, or one that a `NOT EXISTS` looks for.
///
/// Differs from EMQX: there the column's collation decides, and column names must be in lower case.
struct MySQLLookup: DatabaseQuery {
    private let template: MySQLTemplate
    private let text: QueryText

    static func declare(_ keys: KeySection, for purpose: QueryPurpose) -> QueryText {
        var text = QueryText.sql(keys, for: purpose)
        text.comparesExactly = keys.declare(
            "exact_names", .bool, default: true, emqx: .absent,
            doc: "Whether a row grants access only if `column = ${name}` holds byte for byte, whatever the collation.")
        if purpose == .rules { keys.accept(IgnoredField("prepare_statement", because: "the query is always prepared")) }
        return text
    }

    init(_ text: QueryText) throws(AccessFailure) {
        template = try MySQLTemplate(text)
        self.text = text
    }

    var advice: String? {
        guard text.comparesExactly, let name = template.looseNames.first?.name else { return nil }
        return "the column's collation may find the rows of alice for a ${\(name)} of Alice; "
            + "compare it as column = ${\(name)}, or set exact_names to false"
    }

    /// A value that the client lacks is empty.
    func parameters(_ value: (Template.Placeholder) -> [UInt8]?) -> [[UInt8]]? {
        template.placeholders.map { value($0) ?? [] }
    }

    private var exact: MySQLTemplate.Statement? { text.comparesExactly ? template.exact : nil }

    func validate(on connection: MySQLConnection, deadline: Int64) throws(DatabaseError) {
        for statement in [template.written, exact].compactMap({ $0 }) {
            let columns: [String]
            do { columns = try connection.columns(of: statement.sql, deadline: deadline) } catch {
                throw DatabaseError(error)
            }
            try check(columns)
        }
    }

    func rows(_ parameters: [[UInt8]], on connection: MySQLConnection, deadline: Int64, lines: LogThrottle)
        throws(DatabaseError) -> [DatabaseRow]
    {
        let found = try rows(of: template.written, parameters, on: connection, deadline: deadline)
        guard let exact, found.contains(where: grants) else { return found }
        let confirmed = Set(try rows(of: exact, parameters, on: connection, deadline: deadline))
        let kept = found.filter { !grants($0) || confirmed.contains($0) }
        if kept.count < found.count {
            lines.warning(
                "A row in MySQL is ignored, since only its collation matches a client's name; see exact_names.",
                metadata: ["names": "\(names(in: parameters))"])
        }
        return kept
    }

    private func grants(_ row: DatabaseRow) -> Bool { text.purpose == .login || row["permission"] == "allow" }

    private func names(in parameters: [[UInt8]]) -> String {
        zip(template.placeholders, parameters).filter { $0.0 == .username || $0.0 == .clientID }
            .map { "\($0.name) \"\(String(decoding: $1, as: UTF8.self).bounded)\"" }.joined(separator: ", ")
    }

    /// With only the columns that are read.
    private func rows(
        of statement: MySQLTemplate.Statement, _ parameters: [[UInt8]], on connection: MySQLConnection, deadline: Int64
    ) throws(DatabaseError) -> [DatabaseRow] {
        let result: (columns: [String], rows: [MySQLConnection.Row])
        do {
            result = try connection.rows(of: statement.sql, statement.values.map { parameters[$0] }, deadline: deadline)
        } catch { throw DatabaseError(error, parameters: parameters) }
        try check(result.columns)
        let names = text.purpose.columns.map { name in (name, result.columns.last { $0.lowercased() == name } ?? name) }
        return result.rows.map { row in names.reduce(into: [:]) { $0[$1.0] = row[$1.1] } }
    }

    private func check(_ columns: [String]) throws(DatabaseError) {
        let names = columns.map { $0.lowercased() }
        guard let missing = text.purpose.requiredColumns.first(where: { !$0.contains(where: names.contains) }) else {
            return
        }
        throw DatabaseError(.statement, "the query's result has no column \(missing.joined(separator: " or "))")
    }
}

extension DatabaseError {
    /// A client's value and a stored one get the same error number, as in `UUID_TO_BIN`, but the message quotes the value.
    fileprivate init(_ error: MySQLError, parameters: [[UInt8]] = []) {
        func isQuoted(_ value: [UInt8]) -> Bool {
            let start = value.prefix(32).prefix { (0x20..<0x7F).contains($0) }
            let quote = "'".bytes
            return error.description.bytes.contains(quote + start + (start.count == value.count ? quote : []))
        }
        let kind: Kind =
            switch error.kind {
            case .connection: error.isConnectionLimit ? .connectionLimit : .connection
            case .timeout: .timeout
            case .parameter: .parameter
            case .data: parameters.contains(where: isQuoted) ? .parameter : .data
            case .statement: .statement
            }
        self.init(kind, error.description)
    }
}
