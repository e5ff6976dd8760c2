import Buffers
import Dispatcher
import Logging
import PostgreSQL
import RowQueue

/// Runs a transfer as one transaction, or as one for each row where sharing it would change the result. Confined to the sink's
/// thread.
final class PostgreSQLWriter: ServerConnection {
    /// The milliseconds for which rows get their own transactions, before a shared one is tried again.
    private static let separationTime: Int64 = 10_000
    /// The milliseconds for which a row waits for a lock, before the rows of other order keys go ahead. For some time after
    /// that, the wait is brief, so that many locked rows do not add up.
    private static let lockWait: (usual: Int64, brief: Int64, briefFor: Int64) = (1000, 50, 10_000)
    /// The milliseconds for which no refused row is skipped after a run has stalled.
    private static let skippingPause: Int64 = 10_000

    private let server: PostgreSQLServer
    private let statement: SQLTemplate
    /// Milliseconds.
    private let connectTimeout: Int64
    private let statementTimeout: Int64
    private let poller: SocketPoller
    private let logger: Logger
    private var dialer: PostgreSQLDialer?
    private var session: PostgreSQLSession?
    private var transfer: Transfer?
    private var run: StatementRun?
    /// A row that has failed in a shared transaction. It runs alone after the rows before it.
    private var suspect: Int?
    /// Monotonic milliseconds.
    private var separatesUntil = Int64.min
    private var waitsBrieflyUntil = Int64.min
    private var skipsAfter = Int64.min
    private var hasLoggedSeparation = false
    /// No row is sent until the server has finished it.
    private var unanswered: UnansweredCommit?
    /// The answer to ``UnansweredCommit/query`` so far; nil unless that is running.
    private var commitReport: [[String]]?
    /// The rows of the last unanswered commit that has succeeded, until they are retried.
    private var stored: [DeliveryID: Bool] = [:]

    init(
        _ server: PostgreSQLServer, _ statement: SQLTemplate, _ timeouts: ServerSink.Timeouts, _ poller: SocketPoller,
        _ logger: Logger
    ) {
        self.server = server
        self.statement = statement
        self.poller = poller
        self.logger = logger
        connectTimeout = Int64(timeouts.connect / .milliseconds(1))
        // A little less, so that the server's own message arrives first.
        statementTimeout = Int64(timeouts.answer * 0.9 / .milliseconds(1))
    }

    var holdsLocks: Bool { true }

    var status: ConnectionStatus {
        guard let pipeline = session?.pipeline else {
            return ConnectionStatus(isConnected: false, progress: 0, timesOwnConnect: dialer != nil)
        }
        return ConnectionStatus(
            isConnected: true, progress: pipeline.progress, sentBytes: TCPCounters(pipeline.descriptor)?.sentBytes ?? 0,
            lastProblem: run?.isCommitting == true
                ? "its commit is unanswered, as without its synchronous standby" : nil)
    }

    func start(_ transfer: Transfer) {
        self.transfer = transfer
        step { () throws(PostgreSQLError) in
            guard session == nil else { return try begin(transfer) }
            dialer = try PostgreSQLDialer(
                server, limit: .eachAddress(milliseconds: connectTimeout), acceptsReadOnly: false)
        }
    }

    func poll() -> Int64? {
        if let dialer, MonotonicClock.milliseconds >= dialer.deadline { step(dialer.skipAddress) }
        return dialer.map { max(0, $0.deadline - MonotonicClock.milliseconds) * 1_000_000 }
    }

    func close() {
        poller.unwatch()
        unanswered = run?.unansweredCommit ?? unanswered
        dialer = nil
        session = nil
        _ = takeTransfer()
    }

    private func step(_ body: () throws(PostgreSQLError) -> Void) {
        do { try body() } catch { return fail(PostgreSQLErrors.judge(error, wasConnected: session != nil)) }
        if let pipeline = session?.pipeline {
            poller.watch(pipeline.descriptor, writes: pipeline.wantsWrite) { [unowned self] in step(advance) }
        } else if let dialer {
            poller.watch(dialer.descriptor, writes: dialer.wantsWrite) { [unowned self] in step(connect) }
        }
    }

    /// A new connection may reach another server, such as the new primary.
    private func fail(_ error: ServerError) {
        let failed = transfer
        close()
        failed?.end(error)
    }

    private func takeTransfer() -> Transfer? {
        run = nil
        commitReport = nil
        suspect = nil
        return transfer.take()
    }

    private func connect() throws(PostgreSQLError) {
        guard let pipeline = try dialer?.advance(), let transfer else { return }
        dialer = nil
        session = PostgreSQLSession(pipeline)
        try begin(transfer)
    }

    private func begin(_ transfer: Transfer) throws(PostgreSQLError) {
        if let unanswered, let pipeline = session?.pipeline {
            commitReport = []
            try pipeline.query(UnansweredCommit.query, [unanswered.transaction])
            try pipeline.sync()
            return try pipeline.flush()
        }
        guard !stored.isEmpty, transfer.rows.contains(where: { stored[$0.id] != nil }) else {
            return try begin(transfer.rows.indices)
        }
        for (index, row) in transfer.rows.enumerated() {
            guard let isUnaffected = stored.removeValue(forKey: row.id) else { continue }
            transfer.confirm(index, isUnaffected: isUnaffected)
        }
        takeTransfer()?.end()
    }

