import Buffers

/// The way into the log's thread.
///
/// `@unchecked Sendable`: everything is under `monitor`, and a message's buffer belongs to whoever has the item.
final class LoopInbox: @unchecked Sendable {
    enum Item {
        /// For the server, with its kind.
        case message(OutputBuffer, from: Endpoint)
        case task(@Sendable (SessionLogLoop) -> Void)

        var isBatch: Bool {
            guard case .message(let message, _) = self, let kind = message.bytes.first else { return false }
            return kind == MessageKind.batch.rawValue || kind == MessageKind.delayableBatch.rawValue
        }
    }

    private let monitor = Monitor()
    /// Bounded by what the nodes may have unconfirmed.
    private var items: [Item] = []
    private var isWoken = false
    private var checksRole = false
    private var isClosed = false
    /// Threads that will take the messages themselves, or else wake the thread.
    private var deferrals = 0

    /// - Returns: false if the thread has ended.
    @discardableResult
    func post(_ item: Item) -> Bool {
        signal {
            if !isClosed { items.append(item) }
            return !isClosed
        }
    }

    func wake(checksRole: Bool = false) { signal { self.checksRole = self.checksRole || checksRole } }
    func close() { signal { isClosed = true } }

    /// Wakes the thread after the lock is released, so that it does not wake only to wait for the lock.
    private func signal<Value>(after change: () -> Value) -> Value {
        let (value, wakes) = monitor.withLock { (change(), !exchange(&isWoken, with: true) && deferrals == 0) }
        if wakes { monitor.wakeAll() }
        return value
    }

    /// Waits until there is something to take.
    /// - Returns: false once it is closed and empty.
    func wait(milliseconds: Int64) -> Bool {
        monitor.withLock {
            if !isWoken, milliseconds > 0 { monitor.wait(milliseconds: milliseconds) }
            return !isClosed || !items.isEmpty
        }
    }

    var hasWork: Bool { monitor.withLock { isWoken && !isClosed } }

    func take() -> (items: [Item], checksRole: Bool) {
        monitor.withLock {
            isWoken = isClosed
            return (exchange(&items, with: []), exchange(&checksRole, with: false))
        }
    }

    // MARK: Inline turns

    /// The thread is not woken until ``endDeferral(hasWork:)``.
    func beginDeferral() { monitor.withLock { deferrals += 1 } }

    func endDeferral(hasWork: Bool) {
        monitor.withLock {
            deferrals -= 1
            isWoken = isWoken || hasWork
            if hasWork || isWoken && deferrals == 0 { monitor.wakeAll() }
        }
    }

    /// - Returns: nil, having taken nothing, if anything but batches waits.
    func takeBatches() -> [Item]? {
        monitor.withLock {
            guard !checksRole, !isClosed, items.allSatisfy(\.isBatch) else { return nil }
            isWoken = false
            return exchange(&items, with: [])
        }
    }
}
