import DequeModule

/// Tracks which of one shard's numbered batches the other nodes have, so that publishers are acknowledged after that.
/// A *round* is the batches of one tick. Pure; times are monotonic milliseconds, and nodes are named by their slots. [ADR-0068]
struct BatchConfirmations {
    /// A node that has not acknowledged a batch for this long is late, and is not waited for until it catches up.
    private static let timeout: Int64 = 300

    /// Oldest first.
    private var awaited: Deque<(round: UInt64, slot: Int, number: UInt64, postedAt: Int64)> = []
    /// By slot, the last batch that is not waited for.
    private var lastSkipped = [UInt64](repeating: 0, count: 64)
    /// The same at the previous timer tick.
    private var probes = [UInt64](repeating: 0, count: 64)
    private var late: UInt64 = 0
    /// The nodes that lack a batch that is not waited for.
    private(set) var lagging: UInt64 = 0
    /// The one that is being written.
    private(set) var round: UInt64 = 1

    var confirmedRound: UInt64 { (awaited.first?.round ?? round) - 1 }
    var isPending: Bool { !awaited.isEmpty || lagging != 0 }

    /// - Parameter number: of the batch on its lane.
    mutating func add(_ number: UInt64, to slot: Int, now: Int64) {
        assert(late & ~lagging == 0, "A node is late only while it lacks a batch.")
        if late & 1 << UInt64(slot) == 0 { awaited.append((round, slot, number, now)) } else { skip(number, to: slot) }
    }

    /// Adds a batch that nobody waits for.
    mutating func skip(_ number: UInt64, to slot: Int) {
        lastSkipped[slot] = number
        lagging |= 1 << UInt64(slot)
    }

    mutating func endRound() { round += 1 }

    /// - Parameter acknowledged: returns the last batch that a node has.
    mutating func update(now: Int64, acknowledged: (Int) -> UInt64) {
        while let first = awaited.first {
            if first.number <= acknowledged(first.slot) {
                awaited.removeFirst()
                continue
            }
            guard now - first.postedAt >= Self.timeout else { break }
            let last = awaited.last { $0.slot == first.slot } ?? first
            remove(first.slot)
            skip(last.number, to: first.slot)
            probes[first.slot] = last.number
            late |= 1 << UInt64(first.slot)
        }
        for slot in Slots(lagging) where lastSkipped[slot] <= acknowledged(slot) { lagging &= ~(1 << UInt64(slot)) }
        late &= lagging
    }

    /// Waits again for the late nodes that are at most one timer tick behind. Under load they never have all batches.
    mutating func timerTick(acknowledged: (Int) -> UInt64) {
        for slot in Slots(late) {
            if probes[slot] <= acknowledged(slot) { late &= ~(1 << UInt64(slot)) }
            probes[slot] = lastSkipped[slot]
        }
    }

    /// The node's link is down.
    mutating func remove(_ slot: Int) {
        awaited.removeAll { $0.slot == slot }
        lagging &= ~(1 << UInt64(slot))
        late &= lagging
    }
}
