/// A semaphore whose timeouts go by the monotonic clock. Those of `DispatchSemaphore` end early or late when the system
/// clock is set.
///
/// `@unchecked Sendable`: `count` belongs to the monitor.
package final class MonotonicSemaphore: TaskSemaphore, @unchecked Sendable {
    private let monitor = Monitor()
    private var count = 0

    package init() {}

    package func signal() {
        monitor.withLock {
            count += 1
            monitor.wakeOne()
        }
    }

    package func wait() {
        monitor.withLock {
            while count == 0 { monitor.wait() }
            count -= 1
        }
    }

    @discardableResult
    package func wait(milliseconds: Int) -> Bool {
        let deadline = MonotonicClock.milliseconds + Int64(milliseconds)
        return monitor.withLock {
            while count == 0 {
                let left = deadline - MonotonicClock.milliseconds
                guard left > 0 else { return false }
                monitor.wait(milliseconds: left)
            }
            count -= 1
            return true
        }
    }
}
