import Access
import ConfigSchema
import MySQL

/// [EMQX authn: mysql] [EMQX authz: mysql]
extension MySQLServer: Database {
    typealias Query = MySQLLookup

    static let source = AccessSource.mysql
    static let title = "MySQL"

    func connect(deadline: Int64, keepsWaiting: () -> Bool) throws(DatabaseError) -> MySQLConnection {
        do { return try MySQLConnection(self, deadline: deadline) } catch { throw DatabaseError(error) }
    }
}

/// MySQL finds the row of `alice` for `Alice` and `álice` too, while bans and topic rules go by the name that the client gave.
/// So the strict run of the ``GrantCheck`` also compares names byte for byte.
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

    /// A value that the client lacks is empty; see ``GrantCheck``.
    func parameters(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> [[UInt8]]? {
        template.placeholders.map { value($0) ?? [] }
    }

    func validate(on connection: MySQLConnection, deadline: Int64) throws(DatabaseError) {
        for statement in [template.runs.written, template.runs.exact].compactMap({ $0 }) {
            let columns: [String]
            do { columns = try connection.columns(of: statement.sql, deadline: deadline) } catch {
                throw DatabaseError(error)
            }
            if !template.isCall { try check(columns) }
        }
    }

    func rows(_ parameters: [[UInt8]], on connection: MySQLConnection, deadline: Int64, lines: LogThrottle)
        throws(DatabaseError) -> [DatabaseRow]
    {
        let check = GrantCheck(text.purpose, template.placeholders, parameters)
        for runs in [template.runs, template.widerRuns].compactMap({ $0 }) {
            let found = try rows(of: runs.written, parameters, on: connection, deadline: deadline)
            guard runs.exact != nil || check.lacksValue, found.contains(where: check.grants) else { return found }
            let strict = try rows(
                of: runs.exact ?? runs.written, check.strictParameters, on: connection, deadline: deadline)
            guard let (kept, hasIgnored) = check.confirm(found, by: strict) else { continue }
            if hasIgnored { logIgnoredRow(check, lines) }
            return kept
        }
        if check.lacksValue { throw check.lackingValueError }
        throw DatabaseError(.request, "the query finds another row for \(check.names) byte for byte; see exact_names")
    }

    private func logIgnoredRow(_ check: GrantCheck, _ lines: LogThrottle) {
        guard !check.lacksValue else { return check.logLackingValue(in: MySQLServer.title, lines) }
        lines.warning(
            "A row in MySQL is ignored, since only its collation matches a client's name; see exact_names.",
            metadata: ["names": "\(check.names)"])
    }

    /// With only the columns that are read.
    private func rows(
        of statement: MySQLTemplate.Statement, _ parameters: [[UInt8]?], on connection: MySQLConnection, deadline: Int64
    ) throws(DatabaseError) -> [DatabaseRow] {
        let result: (columns: [String], rows: [MySQLConnection.Row])
        do {
            result = try connection.rows(of: statement.sql, statement.values.map { parameters[$0] }, deadline: deadline)
        } catch { throw DatabaseError(error, parameters: parameters.compactMap { $0 }) }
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
