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
        poller.unwatch()
        (pipeline, transfer) = (nil, nil)
    }

    private func step(_ body: () throws(PostgreSQLError) -> Void) {
        do { try body() } catch { return fail(ServerError(error, isOfRows: false, wasConnected: status.isConnected)) }
        guard let pipeline else { return }
        poller.watch(pipeline.descriptor, writes: pipeline.wantsWrite) { [unowned self] in step(advance) }
    }

    /// A new connection may reach another server, such as the new primary.
    private func fail(_ error: ServerError) {
        let failed = transfer
        close()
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
                let error = ServerError(cause, isOfRows: true, wasConnected: true)
                guard case .permanent = error.verdict else { return fail(error) }
                if let row { transfer.reject(sent[row], error) }
                return self.transfer.take()?.end(row == nil ? error : nil) ?? ()
            }
        }
    }

    private func send(_ transfer: Transfer, _ pipeline: PostgreSQLPipeline) throws(PostgreSQLError) {
        sent.removeAll(keepingCapacity: true)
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

extension ServerError {
    /// Only a fault of the row is permanent, and what an operator can repair pauses. [PostgreSQL manual, appendix A]
    /// - Parameter isOfRows: false for an error of the connection or of the statement itself.
    fileprivate init(_ error: PostgreSQLError, isOfRows: Bool, wasConnected: Bool) {
        guard let state = error.state else {
            let fault: Verdict.Fault = wasConnected ? .noResponse : .noConnection
            let reason = error.description
            self.init(
                verdict: error.kind == .statement ? .paused(reason: reason) : .retryable(reason: reason, fault: fault))
            return
        }
        let (group, code) = (state.prefix(2), "SQLSTATE \(state)")
        let isData = ["21", "22", "23", "44", "P0"].contains(group) || state == "54000"
        var text = error.description[...]
        // These quote values.
        if isOfRows, group == "22" { text = text.prefix { !"\"«„“".contains($0) } }
        if isOfRows, group == "P0" { text = "a function has raised an exception" }
        let reason = "\(code): \(text)" + (isOfRows && group == "22" && text.count < error.description.count ? "…" : "")
        let verdict: Verdict =
            if isData, isOfRows {
                .permanent(reason: reason)
            } else if isData || ["0A", "28", "3D", "3F", "42"].contains(group) {
                .paused(reason: reason)
            } else {
                .retryable(reason: reason, fault: isOfRows && !["25", "53"].contains(group) ? .processing : .receiver)
            }
        self.init(verdict: verdict, code: code, message: error.description + (error.detail.map { "\n" + $0 } ?? ""))
    }
}
