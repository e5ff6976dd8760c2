/// The rows of a queue that one core sends. Each order key belongs to one of 64 slots, and each of a queue's n partitions has
/// every n-th slot. [ADR-0054]
package struct SlotSet: Sendable, Equatable {
    static let slotCount = 64
    package static let all = SlotSet(partitions: [0], of: 1)

    private var bits: UInt64 = 0

    package init(partitions: some Sequence<Int>, of count: Int) {
        for partition in partitions {
            for slot in stride(from: partition, to: Self.slotCount, by: count) { bits |= 1 << slot }
        }
    }

    package var isAll: Bool { bits == .max }
    package var fraction: Double { Double(bits.nonzeroBitCount) / Double(Self.slotCount) }

    /// Its part of a limit that all senders share; at least 1.
    package func share(of total: Int) -> Int {
        isAll || total == .max ? total : max(1, total * bits.nonzeroBitCount / Self.slotCount)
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
        return (use ^ (frame.isUnrendered ? ~seed : seed)) & ~Self.slotMask | slot & Self.slotMask
    }
}
