/// One queue's part of the budget at one moment, as one node sees it.
package struct QueueUsage: Sendable, Equatable {
    package enum Kind: String, Sendable { case action, rule, session }

    package let kind: Kind
    package let id: String
    /// With its dead letters, like ``bytes``.
    package let rows: Int
    package let bytes: Int
    /// The bytes at which it is full: the lesser of its share and the limit that the user has set.
    package let capacity: Int
    /// Whether QoS 1 and 2 messages are refused for its sake.
    package let isFull: Bool

    package init(kind: Kind, id: String, rows: Int, bytes: Int, capacity: Int, isFull: Bool) {
        (self.kind, self.id, self.rows, self.bytes) = (kind, id, rows, bytes)
        (self.capacity, self.isFull) = (capacity, isFull)
    }
}

/// Where an action's queue stands against its share of the budget. Pure.
package struct QueueShare: Sendable, Equatable {
    /// About what a stored row takes on disk besides its frame.
    private static let rowOverhead = 64

    /// What the frames of its rows may take, after its dead letters.
    package private(set) var bytes = Room.unlimited.bytes
    /// It is as large as what is still free.
    package private(set) var isReached = false
    /// It is twice as large.
    package private(set) var isExceeded = false

    package init() {}

    mutating func update(rows: Room, letters: Room, free: Room) {
        let size = rows + letters
        bytes = max(0, free.capacity(of: size) - letters.bytes - Self.rowOverhead * rows.entries)
        isReached = free.scaled(by: isReached ? 31 / 32 : 1).isFilled(by: size)
        isExceeded = free.scaled(by: 2).isFilled(by: size)
    }
}
