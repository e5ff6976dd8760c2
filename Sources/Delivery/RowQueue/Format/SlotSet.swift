/// The rows of a queue that one core sends. Each order key belongs to one of 64 slots, and each of a queue's n partitions has
/// every n-th slot. [ADR-0054]
package struct SlotSet: Sendable, Equatable {
    static let slotCount = 64

    private let partitions: [Int]
    private let count: Int
    private var bits: UInt64 = 0

    package init(partitions: [Int], of count: Int) {
        assert(partitions.allSatisfy { (0..<count).contains($0) }, "A sender has only partitions that exist.")
        self.partitions = partitions
        self.count = count
        for partition in partitions {
            for slot in stride(from: partition, to: Self.slotCount, by: count) { bits |= 1 << slot }
        }
    }

    package var isAll: Bool { bits == .max }
    package var fraction: Double { Double(partitions.count) / Double(count) }

    /// Its part of a limit that all senders share; at least 1.
    package func share(of total: Int) -> Int {
        guard !isAll, total != .max else { return total }
        return max(1, partitions.reduce(0) { $0 + total * ($1 + 1) / count - total * $1 / count })
    }

    /// - Parameter note: from ``SlotRule/note(of:use:)``.
    func contains(note: UInt32) -> Bool { bits >> (note & SlotRule.slotMask) & 1 != 0 }
}

/// Puts a row's slot into its note in the store's index, so that a sender finds its rows without reading the others. The rest
/// of the note stands for the row's use and for the rule, so a row that was stored under another `order` is recognised.
package struct SlotRule: Sendable {
    static let slotMask = UInt32(SlotSet.slotCount - 1)

    private let seed: UInt32
    private let isOrdered: Bool

    /// - Parameter order: a text that is equal for actions that give a row the same order key; nil if rows have no order.
    package init(order: String?) {
        seed = UInt32(truncatingIfNeeded: stableHash(text: order ?? "", seed: 1))
        isOrdered = order != nil
    }

    /// - Parameter use: see ``UseKey/note``.
    func note(of frame: RowFrame, use: UInt32) -> UInt32 {
        let header = frame.header
        guard !header.flags.contains(.hasForeignKey) else { return use }
        // Runs of rows without an order share a slot, since they are read and removed faster.
        let slot = UInt32(truncatingIfNeeded: isOrdered ? header.orderKey : header.id.low >> 4 &+ header.id.high)
        return (use ^ seed) & ~Self.slotMask | slot & Self.slotMask
    }
}
