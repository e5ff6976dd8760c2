import Buffers
import MySQL
import Synchronization

/// An action's connection, with its settings and with what is known of its table. It is dropped after a thrown error, so that the
/// server rolls back. Confined to the worker's thread.
final class MySQLDatabase {
    /// What an action's connections have in common. Times are milliseconds.
    struct Settings: Sendable {
        let server: MySQLServer
        let statement: MySQLTemplate
        let isStrict: Bool
        let connectTimeout: Int64
        /// After it the sink abandons a statement.
        let answerTimeout: Int64
        let history = History()
    }

    /// What one connection has learned for the later ones.
    final class History: Sendable {
        /// The catalog has promised more than a rollback did, as when a trigger writes to a table without transactions.
        let hasFailedRollback = Atomic(false)
        /// The monotonic milliseconds before which no statements are pipelined.
        let pipelinesAfter = Atomic(Int64.min)
    }

    /// A connection as the server lists it. The id alone may be another's after a restart or a failover.
    struct Process: Sendable, Equatable {
        let id: String
        /// With the client's port.
        let host: String
    }

    enum Result {
        case stored(isUnaffected: Bool)
        /// Some of the statement's rows may be unaffected or changed, or a pipelined row has to run again for its warnings.
        /// If the rows are many, a search for them would take too long.
        case unclear(areMany: Bool)
        case refused(MySQLRefusal)
    }

    /// The milliseconds after which an unused connection is closed. After twice as many the server does that, which frees the
    /// locks of a node that has vanished in a transaction.
    static let idleTimeout: Int64 = 30_000
    /// The seconds for which a row waits for a lock, before the rows of other order keys go ahead.
    private static let rowLockWait: Int64 = 1
    /// The milliseconds after which the catalog is read again, since tables are altered.
    private static let knowledgeLifetime: Int64 = 2000
    /// The warnings that the server is to keep of a statement. It is MariaDB's default.
    private static let minWarnings = 64
    /// The pipelined rows that may fail after a wait, before the connection is dropped to stop the server.
    private static let maxSlowFailures = 2
    /// The milliseconds without pipelining after it has lost a connection, by such waits or by a proxy that mishandles it.
    private static let pipeliningPause: Int64 = 60_000
    private static let readOnlyQuery = "SELECT @@read_only"

    let session: MySQLSession
    /// For a statement or its parameters, without the packet's header.
    let maxPacketBytes: Int
    private(set) var table = MySQLTable()
    /// Nil if the server does not list it.
    private(set) var process: Process?
    /// The last shared transaction has skipped a row.
    var expectsRefusals = false
    private let settings: Settings
    /// Milliseconds.
    private let tableLockWait: Int64
    private let statementLimit: Int64
    private var script: MySQLScript?
    private var tableExpiry = Int64.min
    /// By the number of rows.
    private var statements: [Int: String] = [:]

    /// - Parameter earlier: the action's last connection.
    init(_ settings: Settings, after earlier: Process?, keepsWaiting: @escaping MySQLSession.WaitHandler)
        throws(MySQLError)
    {
        self.settings = settings
        session = try MySQLSession(
            settings.server, autocommit: false, deadline: MonotonicClock.milliseconds + settings.connectTimeout,
            keepsWaiting: keepsWaiting)
        maxPacketBytes = (session.variables["max_allowed_packet"].flatMap { Int($0) } ?? 4 << 20) - 64
        // Both are a little less, so that the server's own message arrives first, and that of a lock before the other.
        let limit = settings.answerTimeout * 9 / 10
        let lockSeconds = max(1, settings.answerTimeout * 8 / 10_000)
        statementLimit = Int64(session.limit("max_statement_time", atMost: Double(limit) / 1000) * 1000)
        tableLockWait = Int64(session.limit("lock_wait_timeout", atMost: Double(lockSeconds))) * 1000
        // Otherwise the server would store what it can of a value that does not fit. Notes could crowd out warnings.
        var strictness = ["sql_notes = 0"]
        if settings.isStrict {
            strictness.append("sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), 'STRICT_ALL_TABLES')")
        }
        // Only if it is needed, since some versions of MySQL demand a privilege for it.
        if let kept = session.variables["max_error_count"].flatMap({ Int($0) }), kept < Self.minWarnings {
            strictness.append("max_error_count = \(Self.minWarnings)")
        }
        try session.setLimits(
            statement: limit,
            seconds: [
                "lock_wait_timeout": lockSeconds, "innodb_lock_wait_timeout": Self.rowLockWait,
                "wait_timeout": 2 * Self.idleTimeout / 1000,
            ], others: session.variables["sql_mode"] == nil ? [] : strictness)
        try checkWritable()
        process = try findProcess(after: earlier)
        script = try MySQLScript(settings.statement, session)
        session.deadline = .max
    }

