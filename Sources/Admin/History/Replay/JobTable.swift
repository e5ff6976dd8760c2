import Control
import Logging
import Synchronization

/// This node's running replays and its latest ended ones. [ADR-0053]
final class JobTable: Sendable {
    private struct State {
        /// The oldest first.
        var jobs: [ReplayJob] = []
        /// Those that were running when the node last stopped.
        var interrupted: [ReplayJob] = []
        var isStopping = false
    }

    private static let maxRunning = 4
    private static let maxKept = 100
    /// Milliseconds for which a job that does not run is kept.
    private static let lifetime: Int64 = 7 * 86_400_000
    /// A replay that makes its node crash must not keep it down.
    private static let maxRestarts = 3

    private let store: ReplayStore
    private let state = Mutex(State())
    private let workers = WorkerPool("replay", threads: maxRunning, queued: maxRunning)

    init(_ store: ReplayStore) { self.store = store }

    var records: [JobRecord] { state.withLock { $0.jobs.map(\.record) } }

    func job(_ id: String) throws(ControlError) -> ReplayJob {
        guard let job = state.withLock({ $0.jobs.first { $0.id == id } }) else {
            throw ControlError(.notFound, "there is no job \"\(id)\"")
        }
        return job
    }

    func start(_ request: ReplayRequest, _ plane: ControlPlane) throws(ControlError) -> JobRecord {
        let progress = try ReplayProgress(request, plane)
        let job = ReplayJob(progress, store)
        try state.withLock { state throws(ControlError) in
            try run(job, from: progress, in: state, plane)
            state.jobs.append(job)
            prune(&state, plane)
        }
        return job.record
    }

    func resume(_ request: ResumeRequest, _ plane: ControlPlane) throws(ControlError) -> JobRecord {
        let job = try job(request.id)
        try state.withLock { state throws(ControlError) in
            guard job.record.state != .running, job.record.state != .done else { return }
            guard !job.record.dryRun else { throw ControlError(.rejected, "a dry run cannot be resumed") }
            var progress = job.saved
            progress.request.speed = request.speed ?? progress.request.speed
            progress.request.rate = request.rate ?? progress.request.rate
            progress.request.allowPartial = request.allowPartial ?? progress.request.allowPartial
            try ReplayProgress.checkPace(of: progress.request)
            try run(job, from: progress, in: state, plane)
        }
        return job.record
    }

    /// A job that waits for the node's start stays cancelled.
    func cancel(_ id: String, _ plane: ControlPlane) throws(ControlError) {
        let job = try job(id)
        try state.withLock { state throws(ControlError) in
            job.cancel()
            guard let index = state.interrupted.firstIndex(where: { $0 === job }) else { return }
            try job.save(job.saved, plane)
            state.interrupted.remove(at: index)
        }
    }

    private func run(
        _ job: ReplayJob, from progress: ReplayProgress, in state: State, _ plane: ControlPlane, isAtStart: Bool = false
    ) throws(ControlError) {
        guard !state.isStopping else { throw ControlError(.unavailable, "the node is stopping") }
        guard state.jobs.count(where: { $0.record.state == .running }) < Self.maxRunning else {
            throw ControlError(
                .busy, "\(Self.maxRunning) replays are running on this node\nNext: wait for one, or cancel one")
        }
        try job.begin(from: progress, isAtStart: isAtStart, on: workers, plane)
    }

    /// Jobs that can be resumed go last.
    private func prune(_ state: inout State, _ plane: ControlPlane) {
        let oldest = plane.node.runtime.read().wall - Self.lifetime
        let ended = state.jobs.filter { $0.record.state != .running }
        let surplus = (ended.filter { $0.record.resumable != true } + ended.filter { $0.record.resumable == true })
            .prefix(max(0, state.jobs.count - Self.maxKept))
        for job in surplus + ended.filter({ $0.saved.savedAt < oldest }) {
            state.jobs.removeAll { $0 === job }
            state.interrupted.removeAll { $0 === job }
            do { try store.remove(job.id) } catch {
                plane.logger.warning(
                    "Cannot remove the files of a replay.", metadata: ["replay.id": "\(job.id)", "error": "\(error)"])
            }
        }
    }

    // MARK: The node's start and stop

    func load(_ plane: ControlPlane) {
        var loaded: [ReplayProgress] = []
        for id in store.ids {
            do { loaded.append(try store.load(id)) } catch {
                plane.logger.warning(
                    "Cannot read a saved replay.", metadata: ["replay.id": "\(id)", "error": "\(error)"])
            }
        }
        state.withLock { state in
            for var progress in loaded.sorted(by: { $0.record.startedAt ?? 0 < $1.record.startedAt ?? 0 }) {
                let isInterrupted = progress.ending == nil
                if isInterrupted { progress.ending = ReplayJob.interruption }
                progress.record.node = plane.nodeName
                let job = ReplayJob(progress, store)
                state.jobs.append(job)
                if isInterrupted { state.interrupted.append(job) }
            }
            prune(&state, plane)
        }
    }

    /// Except for those that publish: their subscribers have not reconnected yet, and would miss the messages.
    func resumeInterrupted(_ plane: ControlPlane) {
        state.withLock { state in
            for job in exchange(&state.interrupted, with: []) where job.record.state == .failed {
                var progress = job.saved
                progress.restarts += 1
                do throws(ControlError) {
                    guard try !ReplayTarget(progress.request, plane).publishes else {
                        throw ControlError(.rejected, "its subscribers may not have reconnected yet")
                    }
                    guard progress.restarts <= Self.maxRestarts else {
                        throw ControlError(.rejected, "it has not advanced in \(Self.maxRestarts) starts of the node")
                    }
                    try run(job, from: progress, in: state, plane, isAtStart: true)
                    plane.logger.info("Resuming a replay.", metadata: ["replay.id": "\(job.id)"])
                } catch {
                    // With its ending, so that a later start does not resume it. If that fails, that start decides again.
                    if !state.isStopping { try? job.save(job.saved, plane) }
                    plane.logger.warning(
                        "An interrupted replay waits for sluice archive replay --resume.",
                        metadata: ["replay.id": "\(job.id)", "replay.reason": "\(error)"])
                }
            }
        }
    }

    /// Stops the running jobs so that the next start finds them interrupted.
    func interrupt() {
        state.withLock { state in
            state.isStopping = true
            for job in state.jobs { job.interrupt() }
        }
    }

    func stop() {
        interrupt()
        workers.stop()
    }
}
