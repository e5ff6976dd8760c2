import Buffers
import Listeners
import Synchronization

/// A shard's thread: waits for its sockets, and runs a tick whenever it wakes.
///
/// While the thread sleeps, another shard's thread may run a tick inline: see ``runTickInline()``.
///
/// `@unchecked Sendable`: the shard and the sockets belong to the thread that holds `tickLock`; `spareTime` belongs to the
/// thread that calls ``run()``.
final class ShardLoop: @unchecked Sendable {
    private static let timerInterval: Int64 = 500
    /// Milliseconds for which messages for rules, and rows for sinks, may gather under load.
    private static let linger: Int64 = 4
    /// A write costs as much as many messages. A tick that will write to many connections therefore reads on from its
    /// backlogged publishers, this many bytes for each write and no more than the maximum. [ADR-0030]
    private static let bytesPerWrite = 8 * 1024
    private static let maxBacklogRead = 4 * 1024 * 1024
    /// An inline tick of this many nanoseconds has delayed the other shard's clients. None follows for a hundred times as long.
    private static let longInlineTick: Int64 = 1_000_000

    let shard: Shard
    private let sockets: SocketTable
    private let stopping = Atomic<Bool>(false)
    private let wakePending = Atomic<Bool>(false)
    /// The thread will check `wakePending` before it sleeps, so waking it needs no system call.
    private let isAwake = Atomic<Bool>(true)
    /// Held for a whole tick. Only the loop's own thread waits for it, and holds no other lock then.
    private let tickLock = Monitor()
    /// Monotonic milliseconds at which the thread wakes by itself; nil before its first tick and after its last.
    private var sleepsUntil: Int64?
    /// Monotonic nanoseconds before which no inline tick runs.
    private var nextInlineTick: Int64 = 0
    private var nextTimer: Int64 = 0
    private var spareTime = SpareTime(now: MonotonicClock.nanoseconds)

    init(shard: Shard, wakeupWindow: Duration) throws(TransportError) {
        self.shard = shard
        let window = Int64(wakeupWindow / .nanoseconds(1))
        sockets = try SocketTable(lines: shard.context.lines, wakeupWindow: window) {
            transport, endpoints, listener, acceptedAt in
            shard.accept(transport, endpoints: endpoints, listener: listener, acceptedAt: acceptedAt)
        }
        shard.mailbox.wake = { [unowned self] in self.wake() }
        shard.mailbox.runTickInline = { [unowned self] in self.runTickInline() }
        shard.rules.window.linger = Self.linger
    }

    /// Hands an accepted socket to the shard. From any thread.
    func adopt(_ accepted: Accepted) {
        shard.execute { [self] shard in
            sockets.adopt(accepted, now: shard.context.now, requestTimeout: shard.context.settings.idleTimeout)
        }
    }

    /// From any thread.
    func wake() {
        guard !wakePending.exchange(true, ordering: .sequentiallyConsistent),
            !isAwake.load(ordering: .sequentiallyConsistent)
        else { return }
        sockets.interruptWait()
    }

    func stop() {
        stopping.store(true, ordering: .releasing)
        wake()
    }

    /// Runs until ``stop()``; on a thread of its own.
    func run() {
        nextTimer = shard.context.now + Self.timerInterval
        while let wait = tickLock.withLock({ tick() }) {
            isAwake.store(false, ordering: .sequentiallyConsistent)
            let isCalled = wakePending.load(ordering: .sequentiallyConsistent)
            sockets.wait(milliseconds: isCalled ? 0 : wait)
            isAwake.store(true, ordering: .relaxed)
        }
    }

    /// - Returns: milliseconds for which the thread may sleep; nil when it is to end.
    private func tick() -> Int32? {
        shard.beginTick()
        spareTime.endSleep(now: shard.rules.context.uptimeNanoseconds)
        shard.context.hasSpareTime = spareTime.isLeft
        // Batches first: they were sent before anything that their senders' clients sent afterwards.
        if wakePending.exchange(false, ordering: .sequentiallyConsistent) || shard.context.now >= nextTimer {
            shard.drainMailbox()
        }
        sockets.handleEvents(now: shard.context.now)
        sockets.readBacklog(
            maxBytes: min(shard.pendingWrites * Self.bytesPerWrite, Self.maxBacklogRead), now: shard.context.now)
        if shard.context.now >= nextTimer {
            shard.timerTick()
            sockets.checkDeadlines(now: shard.context.now)
            nextTimer = shard.context.now + Self.timerInterval
        }
        shard.endTick()
        if exchange(&shard.context.hasThrottledClient, with: false) { sockets.noteThrottledClient() }
        shard.context.hasSpareTime = false
        spareTime.endWork(now: MonotonicClock.nanoseconds)
        guard !stopping.load(ordering: .acquiring) else {
            sleepsUntil = nil
            sockets.closeAll()
            return nil
        }
        let due = min(nextTimer, shard.rules.window.due)
        sleepsUntil = due
        return Int32(max(0, due - shard.context.now))
    }

    /// Runs a tick for the mailbox on another shard's thread, which costs less than waking this one. [ADR-0020]
    /// - Returns: false, having done nothing, unless the loop's own thread sleeps.
    private func runTickInline() -> Bool {
        guard !isAwake.load(ordering: .relaxed) else { return false }
        let hasRun = tickLock.withLockIfAvailable { () -> Bool in
            let began = MonotonicClock.nanoseconds
            guard let sleepsUntil, began >= nextInlineTick else { return false }
            shard.beginTick()
            shard.drainMailbox()
            shard.endTick()
            if shard.rules.window.due < sleepsUntil { wake() }
            let took = MonotonicClock.nanoseconds - began
            if took >= Self.longInlineTick { nextInlineTick = began + 100 * took }
            return true
        }
        return hasRun ?? false
    }
}
