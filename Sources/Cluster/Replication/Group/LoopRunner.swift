import Buffers
import Storage
import Synchronization

/// Runs the turns of a ``SessionLogLoop``: on the log's thread, inline on a shard or on the mesh's thread [ADR-0020], or on
/// the only thread of an embedded node.
///
/// `@unchecked Sendable`: the loop and the variables belong to the thread that holds `turnLock`. Only the log's thread
/// waits for that lock.
final class LoopRunner: @unchecked Sendable {
    /// An inline turn of this many nanoseconds has delayed the thread's other work. None follows for a hundred times as long.
    private static let longInlineTurn: Int64 = 1_000_000
    /// Nanoseconds for which a thread waits for another's inline turn.
    private static let maxSpin: Int64 = 50_000

    private let inbox: LoopInbox
    private let runtime: any Runtime
    private let isInline = Atomic<Bool>(false)
    private let turnLock = Monitor()
    /// Set from ``open(_:)`` to ``close()``.
    private var loop: SessionLogLoop?
    /// Monotonic nanoseconds before which no inline turn runs.
    private var nextInlineTurn: Int64 = 0
    /// Monotonic milliseconds at which a turn is due, where there is no thread.
    private var nextTurn: Int64 = 0

    init(inbox: LoopInbox, runtime: any Runtime) {
        self.inbox = inbox
        self.runtime = runtime
    }

    func open(_ loop: SessionLogLoop) { turnLock.withLock { self.loop = loop } }

    /// The body of the log's thread. Returns when the inbox is closed.
    func run() {
        var wait: Int64 = 0
        while inbox.wait(milliseconds: wait) { wait = runTurn() }
        close()
    }

    func close() { turnLock.withLock { loop.take() }?.stop() }

    /// - Returns: milliseconds after which the next turn is due.
    private func runTurn() -> Int64 {
        turnLock.withLock {
            guard let loop else { return 0 }
            let (items, checksRole) = inbox.take()
            handle(items, loop)
            return loop.turn(checksRole: checksRole)
        }
    }

    // MARK: Without a thread

    /// Runs the turns that are due, and the store's writer.
    func runTurns(now: Int64) {
        while loop != nil {
            loop?.replica?.machine.store.log.runWriter()
            guard inbox.hasWork || now >= nextTurn else { return }
            nextTurn = now + runTurn()
        }
    }

    /// - Returns: nil if the loop has ended.
    func withLoop<Value>(_ body: (SessionLogLoop) -> Value) -> Value? { turnLock.withLock { loop.map(body) } }

    // MARK: Inline turns

    /// Handles the waiting batches and committed entries on the calling thread, if the log's thread sleeps.
    /// - Returns: false if something is left for the log's thread.
    func runInline(mayWrite: Bool) -> Bool {
        guard inbox.hasWork else { return true }
        let deadline = MonotonicClock.nanoseconds + Self.maxSpin
        // Another inline turn ends sooner than the log's thread wakes.
        while isInline.exchange(true, ordering: .acquiring) {
            if MonotonicClock.nanoseconds >= deadline { return false }
        }
        defer { isInline.store(false, ordering: .releasing) }
        return turnLock.withLockIfAvailable { runInlineTurn(mayWrite: mayWrite) } ?? false
    }

    private func runInlineTurn(mayWrite: Bool) -> Bool {
        let began = runtime.read().uptimeNanoseconds
        guard let loop, loop.allowsInlineRound(mayWrite: mayWrite), began >= nextInlineTurn else { return false }
        // Handling a batch wakes the inbox. The round below does that work, so the second pass takes the wake-up back.
        for _ in 0..<2 {
            guard let messages = inbox.takeBatches() else { return false }
            handle(messages, loop)
        }
        let wait = loop.runRound(now: began / 1_000_000, isInline: true)
        let took = runtime.read().uptimeNanoseconds - began
        if took >= Self.longInlineTurn { nextInlineTurn = began + 100 * took }
        return wait == nil
    }

    private func handle(_ items: [LoopInbox.Item], _ loop: SessionLogLoop) {
        for item in items {
            switch item {
            case .task(let task): task(loop)
            case .message(let message, let endpoint):
                guard let kind = message.bytes.first.flatMap(MessageKind.init) else { continue }
                loop.server?.received(kind, Bytes(rebasing: message.bytes.dropFirst()), from: endpoint)
                withExtendedLifetime(message) {}
            }
        }
    }
}
