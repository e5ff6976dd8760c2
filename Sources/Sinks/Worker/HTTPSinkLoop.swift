import Buffers
package import HTTPClient
import Logging
import Synchronization

/// What a sink that sends HTTP requests is given.
package struct HTTPSinkContext {
    package let loop: HTTPLoop
    package let log: DeliveryLog
    /// Reports on a batch for which `write` returned ``WriteOutcome/started``; `.started` again reports progress.
    package let report: (SinkBatch, WriteOutcome) -> Void
}

/// The thread that all HTTP sinks share. It serves only the workers that were woken, got a response or have a timer
/// due, so idle sinks cost nothing.
///
/// `@unchecked Sendable`: all but ``inbox`` belongs to the loop's thread.
final class HTTPSinkLoop: @unchecked Sendable {
    /// `@unchecked Sendable`: set up by ``start(_:_:_:)``, and from then on changed on the loop's thread only.
    private final class Slot: @unchecked Sendable {
        /// Nil once the worker has finished.
        var worker: SinkWorker?
        var deadline = Int64.max
        var isReady = false
    }

    private struct Inbox {
        var added: [(slot: Slot, worker: SinkWorker)] = []
        var woken: [Slot] = []
        var isStopping = false
    }

    private let http: HTTPLoop
    private let inbox = Mutex(Inbox())
    private var slots: [Slot] = []
    private var ready: [Slot] = []
    /// No slot has an earlier deadline.
    private var earliestDeadline = Int64.max

    init() throws(SinkFailure) {
        do { http = try HTTPLoop() } catch { throw SinkFailure(error.reason) }
        try NamedThread("sink-webhooks", orThrow: SinkFailure.noThread) { [self] in run() }.detach()
    }

    /// Any thread.
    func start(
        _ definition: SinkDefinition, _ makeSink: SinkDefinition.HTTPSinkFactory, _ services: SinkServices
    ) throws(SinkFailure) -> SinkWorker {
        let slot = Slot()
        let log = DeliveryLog()
        let context = HTTPSinkContext(loop: http, log: log) { [self] batch, outcome in
            slot.worker?.complete(batch, outcome, now: MonotonicClock.nanoseconds)
            markReady(slot)
        }
        let worker = try SinkWorker(definition, sink: try makeSink(context), deliveries: log, services: services) {
            [self] in
            inbox.withLock { $0.woken.append(slot) }
            http.wakeUp()
        }
        inbox.withLock { $0.added.append((slot, worker)) }
        http.wakeUp()
        return worker
    }

    /// Ends the thread once its workers have finished. Any thread.
    func stop() {
        inbox.withLock { $0.isStopping = true }
        http.wakeUp()
    }

    private func run() {
        var serving: [Slot] = []
        while true {
            let isStopping = readInbox()
            markDue(MonotonicClock.nanoseconds)
            swap(&serving, &ready)
            for slot in serving { serve(slot) }
            serving.removeAll(keepingCapacity: true)
            if isStopping, slots.isEmpty { break }
            http.run(until: ready.isEmpty ? earliestDeadline : 0)
        }
        http.shutDown()
    }

    /// - Returns: whether the loop is to end when it has no worker.
    private func readInbox() -> Bool {
        inbox.withLock { inbox in
            for (slot, worker) in inbox.added {
                slot.worker = worker
                slots.append(slot)
                markReady(slot)
            }
            for slot in inbox.woken { markReady(slot) }
            inbox.added.removeAll()
            inbox.woken.removeAll(keepingCapacity: true)
            return inbox.isStopping
        }
    }

    private func markReady(_ slot: Slot) {
        guard !slot.isReady else { return }
        slot.isReady = true
        ready.append(slot)
    }

    private func markDue(_ now: Int64) {
        guard now >= earliestDeadline else { return }
        earliestDeadline = .max
        for slot in slots {
            if slot.deadline <= now { markReady(slot) } else { earliestDeadline = min(earliestDeadline, slot.deadline) }
        }
    }

    private func serve(_ slot: Slot) {
        slot.isReady = false
        guard let worker = slot.worker else { return }
        let now = MonotonicClock.nanoseconds
        worker.beginRound(now)
        while let batch = worker.nextBatch(now) {
            let outcome = worker.sink.write(batch, now: now)
            if outcome != .started { worker.complete(batch, outcome, now: now) }
        }
        if worker.isFinished(now) {
            worker.sink.close()
            worker.finish()
            slot.worker = nil
            slots.removeAll { $0 === slot }
        } else if let deadline = worker.sleepDeadline(now, other: nil) {
            slot.deadline = deadline
            earliestDeadline = min(earliestDeadline, deadline)
        } else {
            markReady(slot)
        }
    }
}
