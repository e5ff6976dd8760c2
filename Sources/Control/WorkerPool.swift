import Buffers
import DequeModule
import Synchronization

/// Threads for operations, which block on files, shards and other nodes. They start on demand.
package final class WorkerPool: Sendable {
    private struct State {
        var queue = Deque<@Sendable () -> Void>()
        var threads = 0
        var running = 0
        var isStopped = false
    }

    private let name: String
    private let maxThreads: Int
    private let maxQueued: Int
    /// Guards `state` across waits; the mutex only makes it `Sendable`.
    private let monitor = Monitor()
    private let state = Mutex(State())

    package init(_ name: String, threads: Int, queued: Int) {
        self.name = name
        maxThreads = threads
        maxQueued = queued
    }

    /// - Throws: if the queue is full; `work` does not run then.
    package func submit(_ work: @escaping @Sendable () -> Void) throws(ControlError) {
        try monitor.withLock { () throws(ControlError) in
            let current = state.withLock {
                (queued: $0.queue.count, running: $0.running, threads: $0.threads, isStopped: $0.isStopped)
            }
            guard !current.isStopped else { throw ControlError(.unavailable, "the node is stopping") }
            guard current.queued < maxQueued else {
                throw ControlError(.busy, "too many requests are waiting\nNext: try again in a second")
            }
            if current.queued + current.running >= current.threads, current.threads < maxThreads {
                try NamedThread(name, orThrow: { _ in ControlError(.busy, "cannot start a thread") }) {
                    self.work()
                }.detach()
                state.withLock { $0.threads += 1 }
            }
            state.withLock { $0.queue.append(work) }
            monitor.wakeAll()
        }
    }

    package func run<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws -> Value {
        try await withCheckedThrowingContinuation { continuation in
            do throws(ControlError) { try submit { continuation.resume(with: Result(catching: work)) } } catch {
                continuation.resume(throwing: error)
            }
        }
    }

    /// Refuses new work, and waits for the work that has been accepted.
    package func stop() {
        monitor.withLock {
            state.withLock { $0.isStopped = true }
            monitor.wakeAll()
            while state.withLock({ $0.threads > 0 }) { monitor.wait() }
        }
    }

    private func work() {
        while let work = next() {
            work()
            monitor.withLock { state.withLock { $0.running -= 1 } }
        }
    }

    private func next() -> (@Sendable () -> Void)? {
        monitor.withLock {
            while state.withLock({ $0.queue.isEmpty && !$0.isStopped }) { monitor.wait() }
            let work = state.withLock { state in
                let work = state.queue.popFirst()
                if work == nil { state.threads -= 1 } else { state.running += 1 }
                return work
            }
            if work == nil { monitor.wakeAll() }
            return work
        }
    }
}
