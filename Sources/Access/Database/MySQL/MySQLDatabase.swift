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
        for runs in [template.runs, template.widerRuns].compactMap({ $0 }) {
            let found = try rows(of: runs.written, parameters, on: connection, deadline: deadline)
            guard let statement = runs.exact, found.contains(where: grants) else { return found }
            let exact = try rows(of: statement, parameters, on: connection, deadline: deadline)
            let (kept, hasIgnored) = confirm(found, by: exact)
            // The user exists, but each run's limit has left another row.
            if text.purpose == .login, kept.isEmpty, !exact.isEmpty { continue }
            if hasIgnored {
                lines.warning(
                    "A row in MySQL is ignored, since only its collation matches a client's name; see exact_names.",
                    metadata: ["names": "\(names(in: parameters))"])
            }
            return kept
        }
        throw DatabaseError(
            .request, "the query finds another row for \(names(in: parameters)) byte for byte; see exact_names")
    }

    /// A row that grants is kept if the exact run has it, and then follows the denials that precede it there: another client's
    /// rule may equal one of this client's that comes later.
    private func confirm(_ found: [DatabaseRow], by exact: [DatabaseRow]) -> (kept: [DatabaseRow], hasIgnored: Bool) {
        guard found != exact else { return (found, false) }
        let places = Dictionary(zip(exact, exact.indices), uniquingKeysWith: min)
        var kept: [DatabaseRow] = []
        var rest = exact[...]
        for row in found {
            if grants(row) {
                guard let place = places[row] else { continue }
                let earlier = rest.prefix(max(0, place - rest.startIndex))
                kept += earlier.filter { !grants($0) }
                rest = rest[earlier.endIndex...]
            }
            kept.append(row)
        }
        return (kept, found.contains { grants($0) && places[$0] == nil })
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
