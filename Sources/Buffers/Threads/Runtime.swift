import Dispatch
import Glibc

/// Time, random numbers and background work, which a simulation replaces to run nodes in one thread. Thread-safe. [ADR-0035]
package protocol Runtime: TimeSource {
    /// Never 0. Not for secrets.
    func random() -> UInt64
    /// Blocks. The caller must hold no lock.
    func sleep(milliseconds: Int64)
    /// Starts work that may block.
    func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask
}

package protocol BackgroundTask: Sendable {
    var isFinished: Bool { get }
    /// Blocks until it is finished.
    func wait()
}

package final class SystemRuntime: Runtime {
    private struct Task: BackgroundTask {
        let group = DispatchGroup()

        var isFinished: Bool { group.wait(timeout: .now()) == .success }
        func wait() { group.wait() }
    }

    package init() {}

    package func read() -> ClockReading {
        var wall = timespec()
        clock_gettime(CLOCK_REALTIME, &wall)
        return ClockReading(
            uptimeNanoseconds: MonotonicClock.nanoseconds,
            wallNanoseconds: Int64(wall.tv_sec) * 1_000_000_000 + Int64(wall.tv_nsec))
    }

    package var now: Int64 { MonotonicClock.milliseconds }
    package func random() -> UInt64 { .random(in: 1 ... .max) }
    package func sleep(milliseconds: Int64) { usleep(UInt32(clamping: milliseconds * 1000)) }

    package func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask {
        let task = Task()
        DispatchQueue(label: name).async(group: task.group, execute: body)
        return task
    }
}
