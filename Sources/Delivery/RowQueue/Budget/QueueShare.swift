/// Where an action's queue stands against its share of the budget. Pure.
package struct QueueShare: Sendable, Equatable {
    /// A stored row takes about this many bytes on disk besides its frame.
    private static let rowOverhead = 64

    /// The bytes that the queue's rows may take on disk beside its dead letters.
    package private(set) var diskBytes = Room.unlimited.bytes
    /// The bytes that the frames of those rows may take.
    package private(set) var bytes = Room.unlimited.bytes
    /// The queue is as large as what is still free.
    package private(set) var isReached = false
    /// The queue is twice as large as what is still free.
    package private(set) var isExceeded = false

    package init() {}

    mutating func update(rows: Room, letters: Room, free: Room, limitsRows: Bool) {
        let size = rows + letters
        diskBytes = limitsRows ? max(0, free.capacity(of: size) - letters.bytes) : Room.unlimited.bytes
        bytes = max(0, diskBytes - Self.rowOverhead * rows.entries)
        isReached = free.scaled(by: isReached ? 31 / 32 : 1).isFilled(by: size)
        isExceeded = free.scaled(by: 2).isFilled(by: size)
    }
}