    /// Checks the statement and reads the catalog, unless that was done a moment ago.
    func refresh(atOnce: Bool) throws(MySQLError) {
        guard atOnce || MonotonicClock.milliseconds >= tableExpiry else { return }
        _ = try session.prepare(sql(rows: 1), anew: true)
        table = try MySQLTable(of: settings.statement.shape, session)
        if settings.history.hasFailedRollback.load(ordering: .relaxed) { table.canRollBack = false }
        tableExpiry = MonotonicClock.milliseconds + Self.knowledgeLifetime
    }

    /// Runs one statement in the open transaction.
    /// - Throws: errors that concern no row.
    func execute(_ rows: Range<Int>, of job: MySQLJob) throws(MySQLError) -> Result {
        let range = job.parameters(of: rows)
        let statement = try session.prepare(sql(rows: rows.count), for: job.values, range)
        let start = MonotonicClock.milliseconds
        var execution = MySQLExecution()
        do { execution.outcome = try statement.execute(job.values, range) } catch {
            execution.error = (error, MonotonicClock.milliseconds - start)
        }
        if execution.outcome.warningCount > 0 { execution.warnings = try session.warnings() }
        execution.isInTransaction = session.isInTransaction
        return try result(of: execution, rows: rows.count)
    }

    /// Runs a statement for each of the first rows, as many as one round trip takes.
    /// - Parameters:
    ///   - committed: if given, rows may be committed one by one, and it is told whether each is unaffected.
    /// - Returns: the results of the others. Only the last may be a refusal, and later rows may have run too.
    func executeEach(_ rows: Range<Int>, of job: MySQLJob, committed: ((Bool) -> Void)? = nil) throws(MySQLError)
        -> [Result]
    {
        guard let sent = script?.rows(among: rows, of: job, maxPacketBytes: maxPacketBytes), sent.count > 1 else {
            return [try execute(rows.prefix(1), of: job)]
        }
        var open: [MySQLExecution] = []
        try script?.run(sent, of: job, commits: committed != nil) {
            [table, shape = settings.statement.shape] execution in
            guard execution.isCommitted else { return open.append(execution) }
            committed?(Self.unaffectedRows(execution, of: 1, shape, table) > 0)
        }
        var results: [Result] = []
        for execution in open {
            results.append(try result(of: execution, rows: 1))
            if case .refused = results.last { break }
        }
        return results
    }

    var mayPipeline: Bool {
        table.undoesStatements && !settings.statement.shape.ignores && !settings.statement.shape.hasReturning
            && MonotonicClock.milliseconds >= settings.history.pipelinesAfter.load(ordering: .relaxed)
    }

    /// Runs a statement for each row, also after refusals, and does ``checkWritable()``, all in one round trip.
    /// - Parameter progress: is called for each answer.
    func pipeline(_ rows: Range<Int>, of job: MySQLJob, progress: () throws(MySQLError) -> Void) throws(MySQLError)
        -> [Result]
    {
        let ranges = rows.map { job.parameters(of: $0..<$0 + 1) }
        guard let statements = try session.prepare(sql(rows: 1), forEach: ranges, of: job.values) else {
            return [.unclear(areMany: true)]
        }
        var executions: [MySQLExecution] = []
        var slowFailures = 0
        var start = MonotonicClock.milliseconds
        func receive() throws(MySQLError) {
            var execution = MySQLExecution()
            do { execution.outcome = try session.nextAnswer().outcome } catch {
                if error.kind == .timeout { slowFailures += 1 }
                guard error.code != nil, slowFailures <= Self.maxSlowFailures else { throw error }
                execution.error = (error, MonotonicClock.milliseconds - start)
            }
            executions.append(execution)
            start = MonotonicClock.milliseconds
            try progress()
        }
        do {
            for (index, statement) in statements.enumerated() {
                // The server stops reading while its answers are not read.
                while executions.count < index, session.isReadable { try receive() }
                try statement.send(job.values, ranges[index])
            }
            try session.send(Self.readOnlyQuery)
            while executions.count < rows.count { try receive() }
        } catch {
            settings.history.pipelinesAfter.store(
                MonotonicClock.milliseconds + Self.pipeliningPause, ordering: .relaxed)
            throw error
        }
        do { try checkWritable(session.nextAnswer().rows) } catch { guard error.isLasting else { throw error } }
        return try executions.map { execution throws(MySQLError) in
            settings.isStrict && execution.outcome.warningCount > 0
                ? .unclear(areMany: true) : try result(of: execution, rows: 1)
        }
    }

