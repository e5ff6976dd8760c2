import Dispatcher
import MySQL

/// Hands each transfer to a ``MySQLWorker``, and gives it the results. Confined to the sink's thread.
final class MySQLWriter: ServerConnection {
    private let settings: MySQLDatabase.Settings
    private let poller: SocketPoller
    private var report: MySQLReport?
    private var transfer: Transfer?
    /// The connection that was closed last, whose statement the server may still run.
    private var closedProcess: MySQLDatabase.Process?

    init(
        _ server: MySQLServer, _ statement: MySQLTemplate, isStrict: Bool, _ timeouts: ServerSink.Timeouts,
        _ poller: SocketPoller
    ) {
        settings = MySQLDatabase.Settings(
            server: server, statement: statement, isStrict: isStrict,
            connectTimeout: Int64(timeouts.connect / .milliseconds(1)),
            answerTimeout: Int64(timeouts.answer / .milliseconds(1)))
        self.poller = poller
    }

    deinit { _ = report?.collect(closing: true) }

    var holdsLocks: Bool { true }
    var status: ConnectionStatus { report?.status ?? ConnectionStatus(isConnected: false, progress: 0) }

    func start(_ transfer: Transfer) {
        if report == nil {
            do { report = try MySQLWorker.start(settings, after: closedProcess) } catch {
                return transfer.end(.noConnection("\(error)"))
            }
        }
        guard let report else { return }
        self.transfer = transfer
        poller.watch(report.signal.descriptor) { [unowned self] in finish() }
        report.submit(MySQLJob(transfer, width: settings.statement.parameters.count))
    }

    func confirmations(of transfer: Transfer) -> Transfer.Confirmations {
        apply(report?.results ?? [], of: transfer)
        return transfer.confirmations
    }

    func interrupt() { report?.update { $0.isInterrupted = true } }

    func close() {
        poller.unwatch()
        guard let state = report.take()?.collect(closing: true) else { return }
        closedProcess = state.process
        if let transfer = transfer.take() { apply(state.results, of: transfer) }
    }

    private func finish() {
        poller.unwatch()
        report?.signal.clear()
        guard let transfer = transfer.take(), let state = report?.collect(closing: false), let end = state.end else {
            preconditionFailure("The worker signals the end of a job.")
        }
        apply(state.results, of: transfer)
        switch end {
        case .finished: transfer.end()
        case .failed(let error, let wasConnected): transfer.end(MySQLErrors.judge(error, wasConnected: wasConnected))
        case .refused(let refusal):
            let row = state.results.count
            transfer.reject(row, MySQLErrors.judge(refusal, of: transfer.rows[row...row], state.table))
            transfer.end()
        }
    }

    private func apply(_ results: [MySQLReport.RowResult], of transfer: Transfer) {
        for (row, result) in results.enumerated() {
            switch result {
            case .success(let isUnaffected): transfer.confirm(row, isUnaffected: isUnaffected)
            case .failure(let error): transfer.reject(row, error)
            }
        }
    }
}
