import Control
import Glibc
import Logging
import Synchronization

/// One replay, through all its runs. Any thread. [ADR-0053]
final class ReplayJob: Sendable {
    enum Stop: Error { case cancelled, interrupted }

    private struct State {
        var record: JobRecord
        /// Where the next run begins.
        var saved: ReplayProgress
        var stop: Stop?
    }

    static let interruption = ReplayProgress.Ending(state: .failed, error: "the node stopped during the replay")
    /// For how long after its start a node waits for the other nodes and their rows.
    private static let startupTimeout = Duration.seconds(120)

    let id: String
    let store: ReplayStore
    private let state: Mutex<State>

    init(_ progress: ReplayProgress, _ store: ReplayStore) {
        id = progress.record.id
        self.store = store
        state = Mutex(State(record: progress.shown, saved: progress))
    }

    var record: JobRecord { state.withLock { $0.record } }
    var saved: ReplayProgress { state.withLock { $0.saved } }
    var stop: Stop? { state.withLock { $0.stop } }

    func cancel() { state.withLock { $0.stop = .cancelled } }
    func interrupt() { state.withLock { $0.stop = $0.stop ?? .interrupted } }

    /// - Parameter isAtStart: the node has just started.
    func begin(from progress: ReplayProgress, isAtStart: Bool, on workers: WorkerPool, _ plane: ControlPlane)
        throws(ControlError)
    {
        var progress = progress
        progress.ending = nil
        try save(progress, plane)
        state.withLock { ($0.record, $0.stop) = (progress.shown, nil) }
        do { try workers.submit { [self] in run(isAtStart: isAtStart, plane) } } catch {
            end(progress, as: .init(state: .failed, error: "\(error)"), plane)
            throw error
        }
    }

    // MARK: For the job's thread

    func show(_ progress: ReplayProgress) { state.withLock { $0.record = progress.shown } }

    func save(_ progress: ReplayProgress, _ plane: ControlPlane) throws(ControlError) {
        var progress = progress
        progress.savedAt = plane.node.runtime.read().wall
        if !progress.record.dryRun { try store.save(progress) }
        state.withLock { $0.saved = progress }
    }

    private func run(isAtStart: Bool, _ plane: ControlPlane) {
        let deadline = ContinuousClock.now + (isAtStart ? Self.startupTimeout : .zero)
        while true {
            let run = ReplayRun(self, plane)
            let (error, notes) = run.perform(whenReadyOrAt: deadline)
            if (error as? ControlError)?.kind == .unavailable, stop == nil, .now < deadline {
                usleep(500_000)
                continue
            }
            var ending = Self.ending(after: error, stop: stop)
            ending?.notes = notes
            return end(run.progress, as: ending, plane)
        }
    }

    /// - Returns: nil for an interruption.
    private static func ending(after error: (any Error)?, stop: Stop?) -> ReplayProgress.Ending? {
        guard let error else { return .init(state: .done) }
        return switch stop {
        case .interrupted: nil
        case .cancelled: .init(state: .cancelled)
        case nil: .init(state: .failed, error: "\(error)")
        }
    }

    /// - Parameter last: may be ahead of the saved progress, by rows that are only in a sink's memory.
    private func end(_ last: ReplayProgress, as ending: ReplayProgress.Ending?, _ plane: ControlPlane) {
        var (last, kept) = (last, ending?.state == .done ? last : saved)
        (last.ending, kept.ending) = (ending ?? Self.interruption, ending)
        do {
            try save(kept, plane)
            if ending?.state == .done, kept.backfill != nil { try store.removeStates(of: id) }
        } catch {
            plane.logger.warning(
                "Cannot save the end of a replay.", metadata: ["replay.id": "\(id)", "error": "\(error)"])
        }
        show(last)
    }
}
