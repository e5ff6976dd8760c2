package import Buffers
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
    private let runtime: any Runtime
    /// Has a signal for each piece of work, and one for each thread after the stop.
    private let wakeUps: any TaskSemaphore
    private let endedThreads: any TaskSemaphore
    private let state = Mutex(State())

    package init(_ name: String, threads: Int, queued: Int, runtime: any Runtime = SystemRuntime()) {
        self.name = name
        maxThreads = threads
        maxQueued = queued
        self.runtime = runtime
        wakeUps = runtime.makeSemaphore()
        endedThreads = runtime.makeSemaphore()
    }

    /// - Throws: if the queue is full; `work` does not run then.
    package func submit(_ work: @escaping @Sendable () -> Void) throws(ControlError) {
        try state.withLock { state throws(ControlError) in
            guard !state.isStopped else { throw ControlError(.unavailable, "the node is stopping") }
            guard state.queue.count < maxQueued else {
                throw ControlError(.busy, "too many requests are waiting\nNext: try again in a second")
            }
            if state.queue.count + state.running >= state.threads, state.threads < maxThreads {
                guard runtime.startThread(name, { self.work() }) else {
                    throw ControlError(.busy, "cannot start a thread")
                }
                state.threads += 1
            }
            state.queue.append(work)
        }
        wakeUps.signal()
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
        let threads = state.withLock { state in
            state.isStopped = true
            return exchange(&state.threads, with: 0)
        }
        for _ in 0..<threads { wakeUps.signal() }
        for _ in 0..<threads { endedThreads.wait() }
    }

    private func work() {
        while let work = next() {
            work()
            state.withLock { $0.running -= 1 }
        }
        endedThreads.signal()
    }

    /// - Returns: nil once the pool has stopped and its queue is empty.
    private func next() -> (@Sendable () -> Void)? {
        wakeUps.wait()
        return state.withLock { state in
            let work = state.queue.popFirst()
            if work != nil { state.running += 1 }
            return work
        }
    }
}
