import Synchronization

/// What messages take that wait in memory for clients, over all sessions: each message once, however many wait for it, and their places
/// in the queues. Those of persistent sessions above QoS 0 wait on disk, and count once they are fed.
enum WaitingMemory {
    /// Of the process, as memory is.
    private static let total = Atomic<Int>(0)

    static var bytes: Int { total.load(ordering: .relaxed) }

    static func add(_ count: Int) { total.wrappingAdd(count, ordering: .relaxed) }
}

/// How many places of queues are counted in ``WaitingMemory``: until this object goes. Belongs to one queue.
final class QueuePlaces {
    /// Of a place in a queue.
    static let size = 64
    var count: Int {
        didSet { WaitingMemory.add((count - oldValue) * Self.size) }
    }

    init(_ count: Int) {
        self.count = count
        WaitingMemory.add(count * Self.size)
    }

    deinit { WaitingMemory.add(-count * Self.size) }
}