    private func result(of execution: MySQLExecution, rows: Int) throws(MySQLError) -> Result {
        if let (error, duration) = execution.error { return .refused(try refusal(error, after: duration)) }
        let shape = settings.statement.shape
        if settings.isStrict, let loss = execution.warnings.first(where: { !$0.isNote && $0.error.isLossOfData }) {
            // A procedure may have committed.
            return .refused(.warning(loss.error, isUndone: table.canRollBack || execution.isInTransaction))
        }
        if shape.ignores, rows > 1, execution.warnings.count < execution.outcome.warningCount {
            return .unclear(areMany: true)
        }
        let unaffected = Self.unaffectedRows(execution, of: rows, shape, table)
        return (1..<rows).contains(unaffected)
            ? .unclear(areMany: unaffected > 2) : .stored(isUnaffected: unaffected > 0)
    }

    /// An upsert counts 1 for a new row, 2 for a changed one, and 0 for one that keeps its values. REPLACE counts 1 or more.
    private static func unaffectedRows(
        _ execution: MySQLExecution, of rows: Int, _ shape: MySQLShape, _ table: MySQLTable
    )
        -> Int
    {
        guard shape.table != nil, let count = execution.outcome.affectedRows else { return 0 }
        if table.overwritesByTime, rows == 1 { return count == 1 ? 0 : 1 }
        // Like an UPDATE, an upsert has its effect if the row has those values already.
        return shape.upsert == nil || table.skipsDuplicates ? max(0, rows - count) : 0
    }

    func commit() throws(MySQLError) { try session.run("COMMIT") }

    /// - Returns: whether the server has undone all of the transaction.
    @discardableResult
    func rollBack() throws(MySQLError) -> Bool {
        try session.run("ROLLBACK")
        guard session.warningCount > 0, try session.warnings().contains(where: \.error.isIncompleteRollback) else {
            return true
        }
        if table.canRollBack { settings.history.hasFailedRollback.store(true, ordering: .relaxed) }
        table.canRollBack = false
        return false
    }

    private func sql(rows: Int) -> String {
        if let known = statements[rows] { return known }
        let sql = settings.statement.sql(rows: rows)
        statements[rows] = sql
        return sql
    }

    /// A locked row and a locked table give the same error, but after different times.
    private func refusal(_ error: MySQLError, after milliseconds: Int64) throws(MySQLError) -> MySQLRefusal {
        if error.isLockTimeout, milliseconds < tableLockWait - 100 { return .locked(error) }
        // One row may exceed the limit each time. That says something about it only if no lock can have taken so long.
        guard error.isLasting || error.isStatementTimeout && statementLimit > tableLockWait else { throw error }
        return .error(error)
    }

    /// The server would let an administrator write to a primary that has been demoted.
    func checkWritable() throws(MySQLError) {
        if !settings.statement.shape.isQuery { try checkWritable(session.runIfAllowed(Self.readOnlyQuery)) }
    }

    private func checkWritable(_ answer: [[String]]?) throws(MySQLError) {
        guard let mode = answer?.first?.first, mode != "0", mode != "OFF" else { return }
        throw MySQLError(.connection, "the server at \(settings.server.address) is read-only")
    }

    /// The server goes on with what a lost connection has asked for. Without its semi-synchronous replica a commit may wait for
    /// ever, and each repetition would store the rows again and take another of its connections.
    /// - Returns: this connection's process, unless the earlier one is still busy.
    private func findProcess(after earlier: Process?) throws(MySQLError) -> Process? {
        // A process is its id, user, host, database, command, time, state and statement.
        let rows = try session.runIfAllowed("SHOW PROCESSLIST")?.filter { $0.count > 7 } ?? []
        let id = try session.runIfAllowed("SELECT CONNECTION_ID()")?.first?.first
        let process = { (row: [String]) in Process(id: row[0], host: row[2]) }
        if let busy = rows.first(where: { process($0) == earlier && $0[0] != id && !$0[7].isEmpty }) {
            throw MySQLError(
                .timeout,
                "a statement or commit that was not answered in time still runs on the server, in process \(busy[0]): "
                    + busy[6])
        }
        return rows.first { $0[0] == id }.map(process)
    }
}
