import Dispatch
import NIOCore

/// An event loop that its owner runs, on the network's clock.
///
/// `EmbeddedEventLoop` would hide a frozen process: it runs a late timer with its clock set back to the deadline.
///
/// `@unchecked Sendable`: the simulation's one thread owns it.
final class SimulatedLoop: EventLoop, @unchecked Sendable {
    private final class Timer {
        /// In nanoseconds.
        let deadline: UInt64
        /// Nil once it has run or is cancelled.
        var body: ((_ isCancelled: Bool) -> Void)?

        init(deadline: UInt64, body: @escaping (Bool) -> Void) {
            self.deadline = deadline
            self.body = body
        }
    }

    private let clock: SimulatedTCP
    private var tasks: [() -> Void] = []
    /// By deadline and then by age, the next one last.
    private var timers: [Timer] = []
    /// The network's time from which there is work; it may be too early.
    private var nextWork = Int64.max
    private var isRunning = false
    private var isHalted = false

    init(clock: SimulatedTCP) { self.clock = clock }

    var hasWork: Bool { nextWork <= clock.now && !isRunning && !isHalted }

    func run() {
        guard hasWork else { return }
        isRunning = true
        while !isHalted {
            if !tasks.isEmpty {
                for task in exchange(&tasks, with: []) where !isHalted { task() }
            } else if let timer = timers.last, timer.deadline <= now.uptimeNanoseconds {
                timers.removeLast()
                timer.body.take()?(false)
            } else {
                break
            }
        }
        nextWork = timers.last.map { Self.milliseconds(roundingUp: $0.deadline) } ?? .max
        isRunning = false
    }

    /// Runs nothing again, and releases nothing: the process's objects may be in any state.
    func halt() { isHalted = true }

    func cancelAll() {
        tasks = []
        for timer in exchange(&timers, with: []) { timer.body.take()?(true) }
    }

    func enqueue(_ task: @escaping () -> Void) {
        tasks.append(task)
        nextWork = 0
    }

    func schedule(in delay: TimeAmount, _ task: @escaping () -> Void) {
        add(Timer(deadline: (now + delay).uptimeNanoseconds) { isCancelled in if !isCancelled { task() } })
    }

    private func add(_ timer: Timer) {
        var index = timers.count
        while index > 0, timers[index - 1].deadline <= timer.deadline { index -= 1 }
        timers.insert(timer, at: index)
        nextWork = min(nextWork, Self.milliseconds(roundingUp: timer.deadline))
    }

    private static func milliseconds(roundingUp nanoseconds: UInt64) -> Int64 {
        Int64(nanoseconds / 1_000_000) + (nanoseconds % 1_000_000 == 0 ? 0 : 1)
    }

    // MARK: EventLoop

    var inEventLoop: Bool { true }
    var now: NIODeadline { .uptimeNanoseconds(UInt64(clock.now) * 1_000_000) }

    func execute(_ task: @escaping @Sendable () -> Void) { enqueue(task) }

    func scheduleTask<Value>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value>
    {
        let promise = makePromise(of: Value.self)
        let timer = Timer(deadline: deadline.uptimeNanoseconds) { isCancelled in
            guard !isCancelled else { return promise.fail(EventLoopError.cancelled) }
            promise.assumeIsolated().completeWith(Result(catching: task))
        }
        add(timer)
        let bound = NIOLoopBound(timer, eventLoop: self)
        return Scheduled(promise: promise) { [self] in
            guard bound.value.body.take() != nil, let index = timers.firstIndex(where: { $0 === bound.value }) else {
                return
            }
            timers.remove(at: index)
        }
    }

    func scheduleTask<Value>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value> {
        scheduleTask(deadline: now + delay, task)
    }

    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        cancelAll()
        halt()
        queue.async { callback(nil) }
    }
}
