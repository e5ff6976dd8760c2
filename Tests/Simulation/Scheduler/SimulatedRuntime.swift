import Buffers

/// One process on a ``Scheduler``: its tasks, its seeded random numbers and its wall clock.
///
/// `@unchecked Sendable`, like the other types of this file: the simulation has one thread.
final class SimulatedRuntime: Runtime, @unchecked Sendable {
    private static let uptimeAtStart: Int64 = 1_000_000
    private static let wallAtStart: Int64 = 1_700_000_000_000

    /// Milliseconds by which its wall clock is wrong.
    var clockOffset: Int64 = 0
    fileprivate let scheduler: Scheduler
    private let group = Scheduler.Group()
    private var generator: SplitMix64

    init(on scheduler: Scheduler, seed: UInt64) {
        self.scheduler = scheduler
        generator = SplitMix64(seed: seed)
    }

    /// As after SIGSTOP: its clocks go on.
    var isFrozen: Bool {
        get { group.isFrozen }
        set { scheduler.setFrozen(newValue, group) }
    }

    func kill() { scheduler.kill(group) }

    func spawn(_ body: @escaping () -> Void) { scheduler.spawn(in: group, body) }

    // MARK: Runtime

    var now: Int64 { Self.uptimeAtStart + scheduler.now }

    func read() -> ClockReading {
        let wall = Self.wallAtStart + scheduler.wallOffset + clockOffset + scheduler.now
        return ClockReading(uptimeNanoseconds: now * 1_000_000, wallNanoseconds: wall * 1_000_000)
    }

    func random() -> UInt64 { max(1, generator.next()) }
    func sleep(milliseconds: Int64) { scheduler.sleep(milliseconds: milliseconds) }

    func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask {
        let task = SimulatedTask(scheduler)
        spawn {
            body()
            task.finish()
        }
        return task
    }

    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool {
        spawn(body)
        return true
    }

    func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue {
        SimulatedQueue(self, isConcurrent: isConcurrent)
    }

    func makeSemaphore() -> any TaskSemaphore { SimulatedSemaphore(scheduler) }
}

private final class SimulatedSemaphore: TaskSemaphore, @unchecked Sendable {
    private let scheduler: Scheduler
    private var count = 0
    private var waiters: [Scheduler.Waiter] = []

    init(_ scheduler: Scheduler) { self.scheduler = scheduler }

    func signal() {
        count += 1
        while let waiter = waiters.popLast() { scheduler.wake(waiter) }
    }

    func wait() {
        while count == 0 { scheduler.suspend { waiters.append($0) } }
        count -= 1
    }

    func wait(milliseconds: Int) -> Bool {
        let deadline = scheduler.now + Int64(milliseconds)
        while count == 0 {
            guard scheduler.now < deadline else { return false }
            scheduler.suspend { waiter in
                waiters.append(waiter)
                scheduler.after(deadline - scheduler.now) { self.scheduler.wake(waiter) }
            }
        }
        count -= 1
        return true
    }
}

private final class SimulatedTask: BackgroundTask, @unchecked Sendable {
    private(set) var isFinished = false
    private let done: SimulatedSemaphore

    init(_ scheduler: Scheduler) { done = SimulatedSemaphore(scheduler) }

    func finish() {
        isFinished = true
        done.signal()
    }

    func wait() {
        done.wait()
        done.signal()
    }
}

private final class SimulatedQueue: TaskQueue, @unchecked Sendable {
    private let runtime: SimulatedRuntime
    private let isConcurrent: Bool
    /// Of a serial queue. The first is running.
    private var pending: [() -> Void] = []

    init(_ runtime: SimulatedRuntime, isConcurrent: Bool) {
        self.runtime = runtime
        self.isConcurrent = isConcurrent
    }

    func async(_ body: @escaping @Sendable () -> Void) {
        guard !isConcurrent else { return runtime.spawn(body) }
        pending.append(body)
        guard pending.count == 1 else { return }
        runtime.spawn { [self] in
            while let next = pending.first {
                next()
                pending.removeFirst()
            }
        }
    }

    func async(afterMilliseconds delay: Int, _ body: @escaping @Sendable () -> Void) {
        runtime.scheduler.after(Int64(delay)) { self.async(body) }
    }

    /// The caller runs `body` while a placeholder has the queue's turn.
    func sync<Value>(_ body: () -> Value) -> Value {
        let (turn, done) = (runtime.makeSemaphore(), runtime.makeSemaphore())
        async {
            turn.signal()
            done.wait()
        }
        turn.wait()
        defer { done.signal() }
        return body()
    }
}
