import Buffers
import DequeModule
import PostgreSQL
import RowQueue

/// A connection, and what is known of its database.
final class PostgreSQLSession {
    let pipeline: PostgreSQLPipeline
    var types = ParameterTypes()
    /// With the monotonic milliseconds at which it is to be read again, since tables are altered.
    var timeUse: (value: TransactionTimeUse, expiry: Int64)?
    /// What the limits have come to with the role's own timeouts, which may change too.
    var settings: (limits: StatementRun.Limits, columns: String, expiry: Int64)?

    init(_ pipeline: PostgreSQLPipeline) { self.pipeline = pipeline }
}

/// Runs the statement for some rows of a transfer, and confirms those that are committed. It stops at the first error. Confined
/// to the sink's thread.
///
/// It prepares the statement anew, so that the parameters' types follow a table that is altered. It leaves nothing in the
/// session, and ends with one sync, before which a pooler keeps the server's connection.
final class StatementRun {
    enum Outcome {
        case finished
        /// Rolled back, because the rows may have collided for sharing the transaction's time.
        case needsOwnTransactions
        /// The statement could not be prepared within the wait for a lock. No row has run.
        case tableIsLocked(PostgreSQLError)
        /// The row is nil if the commit of a shared transaction has failed.
        case failed(PostgreSQLError, row: Int?)
    }

    /// Milliseconds.
    struct Limits: Equatable {
        /// After it the server cancels a statement.
        let timeout: Int64
        let lockWait: Int64
    }

    /// What a result answers.
    private enum Step {
        case control, preparation, description, types, timeUseSetup, timeUse, deferredChecks
        case settings(isReusable: Bool)
        case row(Int)
        case commit(row: Int)

        var expectation: PostgreSQLPipeline.Expectation {
            switch self {
            case .description: .description
            case .settings, .types, .timeUse: .rows
            default: .completion
            }
        }
    }

    /// Results show that a slow batch advances, so they are requested after so many rows or bytes.
    private static let rowsPerRequest = 128
    private static let bytesPerRequest = 64 << 10
    /// The milliseconds after which the catalog and the role's timeouts are read again.
    private static let knowledgeLifetime: Int64 = 2000

    /// Positions in the transfer.
    let rows: Range<Int>
    /// Whether several rows share one transaction.
    let isShared: Bool
    private let hasOwnTransactions: Bool
    private let transfer: Transfer
    private let statement: SQLTemplate
    let limits: Limits
    private let session: PostgreSQLSession
    private let pipeline: PostgreSQLPipeline
    private var steps = Deque<Step>()
    /// The rows that have run and are not committed.
    private var executed: [(row: Int, isUnaffected: Bool)] = []
    /// See ``UnansweredCommit/identity``.
    private var transaction = ""
    private var hasSynced = false
    private var outcome = Outcome.finished

    init(
        _ rows: Range<Int>, of transfer: Transfer, _ statement: SQLTemplate, ownTransactions: Bool, limits: Limits,
        _ session: PostgreSQLSession
    ) throws(PostgreSQLError) {
        self.rows = rows
        self.transfer = transfer
        self.statement = statement
        self.limits = limits
        self.session = session
        pipeline = session.pipeline
        hasOwnTransactions = ownTransactions && rows.count > 1 && !transfer.isTrial
        isShared = rows.count > 1 && !hasOwnTransactions
        executed.reserveCapacity(rows.count)
        if isExplicit { try control("BEGIN") }
        try applySettings(uploading: rows.first.map { transfer.rows[$0].headers.count } ?? 0)
        try prepare()
    }

    /// - Returns: nil if it waits for the socket again.
    /// - Throws: errors that concern no row.
    func advance() throws(PostgreSQLError) -> Outcome? {
        while let result = try pipeline.nextResult(steps.first?.expectation ?? .completion) {
            if case .synced(let needsRollback) = result {
                guard needsRollback else { return finish() }
                try control("ROLLBACK")
                try sync()
            } else {
                try handle(result, of: steps.popFirst())
                if steps.isEmpty, !hasSynced { try endTransaction() }
            }
        }
        return nil
    }

