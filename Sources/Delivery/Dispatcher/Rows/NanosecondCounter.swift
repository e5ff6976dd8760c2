import RowQueue
import Synchronization

/// Numbers a node's rows within each millisecond, for all its shards and actions. Any thread may use it, without a lock.
///
///     0 ..< 650,000            recent messages, with a lane of 10,000 for each node
///     650,000 ..< 800,000      older messages, as in a replay
///     800,000 ..< 1,000,000    results of stateful rules
///
/// No number of a lane is given twice. The other two parts are counted through from a random start, so their numbers repeat
/// only after a full turn, or by chance on another node.
///
/// `@unchecked Sendable`: it owns the memory of its atomic counts.
package final class NanosecondCounter: @unchecked Sendable {
    /// So many nodes can be linked.
    private static let lanes = 65
    private static let laneWidth: UInt32 = 10_000
    private static let older: Range<UInt32> = 650_000..<800_000
    private static let results: Range<UInt32> = 800_000..<1_000_000
    /// The counts of so many milliseconds are remembered.
    private static let history = 16_384
    /// A stored nanosecond has 32 bits.
    private static let maxCarry: Int64 = 4000

    /// A count has a millisecond above so many bits, and a nanosecond in them.
    private static let nanosecondBits: Int64 = 20

    private let lane: Atomic<Int>
    /// Each has the last number of a recent millisecond, at the millisecond's remainder. Its millisecond only rises.
    private let recent = UnsafeMutablePointer<Atomic<Int64>>.allocate(capacity: NanosecondCounter.history)
    /// It has the last number that an older message got.
    private let older: Atomic<Int64>
    private let seed: UInt64
    private let startedAt: Int64

    /// - Parameters:
    ///   - seed: differs between runs and nodes, so that brokers that are not in one cluster rarely use the same numbers.
    ///   - startedAt: milliseconds since 1970. The previous run may have numbered earlier ones.
    package init(seed: UInt64, startedAt: Int64) {
        self.seed = seed
        self.startedAt = startedAt
        lane = Atomic(Int(seed % UInt64(Self.lanes)))
        older = Atomic(Int64(Self.number(seed, in: Self.older)))
        for index in 0..<Self.history { (recent + index).initialize(to: Atomic(.min)) }
    }

    deinit { recent.deallocate() }

    /// A node gets the first free lane from the one that its id points at. So a change of members rarely moves another node, and
    /// then to a lane that has become free.
    /// - Parameter seniors: the ids of the members that joined the cluster before this node, the oldest first.
    package func takeLane(node: UInt64, after seniors: [UInt64]) {
        var taken: [Int] = []
        for id in seniors + [node] {
            let first = Int(id % UInt64(Self.lanes))
            taken.append(((first..<first + Self.lanes).map { $0 % Self.lanes }).first { !taken.contains($0) } ?? first)
        }
        lane.store(taken[seniors.count], ordering: .relaxed)
    }

    /// For a row that no shard has numbered, such as another action's dead letter. A shard's rows have consecutive ids.
    static func nanosecond(of id: DeliveryID) -> UInt32 { number(id.high &+ id.low, in: older) }

    /// - Returns: a million or more if the lane is full, and the row continues in a later millisecond.
    package func next(of event: RowEvent) -> UInt32 {
        // Another node may act on a result again, and has to give it the same time.
        if let number = event.resultNumber { return Self.number(number, in: Self.results) }
        let millisecond = event.messageTime.milliseconds
        let isBeforeStart = millisecond < startedAt && startedAt <= event.timestamp
        return (isBeforeStart ? nil : nextInLane(millisecond)) ?? nextOlder(millisecond)
    }

    /// - Returns: nil if the millisecond's count is forgotten.
    private func nextInLane(_ first: Int64) -> UInt32? {
        for carry in 0...Self.maxCarry {
            let millisecond = first &+ carry
            var isForgotten = false
            let count = Self.advance(recent[Int(truncatingIfNeeded: millisecond) & (Self.history - 1)], to: millisecond)
            { known, last in
                isForgotten = known > millisecond
                guard known < millisecond else { return isForgotten || last + 1 == Self.laneWidth ? nil : last + 1 }
                return Self.number(
                    withUnsafeBytes(of: millisecond) { stableHash($0, seed: seed) }, in: 0..<Self.laneWidth / 2)
            }
            if isForgotten { break }
            if let count {
                return UInt32(carry) * 1_000_000 + UInt32(lane.load(ordering: .relaxed)) * Self.laneWidth + count
            }
        }
        return nil
    }

    /// The count turns early and between two milliseconds if it can, so that the rows of one stay in order.
    private func nextOlder(_ millisecond: Int64) -> UInt32 {
        Self.advance(older, to: millisecond) { known, last in
            let end = Self.older.upperBound - (millisecond == known ? 0 : Self.laneWidth)
            return last + 1 < end ? last + 1 : Self.older.lowerBound
        } ?? Self.older.lowerBound
    }

    /// Replaces a count's number by the next, unless that is nil.
    private static func advance(
        _ count: borrowing Atomic<Int64>, to millisecond: Int64,
        _ next: (_ millisecond: Int64, _ last: UInt32) -> UInt32?
    ) -> UInt32? {
        var known = count.load(ordering: .relaxed)
        while let number = next(known >> nanosecondBits, UInt32(known & (1 << nanosecondBits - 1))) {
            let desired = millisecond << nanosecondBits | Int64(number)
            let (isExchanged, found) = count.compareExchange(expected: known, desired: desired, ordering: .relaxed)
            if isExchanged { return number }
            known = found
        }
        return nil
    }

    private static func number(_ count: UInt64, in part: Range<UInt32>) -> UInt32 {
        part.lowerBound + UInt32(count % UInt64(part.count))
    }
}
