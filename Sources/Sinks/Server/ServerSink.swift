import Buffers
import DequeModule
import Dispatcher
import RowQueue

/// Delivers batches through a ``ServerConnection``: one at a time, within timeouts, and in parts if rows are refused. Confined
/// to the sink's thread. [ADR-0041]
final class ServerSink: Sink {
    struct Timeouts: Sendable {
        let connect: Duration
        /// The longest time without an answer.
        let answer: Duration
    }

    private enum Job {
        case write(ServerAttempt)
        case probe((String?) -> Void)
    }

    private let connection: any ServerConnection
    private let recorder: AttemptRecorder
    private let timeouts: Timeouts
    /// The first one is running. Besides the worker's one write, there are only tests and a probe.
    private var jobs = Deque<Job>()
    private var running: (transfer: Transfer, deadline: Int64, progress: Int)?
    private var isStarting = false
    private var refused: RefusedTargets

    init(_ connection: any ServerConnection, _ recorder: AttemptRecorder, _ timeouts: Timeouts, keepsOrder: Bool) {
        refused = RefusedTargets(keepsOrder: keepsOrder)
        self.connection = connection
        self.recorder = recorder
        self.timeouts = timeouts
    }

    var maxInflight: Int { 1 }
    var connectsOnOpen: Bool { false }

    func write(_ batch: SinkBatch, completion: WriteCompletion) { add(.write(ServerAttempt(batch, completion))) }
    func probe(completion: @escaping (String?) -> Void) { add(.probe(completion)) }

    func close() {
        connection.close()
        jobs.removeAll()
        running = nil
    }

    func tick(now: Int64) -> Int64? {
        let delay = running == nil ? nil : connection.poll()
        guard let (transfer, known, progress) = running else { return nil }
        let status = connection.status
        let deadline = status.isConnected && status.progress != progress ? now + timeouts.answer.nanoseconds : known
        running = (transfer, deadline, status.progress)
        guard now >= deadline else { return min(deadline, now + (delay ?? timeouts.answer.nanoseconds / 16)) }
        connection.close()
        transfer.end(timeout(status))
        return now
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
            let rows = if case .write(let attempt) = job { attempt.nextRows(refused) } else { [RowFrame]() }
            let transfer = Transfer(rows) { [unowned self] in finish($0, $1) }
            let status = connection.status
            let timeout = status.isConnected ? timeouts.answer : timeouts.connect
            running = (transfer, MonotonicClock.nanoseconds + timeout.nanoseconds, status.progress)
            connection.start(transfer)
        }
    }

    private func finish(_ transfer: Transfer, _ error: ServerError?) {
        assert(running?.transfer === transfer, "A transfer ends once.")
        running = nil
        switch jobs[0] {
        case .probe(let completion):
            jobs.removeFirst()
            completion(error?.verdict.reason)
        case .write(let attempt):
            if let outcome = attempt.conclude(transfer, error, recorder, &refused) {
                jobs.removeFirst()
                attempt.completion(outcome)
            }
        }
        startTransfers()
    }
}
