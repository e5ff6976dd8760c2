/// How many places of queues are counted in ``WaitingMemory``: until this object goes. Belongs to one queue.
final class QueuePlaces {
    /// The bytes of a place, with the half by which a deque grows.
    static let size = MemoryLayout<MessageQueue.Entry>.stride * 3 / 2
    var count: Int {
        didSet { WaitingMemory.add((count - oldValue) * Self.size) }
    }

    init(_ count: Int) {
        self.count = count
        WaitingMemory.add(count * Self.size)
    }

    deinit { WaitingMemory.add(-count * Self.size) }
}
