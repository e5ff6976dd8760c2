import Buffers
import Control
import Dispatcher
import Glibc

/// One run of a job, from its saved progress to its end or interruption. Confined to the job's thread. [ADR-0053]
final class ReplayRun {
    /// The most messages or results between two saves, and so the most that a crash repeats.
    static let maxUnsaved = 1000
    /// The most messages or results in one tick of the shard.
    static let batchSize = 100

    private static let saveInterval = Duration.seconds(1)
    /// For how long a run that ends early waits for its last rows.
    private static let finalWait = Duration.seconds(2)

    /// The replay can always continue from here, once the rows that it has sent are safe.
    var progress: ReplayProgress { didSet { job.show(progress) } }
    var pacer: SubscriberPacer
    let plane: ControlPlane
    let job: ReplayJob
    /// The sinks that have got rows since the last save, when they last did, and how many they had received by then.
    private var sinks: [ObjectIdentifier: (sink: SinkHandle, at: ContinuousClock.Instant, received: Int)] = [:]
    private var unsaved = 0
    /// The pacer's drops that the progress includes.
    private var countedDrops = 0
    private var savedAt = ContinuousClock.now

    init(_ job: ReplayJob, _ plane: ControlPlane) {
        self.job = job
        self.plane = plane
        progress = job.saved
        pacer = SubscriberPacer(plane)
    }

    var isDryRun: Bool { progress.record.dryRun }

    /// - Returns: why it has ended early, and sentences about the whole replay.
    func perform(whenReadyOrAt deadline: ContinuousClock.Instant) -> (error: (any Error)?, notes: [String]) {
        var failure: (any Error)?
        do {
            try wait(every: 50_000) { .now >= deadline || plane.readiness.isReady }
            let target = try ReplayTarget(progress.request, plane)
            if progress.backfill == nil {
                try MessageReplay(self, to: target).run()
            } else {
                try Backfill(self, to: target).run()
            }
        } catch { failure = error }
        let drops = finishPacing()
        if failure != nil { saveLastProgress() }
        let redacted = progress.record.redacted ?? 0
        let warning =
            "warning: \(redacted.counting("message was", "messages were")) redacted in the archive, so the removed parts are missing; --archive selects another archive"
        let failed = progress.record.failures?.sentences(werePublished: progress.request.toTopic != nil) ?? []
        let counts = (progress.record.backfill?.sentences ?? []) + failed
        return (failure, drops + counts + (redacted > 0 ? [warning] : []))
    }

    /// - Returns: a sentence for each subscriber that has dropped messages.
    private func finishPacing() -> [String] {
        if pacer.hasSent {
            // The last messages are on their way to the queues.
            usleep(200_000)
            do { try pacer.finish() } catch {
                progress.add(notes: ["cannot tell whether the last messages were dropped: \(error)"])
            }
        }
        countDrops()
        return pacer.dropped.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(10).map {
            "the queue of \($0.key) was full and dropped \($0.value.counting("message")); it is offline, or was not reading"
        }
    }

    private func countDrops() {
        let new = pacer.totalDropped - countedDrops
        countedDrops += new
        progress.record.dropped = (progress.record.dropped ?? 0) + new
    }

    // MARK: Saving

    /// - Parameter count: of messages or results.
    func noteSent(_ count: Int, to used: [SinkHandle]) {
        unsaved += count
        if pacer.totalDropped > countedDrops { countDrops() }
        for sink in used { sinks[ObjectIdentifier(sink)] = (sink, .now, sink.status().counters.received) }
    }

    var isSaveDue: Bool { unsaved + Self.batchSize > Self.maxUnsaved || .now - savedAt >= Self.saveInterval }

    /// Waits until a crash would lose no row that has been sent.
    func save() throws {
        try flushingSinks { try wait(until: areRowsSafe) }
        try job.save(progress, plane)
        (unsaved, savedAt) = (0, .now)
    }

    /// If that fails, the next run begins earlier.
    private func saveLastProgress() {
        let deadline = ContinuousClock.now + Self.finalWait
        flushingSinks { while !areRowsSafe(), .now < deadline { usleep(2000) } }
        guard sinks.isEmpty else { return }
        do { try job.save(progress, plane) } catch { progress.add(notes: ["\(error)"]) }
    }

    /// The rows of a sink without a log are safe only when they have their outcome.
    private func areRowsSafe() -> Bool {
        sinks = sinks.filter { _, entry in
            let elapsed = ContinuousClock.now - entry.at
            let status = entry.sink.status()
            let counters = status.counters
            // Live rows may keep it busy. They can overtake a row that is retried, and the age is only approximate.
            let hasOnlyLaterRows =
                counters.success + counters.failed + counters.dropped >= entry.received
                && status.oldestAge.map { $0 < elapsed } == true
            return counters.inMemory > 0 && !hasOnlyLaterRows
        }
        return sinks.isEmpty
    }

    /// Meanwhile their batches do not wait for more rows.
    private func flushingSinks(_ body: () throws -> Void) rethrows {
        let waiting = areRowsSafe() ? [] : sinks.values.map(\.sink)
        for sink in waiting { sink.setUrgent(true) }
        defer { for sink in waiting { sink.setUrgent(false) } }
        try body()
    }

    // MARK: Waiting

    func checkStop() throws(ReplayJob.Stop) { if let stop = job.stop { throw stop } }

    func wait(every microseconds: UInt32 = 2000, until condition: () throws -> Bool) throws {
        try checkStop()
        while try !condition() {
            usleep(microseconds)
            try checkStop()
        }
    }
}
