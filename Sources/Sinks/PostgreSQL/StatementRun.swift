import Buffers
import DequeModule
import PostgreSQL
import RowQueue

/// A connection, and what is known of its database.
final class PostgreSQLSession {
    let pipeline: PostgreSQLPipeline
    var types = ParameterTypes()
    /// The types of the statement's parameters when it was last prepared.
    var oids: [UInt32] = []
    /// The next shared transaction skips refused rows.
    var expectsRefusals = false
    /// With the monotonic milliseconds at which it is to be read again, since tables are altered.
    var timeUse: (value: TransactionTimeUse, expiry: Int64)?
    /// What the limits have come to with the role's own timeouts, which may change too.
    var settings: (limits: StatementRun.Limits, columns: String, expiry: Int64)?

    init(_ pipeline: PostgreSQLPipeline) { self.pipeline = pipeline }
}

/// Runs the statement for some rows of a transfer, and confirms those that are committed. It stops at the first error, unless
/// it ``skipsRefusals``. Confined to the sink's thread.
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
        /// Rolled back, because the rows were sent with the types of a table that has been altered since.
        case typesChanged
        /// Several rows have met a lock or timeout. The writer closes the connection, or each further row would wait too.
        case stalled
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
        case control, innerSync, preparation, description, types, timeUseSetup, timeUse, deferredChecks
        case settings(isReusable: Bool)
        case row(Int)
        case commit(row: Int)

        var expectation: PostgreSQLPipeline.Expectation {
            switch self {
            case .description: .description
            case .innerSync: .innerSync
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
    /// The rows that may fail after a wait, such as for a lock, before the run has stalled.
    private static let maxSlowFailures = 2

    /// Positions in the transfer.
    let rows: Range<Int>
    /// Whether several rows share one transaction.
    let isShared: Bool
    /// Each row has a savepoint, which costs the server several times as much as the row.
    let skipsRefusals: Bool
    private let hasOwnTransactions: Bool
    private let transfer: Transfer
    private let statement: SQLTemplate
    let limits: Limits
    private let session: PostgreSQLSession
    private let pipeline: PostgreSQLPipeline
    private var steps = Deque<Step>()
    /// The rows that have run and are not committed.
    private var executed: [(row: Int, isUnaffected: Bool)] = []
    /// The rows that were undone by their savepoints.
    private var failures: [(row: Int, cause: PostgreSQLError)] = []
    private var slowFailures = 0
    /// They count only after the commit, since a row of the same transaction may have caused them.
    private var refusals: [(row: Int, error: ServerError)] = []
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
        hasOwnTransactions = ownTransactions && rows.count > 1
        isShared = rows.count > 1 && !hasOwnTransactions
        skipsRefusals = isShared && exchange(&session.expectsRefusals, with: false)
        executed.reserveCapacity(rows.count)
        if isExplicit { try control("BEGIN") }
        let parsedRows = transfer.rows[skipsRefusals ? rows : rows.prefix(1)]
        try applySettings(uploading: parsedRows.lazy.map(\.headers.count).max() ?? 0)
        guard skipsRefusals else {
            try prepare()
            return
        }
        try control("SAVEPOINT sluice")
        // The types are checked after the rows, which saves a round trip.
        try sendRows(session.oids)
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
                guard slowFailures <= Self.maxSlowFailures else { return .stalled }
                if steps.isEmpty, !hasSynced { try endTransaction() }
            }
        }
        return nil
    }

    /// Whether the server may have got a commit that it has not answered.
    var isCommitting: Bool {
        guard case .finished = outcome else { return false }
        return hasSynced && !executed.isEmpty
    }

    /// Nil unless it ``isCommitting``.
    var unansweredCommit: UnansweredCommit? {
        guard isCommitting else { return nil }
        let rows = executed.map { (transfer.rows[$0.row].id, $0.isUnaffected) }
        return UnansweredCommit(transaction: transaction, rows: Dictionary(rows) { first, _ in first })
    }

    /// - Returns: the row's error; nil if no later row may be stored, or if this one may succeed in its own transaction.
    func skippableRefusal(_ cause: PostgreSQLError, of row: Int) -> ServerError? {
        let error = PostgreSQLErrors.judge(cause, of: transfer.rows[row...row], statement)
        let mayNeedOwnTime = session.timeUse?.value.mayRefuse(statement) == true
        if mayNeedOwnTime, PostgreSQLErrors.maySucceedAlone(cause, ranAsAlone: false) { return nil }
        return error.isSkippable ? error : nil
    }

    private var sql: String { isShared ? statement.batchSQL : statement.sql }

    /// Without BEGIN, a procedure could commit the rows before its own, which then could not be rolled back.
    private var isExplicit: Bool { isShared && statement.tokens.isCall || skipsRefusals }

    private func handle(_ result: PostgreSQLPipeline.Result, of step: Step?) throws(PostgreSQLError) {
        switch (result, step) {
        case (.completed(let effect), .row(let row)):
            executed.append((row, effect == .noRows))
        case (.completed, .commit): confirmExecuted()
        case (.description(let oids), _) where skipsRefusals:
            if oids != session.oids { outcome = .typesChanged }
        case (.description(let oids), _):
            session.oids = oids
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
        case (.failed(let error), .row(let row)) where skipsRefusals:
            failures.append((row, error))
            if error.kind == .timeout || error.isLockTimeout || error.state == "40P01" { slowFailures += 1 }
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
            case .control, .innerSync, .settings, .preparation, .description, .types: throw error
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
                let error = ServerError(verdict: .permanent(reason: reason), code: "zero byte")
                if skipsRefusals { refusals.append((index, error)) } else { transfer.reject(index, error) }
            } else if skipsRefusals {
                try sendWithSavepoint(index, encoder.parameters)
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
        if skipsRefusals { try prepare() }
        if isShared, MonotonicClock.milliseconds >= session.timeUse?.expiry ?? .min {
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
        try control("COMMIT", as: .commit(row: row))
        try pipeline.requestResults()
    }

    /// After an error, the server skips to the sync, so the rollback undoes the row. Otherwise the savepoint has moved past it.
    private func sendWithSavepoint(_ row: Int, _ parameters: PostgreSQLPipeline.Parameters) throws(PostgreSQLError) {
        try pipeline.execute(sql, parameters)
        steps.append(.row(row))
        try control("RELEASE sluice")
        try control("SAVEPOINT sluice")
        try pipeline.sync()
        steps.append(.innerSync)
        try control("ROLLBACK TO sluice")
    }

    /// The commit is sent only after the last result, so a transaction that has timed out is rolled back.
    private func endTransaction() throws(PostgreSQLError) {
        if isShared, executed.count > 1, mayHaveCollided { outcome = .needsOwnTransactions }
        for (row, cause) in failures {
            guard case .finished = outcome else { break }
            if let error = skippableRefusal(cause, of: row) {
                refusals.append((row, error))
            } else {
                outcome = .failed(cause, row: row)
            }
        }
        if case .finished = outcome {
            if isExplicit { try control("COMMIT", as: .deferredChecks) }
        } else {
            if !isExplicit { try control("BEGIN") }
            try control("ROLLBACK")
        }
        try sync()
    }

    private var mayHaveCollided: Bool {
        let hasUnaffected = executed.contains(where: \.isUnaffected)
        return session.timeUse?.value.mayHaveCollided(statement.tokens, hasUnaffected: hasUnaffected) ?? true
    }

    private func finish() -> Outcome {
        assert(steps.isEmpty, "Each statement before a sync has a result.")
        guard case .finished = outcome else { return outcome }
        confirmExecuted()
        for (row, error) in refusals { transfer.reject(row, error) }
        if !failures.isEmpty { session.expectsRefusals = true }
        return outcome
    }

    private func confirmExecuted() {
        for (row, isUnaffected) in executed {
            transfer.confirm(row, isUnaffected: isUnaffected)
        }
        executed.removeAll(keepingCapacity: true)
    }

    private func control(_ sql: String, as step: Step = .control) throws(PostgreSQLError) {
        try pipeline.query(sql)
        steps.append(step)
    }

    private func sync() throws(PostgreSQLError) {
        hasSynced = true
        try pipeline.sync()
        try pipeline.flush()
    }
}
