import Buffers
import MySQL

/// Runs the statement once for each of several rows in one round trip, for a server that is far away. Confined to the worker's
/// thread. [ADR-0070]
///
/// The protocol has one request at a time, so the rows become one text of several statements, which the server runs up to the
/// first error. A value is written only as digits, and reaches the prepared statement through a variable.
struct MySQLScript {
    /// In nanoseconds. A server that is nearer gets one statement at a time.
    private static let minRoundTrip: Int64 = 400_000
    static let maxRows = 256
    /// For the server's work on one text, which an edit waits for, and which goes on if the connection is lost.
    private static let workTime: Int64 = 500_000_000
    /// Of the values. They take twice as much in the text.
    private static let maxBytes = 256 << 10
    /// Fails after a statement with a warning, since the variable takes only 0 and 1. So a changed value is not committed.
    private static let warningCheck = "SET sql_notes = 2 * @@warning_count;"
    private static let warningCheckError = 1231

    private let statement: MySQLTemplate
    private let session: MySQLSession
    private let roundTrip: Int64
    private let preparation: String
    private let execution: String
    /// The rows of the next text.
    private var size = 8

    /// Nil if the server is near, or it or a proxy does not run such a text.
    init?(_ statement: MySQLTemplate, _ session: MySQLSession) throws(MySQLError) {
        // Of another statement, the number of results is not known.
        let isKnown = statement.shape.table != nil || statement.shape.isCall || statement.shape.isQuery
        guard isKnown, session.roundTrip >= Self.minRoundTrip, try Self.isSupported(session) else { return nil }
        self.statement = statement
        self.session = session
        roundTrip = session.roundTrip
        preparation = "SET @sluice = \(MySQLParameters.literal(statement.sql));"
        let variables = statement.parameters.indices.map { "@sluice\($0)" }.joined(separator: ",")
        execution = "EXECUTE sluice\(variables.isEmpty ? "" : " USING \(variables)");SHOW WARNINGS;"
    }

    private static func isSupported(_ session: MySQLSession) throws(MySQLError) -> Bool {
        do {
            try session.allowSeveralStatements()
            var results = session.results(
                of: "SET @sluice = 'DO CAST(''x'' AS SIGNED)';PREPARE sluice FROM @sluice;EXECUTE sluice;SHOW WARNINGS;"
                    + warningCheck)
            for _ in 0..<5 { _ = try results.next() }
            return false
        } catch {
            guard error.isLasting else { throw error }
            return error.code == warningCheckError
        }
    }

    /// The first of the rows that fit into one text.
    func rows(among rows: Range<Int>, of job: MySQLJob, maxPacketBytes: Int) -> Range<Int> {
        var room = min(Self.maxBytes, (maxPacketBytes - preparation.utf8.count) / 4)
        return rows.prefix(size).prefix { row in
            room -= job.values.packetBytes(of: job.parameters(of: row..<row + 1)) + 100
            return room >= 0
        }
    }

    /// - Parameters:
    ///   - commits: after each row that has no warning. The first one with a warning is the last that runs.
    ///   - each: gets the rows' results in order. A failure is the last.
    /// - Throws: errors of other statements than the rows' own.
    mutating func run(_ rows: Range<Int>, of job: MySQLJob, commits: Bool, each: (MySQLExecution) -> Void)
        throws(MySQLError)
    {
        let (sql, controls) = text(rows, of: job, commits: commits)
        let start = MonotonicClock.nanoseconds
        var results = session.results(of: sql)
        var count = 0
        defer { adapt(to: count, of: rows.count, duration: MonotonicClock.nanoseconds - start) }
        for statements in controls {
            for _ in 0..<statements { _ = try results.next() }
            var execution = try readExecution(&results)
            if commits, execution.error == nil { execution.isCommitted = try readCommit(&results) }
            count += 1
            each(execution)
            guard execution.error == nil, execution.isCommitted == commits else { return }
        }
    }

    /// - Returns: also, for each row, the statements before its execution.
    private func text(_ rows: Range<Int>, of job: MySQLJob, commits: Bool) -> (sql: String, controls: [Int]) {
        var sql = preparation
        var types: [UInt32?] = statement.parameters.map { _ in nil }
        let controls = rows.map { row in
            let range = job.parameters(of: row..<row + 1)
            var count = row == rows.lowerBound ? 1 : 0
            if session.mustPrepareAgain(statement.sql, for: job.values, range, types: &types) || count == 1 {
                sql += "PREPARE sluice FROM @sluice;"
                count += 1
            }
            for (position, index) in range.enumerated() {
                sql += "\(position == 0 ? "SET " : ",")@sluice\(position)=\(job.values.literal(at: index))"
            }
            sql += (range.isEmpty ? "" : ";") + execution + (commits ? Self.warningCheck + "COMMIT;" : "")
            return count + (range.isEmpty ? 0 : 1)
        }
        return (sql, controls)
    }

    private func readExecution(_ results: inout MySQLResults) throws(MySQLError) -> MySQLExecution {
        var execution = MySQLExecution()
        let start = MonotonicClock.milliseconds
        do {
            // A procedure may have several results before its count.
            repeat {
                execution.outcome = try results.next().outcome
            } while statement.shape.isCall
                && execution.outcome.affectedRows == nil
        } catch {
            execution.error = (error, MonotonicClock.milliseconds - start)
            return execution
        }
        let warnings = try results.next(keepsRows: true).rows ?? []
        if execution.outcome.warningCount > 0 { execution.warnings = MySQLSession.warnings(in: warnings) }
        execution.isInTransaction = session.isInTransaction
        return execution
    }

    private func readCommit(_ results: inout MySQLResults) throws(MySQLError) -> Bool {
        do { _ = try results.next() } catch {
            guard error.code == Self.warningCheckError else { throw error }
            return false
        }
        _ = try results.next()
        return true
    }

    private mutating func adapt(to count: Int, of sent: Int, duration: Int64) {
        let fitting = Int(Int64(count) * Self.workTime / max(1, duration - roundTrip))
        size = max(2, min(Self.maxRows, fitting, count < sent ? size / 2 : 4 * size))
    }
}

/// What the server has said to one execution of the statement.
struct MySQLExecution {
    var outcome = MySQLStatement.Outcome()
    var warnings: [MySQLSession.Warning] = []
    /// With the milliseconds that it has taken.
    var error: (cause: MySQLError, duration: Int64)?
    var isInTransaction = false
    var isCommitted = false
}
