import Buffers
import DequeModule
import Dispatcher
import RowQueue

/// Delivers batches through a ``ServerConnection``: one at a time, within timeouts, and in parts if rows are refused. Confined
/// to the sink's thread. [ADR-0041]
final class ServerSink: Sink {
    struct Timeouts: Sendable {
        let connect: Duration
        /// The longest time without progress.
        let answer: Duration
    }

    private enum Job {
        case write(ServerAttempt)
        case probe((String?) -> Void)
    }

    /// How often the rows that a slow transfer has confirmed are ended.
    private static let reportInterval: Int64 = 100 * .millisecond

    private let connection: any ServerConnection
    private let recorder: AttemptRecorder
    private let timeouts: Timeouts
    private let errorMask: SecretMask
    /// The first one is running. Besides the worker's one write, there are only tests and a probe.
    private var jobs = Deque<Job>()
    private var running: (transfer: Transfer, startedAt: Int64, deadline: TransferDeadline)?
    private var nextReport: Int64 = 0
    private var isStarting = false
    private let history: ServerHistory

    init(
        _ connection: any ServerConnection, _ recorder: AttemptRecorder, _ timeouts: Timeouts,
        _ settings: WorkerSettings, errorMask: SecretMask
    ) {
        history = ServerHistory(settings, timeout: timeouts.answer, holdsLocks: connection.holdsLocks)
        self.connection = connection
        self.recorder = recorder
        self.timeouts = timeouts
        self.errorMask = errorMask
    }

    var maxInflight: Int { 1 }
    var batchGrowth: Int { history.limits.size.growth }
    var limiter: QueueHealth.Limiter? { history.limits.size.limiter(MonotonicClock.nanoseconds) }
    var connectsOnOpen: Bool { false }
    var idleState: QueueHealth.Connection? { connection.idleState }

    func write(_ batch: SinkBatch, completion: WriteCompletion) {
        add(.write(ServerAttempt(batch, completion, history, recorder)))
    }
    func probe(completion: @escaping (String?) -> Void) { add(.probe(completion)) }

    func close() {
        connection.close()
        if let running, case .write(let attempt) = jobs.first { attempt.report(running.transfer.confirmations) }
        jobs.removeAll()
        running = nil
    }

    func tick(now: Int64) -> Int64? {
        startTransfers()
        let delay = running == nil ? nil : connection.poll()
        guard let (transfer, startedAt, known) = running else { return jobs.isEmpty ? nil : history.limits.nextStart }
        let status = connection.status
        var deadline = known
        deadline.update(status, of: transfer, now: now)
        running = (transfer, startedAt, deadline)
        guard now >= deadline.time else {
            return min(
                deadline.time, reportProgress(of: transfer, now), now + (delay ?? timeouts.answer.nanoseconds / 16))
        }
        connection.close()
        transfer.end(timeout(status))
        return now
    }

    /// - Returns: when to be called again.
    private func reportProgress(of transfer: Transfer, _ now: Int64) -> Int64 {
        guard case .write(let attempt) = jobs.first else { return .max }
        if attempt.isInterrupted { connection.interrupt() }
        guard now >= nextReport else { return nextReport }
        attempt.report(connection.confirmations(of: transfer))
        nextReport = now + Self.reportInterval
        return nextReport
    }

    private func timeout(_ status: ConnectionStatus) -> ServerError {
        let cause = status.lastProblem.map { ": \($0)" } ?? ""
        guard status.isConnected else { return .noConnection("the connection attempt timed out" + cause) }
        return ServerError(verdict: .retryable(reason: "the server did not answer in time" + cause, fault: .noResponse))
    }

    private func add(_ job: Job) {
        jobs.append(job)
        startTransfers()
    }

    /// A loop, since a transfer may end at once.
    private func startTransfers() {
        guard !exchange(&isStarting, with: true) else { return }
        defer { isStarting = false }
        while running == nil, let job = jobs.first {
            if case .write(let attempt) = job, attempt.isInterrupted {
                jobs.removeFirst()
                attempt.completion(.interrupted)
                continue
            }
            let now = MonotonicClock.nanoseconds
            guard now >= history.limits.nextStart else { return }
            nextReport = now + Self.reportInterval
            let rows: [RowFrame] = if case .write(let attempt) = job { attempt.nextRows(now) } else { [] }
            let transfer = Transfer(rows, mask: errorMask) { [unowned self] in finish($0, $1) }
            running = (transfer, now, TransferDeadline(connection.status, timeouts, now: now))
            history.limits.noteStart(rows: rows.count, now)
            connection.start(transfer)
        }
    }

    private func finish(_ transfer: Transfer, _ error: ServerError?) {
        guard let ended = running.take(), ended.transfer === transfer else {
            preconditionFailure("A transfer ends once.")
        }
        let now = MonotonicClock.nanoseconds
        if case .retryable(_, _, .noResponse) = error?.verdict {
            history.limits.noteTimeout(of: transfer)
        } else if error?.isConflict == true {
            history.limits.size.noteConflict(rows: transfer.rows.count, now)
        } else if error == nil {
            history.limits.noteAnswer(to: transfer, after: now - ended.startedAt, now)
        }
        switch jobs[0] {
        case .probe(let completion):
            jobs.removeFirst()
            completion(error?.verdict.reason)
        case .write(let attempt):
            if let outcome = attempt.conclude(transfer, error) {
                jobs.removeFirst()
                attempt.completion(outcome)
            } else {
                attempt.completion.requestTick()
            }
        }
        startTransfers()
    }
}
