import Buffers
import Dispatcher
import MySQL
import RowQueue

/// What the sink's thread and its worker tell each other.
///
/// `@unchecked Sendable`: `monitor` guards the variables.
final class MySQLReport: @unchecked Sendable {
    /// Whether a stored row has affected nothing, or why the row was skipped.
    typealias RowResult = Result<Bool, ServerError>

    enum End {
        case finished
        /// The server has refused the first row that has no result.
        case refused(MySQLRefusal)
        case failed(MySQLError, wasConnected: Bool)
    }

    struct State {
        var status = ConnectionStatus(isConnected: false, progress: 0)
        var table = MySQLTable()
        /// Of the last connection that may have sent rows.
        var process: MySQLDatabase.Process?
        /// These are the results of the job's committed transactions, from the first row on.
        var results: [RowResult] = []
        var end: End?
        /// The job may end without its other rows.
        var isInterrupted = false
    }

    /// Set when a job has ended.
    let signal: EventSignal
    private let monitor = Monitor()
    private var state = State()
    private var job: MySQLJob?
    private var isClosed = false

    init(process: MySQLDatabase.Process?) throws(SinkFailure) {
        signal = try EventSignal()
        state.process = process
    }

    // MARK: On the sink's thread

    var status: ConnectionStatus { monitor.withLock { state.status } }

    func submit(_ next: MySQLJob) {
        monitor.withLock {
            assert(job == nil && state.end == nil, "One job runs at a time.")
            job = next
            state.isInterrupted = false
            monitor.wakeOne()
        }
    }

    /// See ``State/results``.
    var results: [RowResult] { monitor.withLock { state.results } }

    /// Takes the job's results so far.
    /// - Parameter closing: the worker sends nothing more, drops its connection and ends.
    func collect(closing: Bool) -> State {
        monitor.withLock {
            defer {
                state.results = []
                state.end = nil
            }
            if closing {
                isClosed = true
                monitor.wakeOne()
            }
            return state
        }
    }

    // MARK: On the worker's thread

    var process: MySQLDatabase.Process? { monitor.withLock { state.process } }

    var isInterrupted: Bool { monitor.withLock { state.isInterrupted } }

    /// Nil after the milliseconds, or when it is closed.
    func nextJob(within milliseconds: Int64) -> MySQLJob? {
        let deadline = MonotonicClock.milliseconds + milliseconds
        return monitor.withLock {
            while job == nil, !isClosed, case let left = deadline - MonotonicClock.milliseconds, left > 0 {
                monitor.wait(milliseconds: left)
            }
            return isClosed ? nil : job.take()
        }
    }

    /// - Returns: whether the worker is to go on.
    @discardableResult
    func update(_ change: (inout State) -> Void = { _ in }) -> Bool {
        monitor.withLock {
            change(&state)
            return !isClosed
        }
    }

    /// The server has answered all earlier steps.
    func beginStep(isCommit: Bool) throws(MySQLError) {
        let goesOn = update {
            $0.status.progress += 1
            $0.status.lastProblem = isCommit ? "its commit is unanswered, as without its semi-synchronous replica" : nil
        }
        guard goesOn else { throw MySQLError(.connection, "the connection was closed") }
    }

    /// - Returns: the error of these rows, or nil if no later row may be stored.
    func skippable(_ refusal: MySQLRefusal, of rows: Range<Int>, in job: MySQLJob, _ table: MySQLTable) -> ServerError?
    {
        let error = monitor.withLock { isClosed ? nil : MySQLErrors.judge(refusal, of: job.transfer.rows[rows], table) }
        return error?.isSkippable == true ? error : nil
    }

    func confirm(_ results: [RowResult]) {
        update {
            $0.results += results
            $0.status.progress += 1
            $0.status.lastProblem = nil
        }
    }
}
