/// Time, random numbers and background work, which a simulation replaces to run nodes in one thread. Thread-safe. [ADR-0035]
package protocol Runtime: TimeSource {
    /// Never 0. Not for secrets.
    func random() -> UInt64
    /// Blocks. The caller must hold no lock.
    func sleep(milliseconds: Int64)
    /// Starts work that may block.
    func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask
    /// Starts a loop that runs as long as its owner. Nobody waits for its end.
    /// - Parameter name: at most 15 bytes.
    /// - Returns: false if the system has no thread for it.
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool
    /// - Parameter isConcurrent: false runs one task at a time, in order.
    func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue
    /// Its count starts at 0.
    func makeSemaphore() -> any TaskSemaphore
}

extension Runtime {
    package func makeQueue(_ name: String) -> any TaskQueue { makeQueue(name, isConcurrent: false) }

    /// Seconds since 1970.
    package var unixSeconds: UInt64 { UInt64(max(0, read().wall / 1000)) }

    /// Polls a condition. Blocks.
    /// - Parameter deadline: on the monotonic clock.
    /// - Returns: false if it does not hold by the deadline.
    @discardableResult
    package func wait(until deadline: Int64, every milliseconds: Int64, for condition: () -> Bool) -> Bool {
        while !condition() {
            guard now < deadline else { return false }
            sleep(milliseconds: milliseconds)
        }
        return true
    }
}

package protocol BackgroundTask: Sendable {
    var isFinished: Bool { get }
    /// Blocks until it is finished.
    func wait()
}

/// Runs tasks that may block.
package protocol TaskQueue: Sendable {
    func async(_ body: @escaping @Sendable () -> Void)
    func async(afterMilliseconds delay: Int, _ body: @escaping @Sendable () -> Void)
    /// Runs `body` as a task of the queue, and waits for it. Not for a task of the same serial queue.
    func sync<Value>(_ body: () -> Value) -> Value
}

package protocol TaskSemaphore: Sendable {
    func signal()
    /// Takes one signal. Blocks.
    func wait()
    /// - Returns: false if the time ran out first.
    @discardableResult
    func wait(milliseconds: Int) -> Bool
}
