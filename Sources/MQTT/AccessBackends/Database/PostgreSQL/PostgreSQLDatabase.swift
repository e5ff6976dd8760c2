import Access
import Buffers
import ConfigSchema
import PostgreSQL

/// [EMQX authn: postgresql] [EMQX authz: postgresql]
extension PostgreSQLServer: Database {
    typealias Query = PostgreSQLLookup

    static let source = AccessSource.postgresql
    static let title = "PostgreSQL"

    /// Milliseconds.
    private static let minServerWait: Int64 = 250

    static func isSuperuser(_ value: String) -> Bool { value == "t" || value == "true" || Int(value) ?? 0 != 0 }

    /// A connection that no server answers is dropped as soon as another one works.
    func connect(deadline: Int64, keepsWaiting: () -> Bool) throws(DatabaseError) -> PostgreSQLConnection {
        do throws(PostgreSQLError) {
            let start = MonotonicClock.milliseconds
            let connection = try PostgreSQLConnection(self, deadline: deadline)
            // Connecting takes several round trips, so a slow link is not taken for a full pool.
            let interval = max(Self.minServerWait, MonotonicClock.milliseconds - start)
            if try connection.awaitServer(deadline: deadline, interval: interval, keepsWaiting: keepsWaiting) {
                return connection
            }
        } catch { throw DatabaseError(error) }
        throw DatabaseError(.connection, "the pooler has no free connection to the server")
    }
}

struct PostgreSQLLookup: DatabaseQuery {
    private let template: PostgreSQLTemplate
    private let statement: PostgreSQLQuery
    private let purpose: QueryPurpose

    static func declare(_ keys: KeySection, for purpose: QueryPurpose) -> QueryText { .sql(keys, for: purpose) }

    init(_ text: QueryText) throws(AccessFailure) {
        template = try PostgreSQLTemplate(text)
        statement = PostgreSQLQuery(template.sql, columns: text.purpose.requiredColumns)
        purpose = text.purpose
    }

    /// A value that the client lacks is empty; see ``GrantCheck``.
    func parameters(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> [[UInt8]]? {
        template.placeholders.map { value($0) ?? [] }
    }

    func validate(on connection: PostgreSQLConnection, deadline: Int64) throws(DatabaseError) {
        do { try connection.validate(statement, deadline: deadline) } catch { throw DatabaseError(error) }
    }

    func rows(_ parameters: [[UInt8]], on connection: PostgreSQLConnection, deadline: Int64, lines: LogThrottle)
        throws(DatabaseError) -> [DatabaseRow]
    {
        let check = GrantCheck(purpose, template.placeholders, parameters)
        let found = try run(parameters, on: connection, deadline: deadline)
        // Elsewhere a released query may rely on `''`, as in `${username} <> 'root'`.
        let withNulls = parameters.indices.map {
            template.compared.contains($0) ? check.strictParameters[$0] : parameters[$0]
        }
        guard withNulls.contains(nil), found.contains(where: check.grants) else { return found }
        let strict = try run(withNulls, on: connection, deadline: deadline)
        guard let (kept, hasIgnored) = check.confirm(found, by: strict) else { throw check.lackingValueError }
        if hasIgnored { check.logLackingValue(in: PostgreSQLServer.title, lines) }
        return kept
    }

    /// With only the columns that are read, since another one may differ between two runs.
    private func run(_ parameters: [[UInt8]?], on connection: PostgreSQLConnection, deadline: Int64)
        throws(DatabaseError) -> [DatabaseRow]
    {
        let rows: [DatabaseRow]
        do { rows = try connection.rows(of: statement, parameters, deadline: deadline) } catch {
            throw DatabaseError(error)
        }
        let columns = purpose.columns
        return rows.map { $0.filter { columns.contains($0.key) } }
    }

    func rule(in row: DatabaseRow) -> DatabaseRow {
        var rule = row
        rule["retain"] = row["retain"].map { ["t": "true", "f": "false"][$0] ?? $0 }
        return rule
    }
}

extension DatabaseError {
    fileprivate init(_ error: PostgreSQLError) {
        let kind: Kind =
            switch error.kind {
            case .connection: error.isConnectionLimit ? .connectionLimit : .connection
            case .timeout: .timeout
            case .parameter: .parameter
            case .data: .data
            case .statement: .statement
            }
        self.init(kind, error.description)
    }
}
