import Dispatch
import Glibc

/// The system's clocks, random numbers and threads.
package final class SystemRuntime: Runtime {
    private struct Task: BackgroundTask {
        let group = DispatchGroup()

        var isFinished: Bool { group.wait(timeout: .now()) == .success }
        func wait() { group.wait() }
    }

    private struct Queue: TaskQueue {
        let queue: DispatchQueue

        func async(_ body: @escaping @Sendable () -> Void) { queue.async(execute: body) }

        func async(afterMilliseconds delay: Int, _ body: @escaping @Sendable () -> Void) {
            queue.asyncAfter(deadline: .now() + .milliseconds(delay), execute: body)
        }

        func sync<Value>(_ body: () -> Value) -> Value { queue.sync(execute: body) }
    }

    private struct NoThread: Error {}

    package init() {}

    package func read() -> ClockReading {
        ClockReading(uptimeNanoseconds: MonotonicClock.nanoseconds, wallNanoseconds: WallClock.nanoseconds)
    }

    package var now: Int64 { MonotonicClock.milliseconds }
    package func random() -> UInt64 { .random(in: 1 ... .max) }

    package func sleep(milliseconds: Int64) {
        var left = timespec(tv_sec: Int(milliseconds / 1000), tv_nsec: Int(milliseconds % 1000) * 1_000_000)
        while case var requested = left, nanosleep(&requested, &left) != 0, errno == EINTR {}
    }

    package func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask {
        let task = Task()
        DispatchQueue(label: name).async(group: task.group, execute: body)
        return task
    }

    package func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool {
        do { try NamedThread(name, orThrow: { _ in NoThread() }, body).detach() } catch { return false }
        return true
    }

    package func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue {
        Queue(queue: DispatchQueue(label: name, attributes: isConcurrent ? .concurrent : []))
    }

    package func makeSemaphore() -> any TaskSemaphore { MonotonicSemaphore() }
}
