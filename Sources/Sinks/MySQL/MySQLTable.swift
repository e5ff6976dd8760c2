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
    /// A refusal undoes only its statement. An engine without savepoints, such as NDB, ends the transaction.
    private(set) var undoesStatements = false
    /// By name; nil if they are not known.
    private(set) var keys: [String: Key]?

    /// The statement is an upsert that can only leave a duplicate as it is, since it assigns nothing but keys.
    private(set) var skipsDuplicates = false
    /// The statement can only meet a duplicate that was written in the same instant, and replaces it.
    private(set) var overwritesByTime = false

    /// Whether rows in one statement give the same result as in one each.
    var allowsSharing: Bool { canRollBack && keys?.values.contains(.time) == false }

    init() {}

    init(of shape: MySQLShape, _ session: MySQLSession) throws(MySQLError) {
        guard let table = shape.table else { return }
        skipsDuplicates = shape.upsert?.columns.isEmpty == true
        // Unlike SHOW COLUMNS and SHOW INDEX, it answers a user who may only insert.
        func catalog(_ columns: String, _ view: String) -> String {
            """
            SELECT \(columns) FROM information_schema.\(view)
            WHERE TABLE_SCHEMA = \(table.database.map(MySQLParameters.literal) ?? "DATABASE()") AND TABLE_NAME = \(MySQLParameters.literal(table.name))
            """
        }
        let engine = try session.runIfAllowed(
            "SELECT TRANSACTIONS, SAVEPOINTS FROM information_schema.ENGINES WHERE ENGINE = (\(catalog("ENGINE", "TABLES")) LIMIT 1)"
        )
        canRollBack = engine?.first?.first == "YES"
        undoesStatements = engine == [["YES", "YES"]]
        guard let origins = shape.origins,
            // It is refused to a user with rights to single columns, from whom MariaDB hides the keys with other columns.
            try session.runIfAllowed("SHOW CREATE TABLE \(table.written)") != nil,
            let columns = try session.runIfAllowed(
                catalog("COLUMN_NAME, EXTRA, DATA_TYPE, COLUMN_DEFAULT", "COLUMNS") + " ORDER BY ORDINAL_POSITION"),
            let parts = try session.runIfAllowed(
                catalog("INDEX_NAME, COLUMN_NAME", "STATISTICS") + " AND NON_UNIQUE = 0"),
            !columns.isEmpty, columns.allSatisfy({ $0.count == 4 }), parts.allSatisfy({ $0.count == 2 })
        else { return }
        let names = shape.columns ?? columns.filter { !$0[1].contains("INVISIBLE") }.map { $0[0].lowercased() }
        let given = Dictionary(zip(names, origins)) { first, _ in first }
        let counter = columns.first { $0[1].contains("auto_increment") }?[0].lowercased()
        let keyColumns = Dictionary(grouping: parts) { $0[0] }.mapValues { $0.map { $0[1].lowercased() } }
        let keys: [String: Key] = keyColumns.mapValues { names in
            if let counter, names.contains(counter), given[counter] != .row { return .server }
            let origins = names.map { given[$0] ?? .columnDefault }
            return origins.contains(.time) || origins.contains(.columnDefault)
                ? .time : origins.contains(.row) ? .row : .server
        }
        self.keys = keys
        skipsDuplicates = shape.upsert?.columns.isSubset(of: keyColumns.values.joined()) == true
        let clocks = columns.filter { column in
            let origin = given[column[0].lowercased()] ?? .columnDefault
            let hasClockDefault = column[3].lowercased().hasPrefix("current_timestamp")
            return column[2] != "date" && (origin == .time || origin == .columnDefault && hasClockDefault)
        }.map { $0[0].lowercased() }
        let rowKeys = keyColumns.filter { keys[$0.key] != .server }.values
        overwritesByTime =
            (shape.isReplace || shape.upsert?.accumulates == false) && !rowKeys.isEmpty
            && rowKeys.allSatisfy { $0.contains(where: clocks.contains) }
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
