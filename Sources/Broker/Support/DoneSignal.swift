import Buffers

/// One thread waits for another to have done something.
final class DoneSignal: @unchecked Sendable {  // the count is the monitor's
    private let monitor = Monitor()
    private var count = 0

    func signal() {
        monitor.withLock {
            count += 1
            monitor.wakeAll()
        }
    }

    /// Takes one signal.
    /// - Returns: false when the time ran out first.
    @discardableResult
    func wait(milliseconds: Int) -> Bool {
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
