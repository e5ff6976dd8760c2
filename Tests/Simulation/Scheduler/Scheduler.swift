import CFibers

/// Runs all tasks of a simulation in one thread, each as a fiber, in an order that only the seed decides.
///
/// A task runs until it blocks. The clock moves by a step when no task can run. The caller of the simulation is a task too:
/// while it blocks, its stack runs the others.
final class Scheduler {
    /// The tasks of one process, which are frozen and killed together.
    final class Group {
        fileprivate(set) var isFrozen = false
        fileprivate(set) var isDead = false
        /// Those that became ready while it was frozen.
        fileprivate var parked: [Task] = []
    }

    final class Task {
        fileprivate let group: Group
        fileprivate var body: (() -> Void)?
        fileprivate var fiber: OpaquePointer?

        fileprivate init(in group: Group, _ body: (() -> Void)?) {
            self.group = group
            self.body = body
        }
    }

    /// One suspension of a task. Only the first ``wake(_:)`` counts.
    final class Waiter {
        fileprivate var task: Task?

        fileprivate init(_ task: Task) { self.task = task }
    }

    static let stepMilliseconds: Int64 = 5
    /// For C's callbacks, which have no context. Only the simulation's thread uses it.
    private nonisolated(unsafe) static var active: Scheduler!

    /// Milliseconds since the start.
    private(set) var now: Int64 = 0
    /// Milliseconds by which all wall clocks have been set.
    var wallOffset: Int64 = 0
    /// Called in each step, after its timers. It must not block.
    var onStep: () -> Void = {}

    private let root = Task(in: Group(), nil)
    private var current: Task
    private var ready: [Task] = []
    private var nextReady = 0
    /// By step.
    private var timers: [Int64: [() -> Void]] = [:]
    private var idleFibers: [OpaquePointer] = []

    init() {
        current = root
        Self.active = self
        sluice_fiber_on_contention { Scheduler.active.sleep(milliseconds: 1) }
    }

    // MARK: Tasks

    func spawn(in group: Group, _ body: @escaping () -> Void) { ready.append(Task(in: group, body)) }

    /// - Parameter body: must not block. It runs in a later step.
    func after(_ milliseconds: Int64, _ body: @escaping () -> Void) {
        let step = (now + max(1, milliseconds) + Self.stepMilliseconds - 1) / Self.stepMilliseconds
        timers[step, default: []].append(body)
    }

    func setFrozen(_ isFrozen: Bool, _ group: Group) {
        group.isFrozen = isFrozen
        if !isFrozen { ready += exchange(&group.parked, with: []) }
    }

    /// Its tasks never run again. What their stacks hold, locks included, is never released.
    func kill(_ group: Group) { group.isDead = true }

    // MARK: Blocking

    /// Blocks the current task.
    /// - Parameter register: hands the waiter to whoever will wake it.
    func suspend(_ register: (Waiter) -> Void) {
        let task = current
        register(Waiter(task))
        if let fiber = task.fiber { sluice_fiber_yield(fiber) } else { runUntilRootIsReady() }
    }

    func wake(_ waiter: Waiter) { if let task = waiter.task.take() { ready.append(task) } }

    func sleep(milliseconds: Int64) { suspend { waiter in after(milliseconds) { self.wake(waiter) } } }

    // MARK: The loop

    private func runUntilRootIsReady() {
        while true {
            guard nextReady < ready.count else {
                step()
                continue
            }
            let task = ready[nextReady]
            nextReady += 1
            if task === root { return }
            if task.group.isFrozen { task.group.parked.append(task) } else if !task.group.isDead { resume(task) }
        }
    }

    private func step() {
        ready.removeAll(keepingCapacity: true)
        nextReady = 0
        now += Self.stepMilliseconds
        if let due = timers.removeValue(forKey: now / Self.stepMilliseconds) { for body in due { body() } }
        onStep()
    }

    private func resume(_ task: Task) {
        guard let fiber = task.fiber ?? idleFibers.popLast() ?? sluice_fiber_create({ Scheduler.active.serveTasks() })
        else { preconditionFailure("There is no memory for another fiber.") }
        task.fiber = fiber
        current = task
        sluice_fiber_resume(fiber)
        current = root
    }

    /// A fiber's only function.
    private func serveTasks() {
        guard let fiber = current.fiber else { preconditionFailure("A task has its fiber before it runs.") }
        while true {
            current.body.take()?()
            idleFibers.append(fiber)
            sluice_fiber_yield(fiber)
        }
    }
}
