import MySQL

/// What the catalog says about a statement's table. What it does not say counts as the unsafe case.
struct MySQLTable: Sendable {
    /// What makes the value of a unique key.
    enum Key: Sendable {
        /// The row, with constants.
        case row
        /// Perhaps the statement's time, which all its rows share: by `NOW()`, a default, a trigger or a generated column.
        case time
        /// A counter or a constant.
        case server
    }

    /// False also for a view and a procedure.
    var canRollBack = false
    /// By name; nil if they are not known.
    private(set) var keys: [String: Key]?

    /// Whether rows in one statement give the same result as in one each.
    var allowsSharing: Bool { canRollBack && keys?.values.contains(.time) == false }

    init() {}

    init(of shape: MySQLShape, _ session: MySQLSession) throws(MySQLError) {
        guard let table = shape.table else { return }
        let engine = try session.runIfAllowed(
            """
            SELECT TRANSACTIONS FROM information_schema.ENGINES WHERE ENGINE = (
                SELECT ENGINE FROM information_schema.TABLES
                WHERE TABLE_SCHEMA = \(table.database.map(Self.literal) ?? "DATABASE()")
                AND TABLE_NAME = \(Self.literal(table.name)) LIMIT 1)
            """)
        canRollBack = engine == [["YES"]]
        guard let origins = shape.origins,
            let columns = try session.runIfAllowed("SHOW COLUMNS FROM \(table.written)"),
            let parts = try session.runIfAllowed("SHOW INDEX FROM \(table.written)"),
            columns.allSatisfy({ $0.count > 5 }), parts.allSatisfy({ $0.count > 4 })
        else { return }
        // A column is its name, type, nullability, key, default and extras.
        let names = shape.columns ?? columns.filter { !$0[5].contains("INVISIBLE") }.map { $0[0].lowercased() }
        let given = Dictionary(zip(names, origins)) { first, _ in first }
        let counter = columns.first { $0[5].contains("auto_increment") }?[0].lowercased()
        // A part of an index is its table, non-uniqueness, name, position and column.
        keys = Dictionary(grouping: parts.filter { $0[1] == "0" }) { $0[2] }.mapValues { parts in
            let names = parts.map { $0[4].lowercased() }
            if let counter, names.contains(counter), given[counter] != .row { return .server }
            let origins = names.map { given[$0] ?? .columnDefault }
            return origins.contains(.time) || origins.contains(.columnDefault)
                ? .time : origins.contains(.row) ? .row : .server
        }
    }

    /// It reads the same in every `sql_mode`.
    private static func literal(_ text: String) -> String {
        "_utf8mb4 X'" + text.utf8.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() + "'"
    }
}

extension MySQLSession {
    /// Nil if the user may not run it, or the server does not know it.
    func runIfAllowed(_ sql: String) throws(MySQLError) -> [[String]]? {
        do { return try run(sql) } catch {
            guard error.isLasting else { throw error }
            return nil
        }
    }
}
