import NIOCore

/// Calls back when something has been quiet for a time: one scheduled task, however much comes meanwhile.
///
/// Confined to the event loop.
final class IdleDeadline {
    private let eventLoop: any EventLoop
    private let timeout: TimeAmount
    /// Nil once it is cancelled: what is called back mostly owns this.
    private var onIdle: (() -> Void)?
    private var lastActivity = NIODeadline.now()
    private var task: Scheduled<Void>?

    init(on eventLoop: any EventLoop, timeout: TimeAmount, _ onIdle: @escaping () -> Void) {
        self.eventLoop = eventLoop
        self.timeout = timeout
        self.onIdle = onIdle
        schedule()
    }

    func noteActivity() { lastActivity = .now() }

    /// For who is called back and waits once more.
    func restart() {
        noteActivity()
        schedule()
    }

    func cancel() {
        task?.cancel()
        task = nil
        onIdle = nil
    }

    private func schedule() {
        task = eventLoop.assumeIsolated().scheduleTask(deadline: lastActivity + timeout) { [weak self] in
            self?.look()
        }
    }

    private func look() {
        if lastActivity + timeout <= .now() { onIdle?() } else { schedule() }
    }
}