    /// Whether the server may have got a commit that it has not answered.
    var isCommitting: Bool {
        guard case .finished = outcome else { return false }
        return hasSynced && !transfer.isTrial && !executed.isEmpty
    }

    /// Nil unless it ``isCommitting``.
    var unansweredCommit: UnansweredCommit? {
        guard isCommitting else { return nil }
        let rows = executed.map { (transfer.rows[$0.row].id, $0.isUnaffected) }
        return UnansweredCommit(transaction: transaction, rows: Dictionary(rows) { first, _ in first })
    }

    private var sql: String { isShared ? statement.batchSQL : statement.sql }

    /// Without BEGIN, a procedure could commit the rows before its own, which then could not be rolled back.
    private var isExplicit: Bool { isShared && statement.tokens.isCall }

    private func handle(_ result: PostgreSQLPipeline.Result, of step: Step?) throws(PostgreSQLError) {
        switch (result, step) {
        case (.completed(let effect), .row(let row)):
            executed.append((row, effect == .noRows))
        case (.completed, .commit): confirmExecuted()
        case (.description(let oids), _):
            guard let missing = session.types.beginLookup(of: oids) else { return try sendRows(oids) }
            try pipeline.query(ParameterTypes.query, [missing])
            steps.append(.types)
            try prepare()
        case (.rows(let found), .settings(let isReusable)):
            let row = found.first ?? []
            transaction = row.first ?? ""
            guard isReusable, let columns = PostgreSQLQuery.writeSettings(repeating: Array(row.dropFirst())) else {
                break
            }
            session.settings = (limits, columns, MonotonicClock.milliseconds + Self.knowledgeLifetime)
        case (.rows(let found), .types): session.types.add(found)
        case (.rows(let found), .timeUse):
            session.timeUse = (TransactionTimeUse(found), MonotonicClock.milliseconds + Self.knowledgeLifetime)
        case (.failed(let error), _):
            switch step {
            case .row(let row), .commit(let row): outcome = .failed(error, row: row)
            case .deferredChecks, nil: outcome = .failed(error, row: executed.count == 1 ? executed[0].row : nil)
            // Without the catalog, nothing shows that the rows may share a transaction.
            case .timeUseSetup, .timeUse: outcome = .needsOwnTransactions
            case .preparation where error.isLockTimeout: outcome = .tableIsLocked(error)
            // The statement may refer to the column that `now()` has named.
            case .preparation
            where sql != statement.sql && error.state?.hasPrefix("42") == true && error.state != "42P01":
                outcome = .needsOwnTransactions
            case .control, .settings, .preparation, .description, .types: throw error
            }
            if !hasSynced { try sync() }
        default: break
        }
    }

    private func prepare() throws(PostgreSQLError) {
        try pipeline.prepare(sql)
        steps += [.preparation, .description]
        try pipeline.requestResults()
        try pipeline.flush()
    }

    /// The server's timer starts when it parses the statement, and so includes the upload of the first row after that. A large
    /// row gets the time that it takes at 8 kbit/s.
    private func applySettings(uploading bytes: Int) throws(PostgreSQLError) {
        let uploadTime = Int64(max(0, bytes - 1024))
        let known = session.settings.flatMap {
            uploadTime == 0 && $0.limits == limits && MonotonicClock.milliseconds < $0.expiry ? $0.columns : nil
        }
        let columns =
            known
            ?? PostgreSQLQuery.writeSettings(timeout: limits.timeout, lockWait: limits.lockWait, uploadTime: uploadTime)
        try pipeline.query("SELECT \(UnansweredCommit.identity), \(columns)")
        // Only a run's first statement is sure to see the role's own settings.
        steps.append(.settings(isReusable: known == nil && uploadTime == 0 && transaction.isEmpty))
    }

