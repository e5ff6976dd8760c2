import Dispatcher
import PostgreSQL
import RowQueue

/// Runs each transfer as one transaction. Confined to the sink's thread.
final class PostgreSQLWriter: ServerConnection {
    private let server: PostgreSQLServer
    private let sql: String
    private let statementTimeout: Duration
    private let poller: SocketPoller
    private var pipeline: PostgreSQLPipeline?
    private var transfer: Transfer?
    /// The transfer's rows that are in the transaction.
    private var sent: [Int] = []
    /// A transfer has timed out, perhaps because its rows are slow.
    private var isSlow = false

    init(_ server: PostgreSQLServer, sql: String, timeout: Duration, _ poller: SocketPoller) {
        self.server = server
        self.sql = sql
        self.poller = poller
        // A little less, so that the server's own message arrives first.
        statementTimeout = timeout * 0.9
    }

    var status: ConnectionStatus {
        ConnectionStatus(isConnected: pipeline?.isConnected ?? false, progress: pipeline?.progress ?? 0)
    }

    func start(_ transfer: Transfer) {
        self.transfer = transfer
        step { () throws(PostgreSQLError) in
            guard let pipeline else { return pipeline = try PostgreSQLPipeline(server) }
            try pipeline.begin(sql, timeout: statementTimeout)
        }
    }

    func close() {
        if transfer != nil, status.isConnected { isSlow = true }
        disconnect()
    }

    private func disconnect() {
        poller.unwatch()
        (pipeline, transfer) = (nil, nil)
    }

    private func step(_ body: () throws(PostgreSQLError) -> Void) {
        do { try body() } catch {
            return fail(PostgreSQLErrors.judge(error, isOfRows: false, wasConnected: status.isConnected))
        }
        guard let pipeline else { return }
        poller.watch(pipeline.descriptor, writes: pipeline.wantsWrite) { [unowned self] in step(advance) }
    }

    /// A new connection may reach another server, such as the new primary.
    private func fail(_ error: ServerError) {
        let failed = transfer
        disconnect()
        failed?.end(error)
    }

    private func advance() throws(PostgreSQLError) {
        while let pipeline, let event = try pipeline.advance(), let transfer {
            switch event {
            case .connected: try pipeline.begin(sql, timeout: statementTimeout)
            case .prepared: try send(transfer, pipeline)
            case .committed:
                for row in sent { transfer.confirm(row) }
                return self.transfer.take()?.end() ?? ()
            case .rolledBack(let cause, let row):
                let error = PostgreSQLErrors.judge(cause, isOfRows: true, wasConnected: true)
                guard case .permanent = error.verdict else { return fail(error) }
                if let row { transfer.reject(sent[row], error) }
                return self.transfer.take()?.end(row == nil ? error : nil) ?? ()
            }
        }
    }

    private func send(_ transfer: Transfer, _ pipeline: PostgreSQLPipeline) throws(PostgreSQLError) {
        sent.removeAll(keepingCapacity: true)
        if isSlow { pipeline.rowsPerFlush = 1 }
        for (index, row) in transfer.rows.enumerated() {
            var fields = RecordFields(row.headers)
            guard let parameter = try pipeline.add({ fields.next() }) else {
                sent.append(index)
                continue
            }
            let reason = "parameter $\(parameter) has a zero byte, which only a bytea can hold"
            transfer.reject(index, ServerError(verdict: .permanent(reason: reason), code: "zero byte"))
        }
        try pipeline.commit()
    }
}
