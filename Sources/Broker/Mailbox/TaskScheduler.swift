/// Runs tasks in a later tick of one shard.
///
/// `@unchecked Sendable`: `postponed` is confined to the shard, and the rest is thread-safe.
final class TaskScheduler: @unchecked Sendable {
    let mailbox: Mailbox
    private let wakeTimer: WakeTimer
    private var postponed: [() -> Void] = []

    init(mailbox: Mailbox, wakeTimer: WakeTimer) {
        self.mailbox = mailbox
        self.wakeTimer = wakeTimer
    }

    /// Runs a task in the next tick. Callable from any thread.
    func execute(_ task: @escaping @Sendable () -> Void) {
        let outbox = Outbox()
        outbox.append(ShardTask(task))
        if mailbox.post(outbox) { mailbox.wake() }
    }

    /// Runs a task in the next tick. For the shard itself, so the task may capture its state.
    func resume(_ task: @escaping () -> Void) {
        nonisolated(unsafe) let task = task  // runs on the shard that made it
        execute { task() }
    }

    /// Wraps a closure that captures the shard's state, so that any thread can call it. It runs in the shard's next tick.
    func callback<Value: Sendable>(_ body: @escaping (Value) -> Void) -> @Sendable (Value) -> Void {
        nonisolated(unsafe) let body = body  // runs on the shard that made it
        return { [self] value in execute { body(value) } }
    }

    /// Runs a task within a few milliseconds, without spinning. For the shard itself.
    func postpone(_ task: @escaping () -> Void) {
        postponed.append(task)
        wakeSoon()
    }

    /// Causes another tick at once. Callable from any thread.
    func wake() { mailbox.wake() }

    /// Causes another tick in a few milliseconds. Callable from any thread.
    func wakeSoon() { wakeTimer.wake(mailbox) }

    func runPostponed() {
        guard !postponed.isEmpty else { return }
        let due = postponed
        postponed = []
        for task in due { task() }
    }

    func cancelPostponed() { postponed = [] }
}