    private func sendRows(_ oids: [UInt32]) throws(PostgreSQLError) {
        let encoder = ParameterEncoder(oids, session.types)
        var unrequestedBytes = 0
        for index in rows {
            let row = transfer.rows[index]
            if let parameter = encoder.encode(row) {
                let reason = "parameter $\(parameter) has a zero byte, which only a bytea can hold"
                transfer.reject(index, ServerError(verdict: .permanent(reason: reason), code: "zero byte"))
            } else if hasOwnTransactions {
                try sendAlone(index, encoder.parameters)
            } else {
                try pipeline.executePrepared(encoder.parameters)
                steps.append(.row(index))
                unrequestedBytes += row.headers.count
                guard steps.count % Self.rowsPerRequest == 0 || unrequestedBytes >= Self.bytesPerRequest else {
                    continue
                }
                try pipeline.requestResults()
                unrequestedBytes = 0
            }
        }
        guard !hasOwnTransactions else { return try sync() }
        guard !steps.isEmpty else { return try endTransaction() }
        if isShared, !transfer.isTrial, MonotonicClock.milliseconds >= session.timeUse?.expiry ?? .min {
            try pipeline.query(TransactionTimeUse.setup)
            try pipeline.query(TransactionTimeUse.query, [sql])
            steps += [.timeUseSetup, .timeUse]
        }
        try pipeline.requestResults()
        try pipeline.flush()
    }

    /// It commits without a sync, so that after an error the server skips the later rows, which keeps their order. BEGIN follows
    /// the row, since a procedure may not commit after it; without BEGIN, the server would log a warning.
    private func sendAlone(_ row: Int, _ parameters: PostgreSQLPipeline.Parameters) throws(PostgreSQLError) {
        try applySettings(uploading: transfer.rows[row].headers.count)
        try pipeline.execute(sql, parameters)
        steps.append(.row(row))
        try control("BEGIN")
        try pipeline.requestResults()
        try pipeline.query("COMMIT")
        steps.append(.commit(row: row))
        try pipeline.requestResults()
    }

    /// The commit is sent only after the last result, so a transaction that has timed out is rolled back.
    private func endTransaction() throws(PostgreSQLError) {
        if isShared, !transfer.isTrial, executed.count > 1, mayHaveCollided { outcome = .needsOwnTransactions }
        if case .finished = outcome, !transfer.isTrial {
            if isExplicit { try checkDeferredConstraints(by: "COMMIT") }
        } else {
            if !isExplicit { try control("BEGIN") }
            if transfer.isTrial { try checkDeferredConstraints(by: "SET CONSTRAINTS ALL IMMEDIATE") }
            try control("ROLLBACK")
        }
        try sync()
    }

    private func checkDeferredConstraints(by sql: String) throws(PostgreSQLError) {
        try pipeline.query(sql)
        steps.append(.deferredChecks)
    }

    private var mayHaveCollided: Bool {
        let hasUnaffected = executed.contains(where: \.isUnaffected)
        return session.timeUse?.value.mayHaveCollided(statement.tokens, hasUnaffected: hasUnaffected) ?? true
    }

    private func finish() -> Outcome {
        assert(steps.isEmpty, "Each statement before a sync has a result.")
        if case .finished = outcome { confirmExecuted() }
        return outcome
    }

    private func confirmExecuted() {
        for (row, isUnaffected) in executed {
            transfer.confirm(row, isUnaffected: isUnaffected)
        }
        executed.removeAll(keepingCapacity: true)
    }

    private func control(_ sql: String) throws(PostgreSQLError) {
        try pipeline.query(sql)
        steps.append(.control)
    }

    private func sync() throws(PostgreSQLError) {
        hasSynced = true
        try pipeline.sync()
        try pipeline.flush()
    }
}