    /// If the role may not ask, the report stays empty and the rows are sent again.
    private func readCommitReport(_ pipeline: PostgreSQLPipeline, before transfer: Transfer) throws(PostgreSQLError) {
        while let result = try pipeline.nextResult(.rows) {
            if case .rows(let found) = result { commitReport = found }
            guard case .synced = result else { continue }
            switch unanswered?.state(after: commitReport.take() ?? []) {
            case .waiting(let reason):
                return takeTransfer()?.end(ServerError(verdict: .retryable(reason: reason))) ?? ()
            case .stored: stored = unanswered?.rows ?? [:]
            case .unknown, nil: break
            }
            unanswered = nil
            return try begin(transfer)
        }
    }

    private func begin(_ rows: Range<Int>, lockWait: Int64? = nil, ownTransactions: Bool = false)
        throws(PostgreSQLError)
    {
        guard let transfer, let session else { preconditionFailure("Rows run on a connection, during a transfer.") }
        let now = MonotonicClock.milliseconds
        let lockWait = lockWait ?? (now < waitsBrieflyUntil ? Self.lockWait.brief : Self.lockWait.usual)
        run = try StatementRun(
            rows, of: transfer, statement, ownTransactions: ownTransactions || now < separatesUntil,
            limits: StatementRun.Limits(timeout: statementTimeout, lockWait: lockWait), session)
    }

    private func advance() throws(PostgreSQLError) {
        guard let pipeline = session?.pipeline else { return }
        try pipeline.receive()
        if commitReport != nil, let transfer { return try readCommitReport(pipeline, before: transfer) }
        guard let run, let transfer else {
            // Between transfers, this notices the end of the connection.
            while try pipeline.nextResult(.completion) != nil {}
            return
        }
        switch try run.advance() {
        case nil: break
        case .finished:
            if let suspect, !run.rows.contains(suspect) { return try begin(suspect..<suspect + 1) }
            // It had failed only for the rows that shared its transaction.
            if suspect != nil { separate() }
            takeTransfer()?.end()
        case .needsOwnTransactions:
            separate()
            suspect = nil
            try begin(transfer.rows.indices)
        case .tableIsLocked(let cause):
            // No row can pass, so there is nothing to gain by giving up early.
            guard run.limits.lockWait < statementTimeout else { throw cause }
            try begin(run.rows, lockWait: statementTimeout)
        case .typesChanged: try begin(run.rows)
        case .stalled:
            skipsAfter = MonotonicClock.milliseconds + Self.skippingPause
            close()
            // A part of the transfer may be committed already.
            if transfer.rows.indices.contains(where: transfer.hasResult) { transfer.end() } else { start(transfer) }
        case .failed(let cause, let row): try handle(cause, of: row, in: run, transfer)
        }
    }

    private func separate() {
        separatesUntil = MonotonicClock.milliseconds + Self.separationTime
        guard !exchange(&hasLoggedSeparation, with: true) else { return }
        logger.notice(
            "Each row gets its own transaction, which is slower, since sharing one could change the result. Use the message's time or statement_timestamp() instead of now() in defaults, triggers and functions."
        )
    }

    private func handle(_ cause: PostgreSQLError, of row: Int?, in run: StatementRun, _ transfer: Transfer)
        throws(PostgreSQLError)
    {
        let rows = transfer.rows[row.map { $0..<$0 + 1 } ?? run.rows]
        let error = PostgreSQLErrors.judge(cause, of: rows, statement)
        if error.isConflict { return takeTransfer()?.end(error) ?? () }
        guard error.concernsOneRow else { return fail(error) }
        if cause.isLockTimeout {
            if run.limits.lockWait > Self.lockWait.brief {
                waitsBrieflyUntil = MonotonicClock.milliseconds + Self.lockWait.briefFor
            }
            // The rows before it must not wait with it. The others come again in the next transfer.
            if run.isShared, row != 0 {
                suspect = nil
                return try begin(row.map { 0..<$0 } ?? run.rows, ownTransactions: row == nil)
            }
        }
        guard let row else { return takeTransfer()?.end(error) ?? () }
        if run.isShared, MonotonicClock.milliseconds >= skipsAfter, run.skippableRefusal(cause, of: row) != nil,
            !run.skipsRefusals
        {
            session?.expectsRefusals = true
            return try begin(run.rows)
        }
        let ranAsAlone = row == 0 && statement.batchSQL == statement.sql
        if run.isShared, PostgreSQLErrors.maySucceedAlone(cause, ranAsAlone: ranAsAlone) {
            suspect = row
            return try begin(0..<max(1, row))
        }
        transfer.reject(row, error)
        takeTransfer()?.end()
    }
}
