import Synchronization

/// What messages take that wait in memory for clients, over all sessions: each message once, however many wait for it, and their places
/// in the queues. Those of persistent sessions above QoS 0 wait on disk, and count once they are fed.
enum WaitingMemory {
    /// Of the process, as memory is.
    private static let total = Atomic<Int>(0)

    static var bytes: Int { total.load(ordering: .relaxed) }

    static func add(_ count: Int) { total.wrappingAdd(count, ordering: .relaxed) }

    /// Whether a queue is above that percentage of its share, at which it would be as large as the free part of the budget.
    /// No queue is above its share while half of the budget is free.
    /// - Parameter weight: see ``MessageQueue/weight``.
    static func exceedsShare(_ weight: Int, of budget: Int, percent: Int = 100) -> Bool {
        let used = bytes
        let size = min(weight, used)
        return size > (budget - used + size) / 200 * percent
    }
}
