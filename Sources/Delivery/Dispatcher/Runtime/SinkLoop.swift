import Buffers
import RowQueue
import Synchronization

/// Runs workers on one thread. It serves only those that were woken, got a response or have a timer due, so idle sinks cost
/// nothing.
///
/// `@unchecked Sendable`: all but ``inbox`` belongs to the loop's thread, or without one to the caller of ``turn()``.
final class SinkLoop: @unchecked Sendable {
    /// A worker's place. `@unchecked Sendable`: it is changed on the loop's thread only.
    final class Slot: @unchecked Sendable {
        fileprivate var worker: SinkWorker?
        fileprivate var deadline = Int64.max
        fileprivate var isReady = false
    }

    private struct Inbox {
        var added: [(slot: Slot, worker: SinkWorker)] = []
        var woken: [Slot] = []
        var isStopping = false
    }

    let poller: any Poller
    private let runtime: any Runtime
    private let inbox = Mutex(Inbox())
    private var slots: [Slot] = []
    private var ready: [Slot] = []
    private var serving: [Slot] = []
    /// No slot has an earlier deadline.
    private var earliestDeadline = Int64.max

    init(_ poller: any Poller, runtime: any Runtime) {
        self.poller = poller
        self.runtime = runtime
    }

    func start(threadName: String) throws(SinkFailure) {
        try NamedThread(threadName, orThrow: SinkFailure.noThread) { [self] in
            while let deadline = turn() { poller.run(until: deadline) }
            poller.shutDown()
        }.detach()
    }

    // MARK: Any thread

    func add(_ worker: SinkWorker, at slot: Slot) { post { $0.added.append((slot, worker)) } }
    func wake(_ slot: Slot) { post { $0.woken.append(slot) } }

    /// Ends the thread once its workers have ended.
    func stop() { post { $0.isStopping = true } }

    private func post(_ change: (inout Inbox) -> Void) {
        inbox.withLock { change(&$0) }
        poller.wakeUp()
    }

    // MARK: The loop's thread

    /// Serves the workers that are ready.
    /// - Returns: when the next is due; nil if the loop has ended.
    func turn() -> Int64? {
        let isStopping = readInbox()
        markDue(runtime.nanoseconds)
        swap(&serving, &ready)
        for slot in serving { serve(slot) }
        serving.removeAll(keepingCapacity: true)
        return isStopping && slots.isEmpty ? nil : ready.isEmpty ? earliestDeadline : 0
    }

    private func readInbox() -> Bool {
        inbox.withLock { inbox in
            for (slot, worker) in inbox.added {
                slot.worker = worker
                worker.markReady = { [unowned self, unowned slot] in markReady(slot) }
                slots.append(slot)
                markReady(slot)
            }
            for slot in inbox.woken { markReady(slot) }
            inbox.added.removeAll()
            inbox.woken.removeAll(keepingCapacity: true)
            return inbox.isStopping
        }
    }

    private func markReady(_ slot: Slot) { if !exchange(&slot.isReady, with: true) { ready.append(slot) } }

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
        guard let deadline = worker.serve() else {
            slot.worker = nil
            return slots.removeAll { $0 === slot }
        }
        slot.deadline = deadline
        earliestDeadline = min(earliestDeadline, deadline)
    }
}
