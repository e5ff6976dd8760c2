import RowQueue
import Synchronization

/// Numbers a node's rows within each millisecond, for all its shards and actions. Any thread; the lock covers a few instructions.
///
///     0 ..< 650,000            recent messages, with a lane of 10,000 for each node
///     650,000 ..< 800,000      older messages, as in a replay
///     800,000 ..< 1,000,000    results of stateful rules
///
/// No number of a lane is given twice. The other two parts are counted through from a random start, so their numbers repeat
/// only after a full turn, or by chance on another node.
package final class NanosecondCounter: Sendable {
    /// So many nodes can be linked.
    private static let lanes = 65
    private static let laneWidth: UInt32 = 10_000
    private static let older: Range<UInt32> = 650_000..<800_000
    private static let results: Range<UInt32> = 800_000..<1_000_000
    /// The counts of so many milliseconds are remembered.
    private static let history = 16_384
    /// A stored nanosecond has 32 bits.
    private static let maxCarry: Int64 = 4000

    private struct State {
        var lane: Int
        /// By the millisecond's remainder. An entry's millisecond only rises. Empty until the first row.
        var recent: [(millisecond: Int64, next: UInt32)] = []
        var older: (millisecond: Int64, last: UInt32)
    }

    private let state: Mutex<State>
    private let seed: UInt64
    private let startedAt: Int64

    /// - Parameters:
    ///   - seed: differs between runs and nodes, so that brokers that are not in one cluster rarely use the same numbers.
    ///   - startedAt: milliseconds since 1970. The previous run may have numbered earlier ones.
    package init(seed: UInt64, startedAt: Int64) {
        self.seed = seed
        self.startedAt = startedAt
        state = Mutex(State(lane: Int(seed % UInt64(Self.lanes)), older: (.min, Self.number(seed, in: Self.older))))
    }

    /// A node gets the first free lane from the one that its id points at. So a change of members rarely moves another node, and
    /// then to a lane that has become free.
    /// - Parameter seniors: the ids of the members that joined the cluster before this node, the oldest first.
    package func takeLane(node: UInt64, after seniors: [UInt64]) {
        var taken: [Int] = []
        for id in seniors + [node] {
            let first = Int(id % UInt64(Self.lanes))
            taken.append(((first..<first + Self.lanes).map { $0 % Self.lanes }).first { !taken.contains($0) } ?? first)
        }
        state.withLock { $0.lane = taken[seniors.count] }
    }

    /// For a row that no shard has numbered, such as another action's dead letter. A shard's rows have consecutive ids.
    static func nanosecond(of id: DeliveryID) -> UInt32 { number(id.high &+ id.low, in: older) }

    /// - Returns: a million or more if the lane is full, and the row continues in a later millisecond.
    package func next(of event: RowEvent) -> UInt32 {
        // Another node may act on a result again, and has to give it the same time.
        if let number = event.resultNumber { return Self.number(number, in: Self.results) }
        let millisecond = event.messageTime.milliseconds
        let isBeforeStart = millisecond < startedAt && startedAt <= event.timestamp
        return state.withLock { state in
            (isBeforeStart ? nil : nextInLane(millisecond, &state)) ?? nextOlder(millisecond, &state)
        }
    }

    /// Nil if the millisecond's count is forgotten.
    private func nextInLane(_ first: Int64, _ state: inout State) -> UInt32? {
        if state.recent.isEmpty { state.recent = Array(repeating: (.min, 0), count: Self.history) }
        for carry in 0...Self.maxCarry {
            let millisecond = first &+ carry
            let index = Int(truncatingIfNeeded: millisecond) & (Self.history - 1)
            if state.recent[index].millisecond < millisecond {
                let random = withUnsafeBytes(of: millisecond) { stableHash($0, seed: seed) }
                state.recent[index] = (millisecond, Self.number(random, in: 0..<Self.laneWidth / 2))
            }
            guard state.recent[index].millisecond == millisecond else { break }
            guard state.recent[index].next < Self.laneWidth else { continue }
            defer { state.recent[index].next += 1 }
            return UInt32(carry) * 1_000_000 + UInt32(state.lane) * Self.laneWidth + state.recent[index].next
        }
        return nil
    }

    /// It turns early and between two milliseconds if it can, so that the rows of one stay in order.
    private func nextOlder(_ millisecond: Int64, _ state: inout State) -> UInt32 {
        let end = Self.older.upperBound - (millisecond == state.older.millisecond ? 0 : Self.laneWidth)
        state.older = (millisecond, state.older.last + 1 < end ? state.older.last + 1 : Self.older.lowerBound)
        return state.older.last
    }

    private static func number(_ count: UInt64, in part: Range<UInt32>) -> UInt32 {
        part.lowerBound + UInt32(count % UInt64(part.count))
    }
}
