package import Buffers

/// A clock that its owner moves, seeded random numbers, and background tasks that run when the owner says so.
///
/// `@unchecked Sendable`: only the owner's thread uses it.
package final class ManualRuntime: Runtime, @unchecked Sendable {
    /// `@unchecked Sendable`: like its runtime.
    private final class Task: BackgroundTask, @unchecked Sendable {
        private var body: (@Sendable () -> Void)?
        private(set) var isFinished = false

        init(_ body: @escaping @Sendable () -> Void) { self.body = body }

        /// A task that sleeps is further up the stack, so it can finish only after the caller has returned.
        func wait() {
            guard let body = body.take() else { return }
            body()
            isFinished = true
        }
    }

    /// Tasks never overlap, so every queue is serial.
    private struct Queue: TaskQueue {
        let runtime: ManualRuntime

        func async(_ body: @escaping @Sendable () -> Void) { async(afterMilliseconds: 0, body) }

        func async(afterMilliseconds delay: Int, _ body: @escaping @Sendable () -> Void) {
            runtime.tasks.append((runtime.now + Int64(delay), Task(body)))
        }

        func sync<Value>(_ body: () -> Value) -> Value { body() }
    }

    /// `@unchecked Sendable`: like its runtime.
    private final class Semaphore: TaskSemaphore, @unchecked Sendable {
        private let runtime: ManualRuntime
        private var count = 0

        init(_ runtime: ManualRuntime) { self.runtime = runtime }

        func signal() { count += 1 }
        func wait() { while !wait(milliseconds: 1) { precondition(!runtime.tasks.isEmpty, "No task could signal.") } }

        func wait(milliseconds: Int) -> Bool {
            let isSignalled = runtime.wait(until: runtime.now + Int64(milliseconds), every: 1) {
                if count == 0 { runtime.runTasks() }
                return count > 0
            }
            if isSignalled { count -= 1 }
            return isSignalled
        }
    }

    private static let uptimeAtStart: Int64 = 1_000_000
    private static let wallAtStart: Int64 = 1_700_000_000_000

    /// Milliseconds since the start.
    package var elapsed: Int64 = 0
    private var generator: SplitMix64
    private var tasks: [(due: Int64, task: Task)] = []

    package init(seed: UInt64) { generator = SplitMix64(seed: seed) }

    package var now: Int64 { Self.uptimeAtStart + elapsed }

    package func read() -> ClockReading {
        ClockReading(
            uptimeNanoseconds: now * 1_000_000, wallNanoseconds: (Self.wallAtStart + elapsed) * 1_000_000)
    }

    package func random() -> UInt64 { .random(in: 1 ... .max, using: &generator) }

    package func sleep(milliseconds: Int64) { elapsed += milliseconds }

    package func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask {
        let task = Task(body)
        tasks.append((now, task))
        return task
    }

    package func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool { false }
    package func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue { Queue(runtime: self) }
    package func makeSemaphore() -> any TaskSemaphore { Semaphore(self) }

    /// Runs the tasks that are due, in the order of their start.
    package func runTasks() {
        while let index = tasks.firstIndex(where: { $0.due <= now }) { tasks.remove(at: index).task.wait() }
    }
}
