import Buffers
import Synchronization

/// A clock that the test moves, with seeded random numbers.
final class TestClock: Runtime {
    private let state = Mutex((now: Int64(1_000_000), generator: SplitMix64(seed: 1)))

    var now: Int64 { state.withLock { $0.now } }
    func read() -> ClockReading { ClockReading(uptimeNanoseconds: now * 1_000_000, wallNanoseconds: now * 1_000_000) }
    func random() -> UInt64 { state.withLock { .random(in: 1 ... .max, using: &$0.generator) } }
    func sleep(milliseconds: Int64) { advance(milliseconds) }
    func advance(_ milliseconds: Int64) { state.withLock { $0.now += milliseconds } }

    func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask {
        fatalError("The queues run no background task.")
    }

    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool { false }
    func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue { fatalError("The queues use no task queue.") }
    func makeSemaphore() -> any TaskSemaphore { fatalError("The queues use no semaphore.") }
}
