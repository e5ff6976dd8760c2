import DequeModule
import Synchronization

/// The messages that a persistent session was given lately, while its client may have another session on a node that can't be reached:
/// when the two become one, what waits in the other one is not given again.
///
/// Belongs to its session, so to its shard. Bounded: beyond that the oldest are forgotten, and may come twice.
final class DeliveryMemory {
    /// Of all sessions of a node.
    final class Total: Sendable {
        fileprivate let count = Atomic<Int>(0)
    }

    private static let mostOfOne = 32_768
    /// 64 MiB.
    private static let mostOfAll = 8 << 20

    private let total: Total
    private var recent: Deque<UInt64> = []
    /// Those that another node has given. The session may find them on this one again: kept for it, or for others.
    private var brought: Set<UInt64> = []
    /// What has come for the session, by its position in the queue, and may be among what another one is still to bring.
    private var doubts: [(position: UInt64, hash: UInt64)] = []
    /// Monotonic milliseconds from which on nothing is in doubt any more, 1 once another session has told; 0 while nothing has been in doubt.
    var doubtsEnd: Int64 = 0

    init(_ total: Total) { self.total = total }

    deinit { total.count.wrappingSubtract(recent.count + brought.count, ordering: .relaxed) }

    func insert(_ id: SharedMessageID) { insert(id.hash) }

    /// What the session, or another one of its client, was given on another node.
    func bring(_ hashes: [UInt64]) {
        for hash in hashes {
            insert(hash)
            expect(hash)
        }
    }

    /// What another session of the client has brought: it may be on its way here, too.
    func expect(_ hash: UInt64) {
        guard brought.count < Self.mostOfOne, total.count.load(ordering: .relaxed) < Self.mostOfAll else { return }
        if brought.insert(hash).inserted { total.count.wrappingAdd(1, ordering: .relaxed) }
    }

    func wasBrought(_ id: SharedMessageID) -> Bool { !brought.isEmpty && brought.contains(id.hash) }

    private func insert(_ hash: UInt64) {
        let isFull = recent.count >= Self.mostOfOne || total.count.load(ordering: .relaxed) >= Self.mostOfAll
        if isFull, recent.popFirst() == nil { return }
        if !isFull { total.count.wrappingAdd(1, ordering: .relaxed) }
        recent.append(hash)
    }

    var hasDoubts: Bool { !doubts.isEmpty }

    /// - Returns: false when there are too many.
    func doubt(_ id: SharedMessageID, at position: UInt64) -> Bool {
        guard doubts.count < Self.mostOfOne else { return false }
        doubts.append((position, id.hash))
        return true
    }

    /// - Returns: the positions of those that another session has been given.
    func settleDoubts() -> [UInt64] {
        let known = doubts.filter { brought.contains($0.hash) }
        for doubt in doubts where !brought.contains(doubt.hash) { insert(doubt.hash) }
        doubts = []
        return known.map(\.position)
    }

    var all: Set<UInt64> { Set(recent) }
    var inOrder: Deque<UInt64> { recent }
}

extension SharedMessageID {
    /// Well mixed.
    var hash: UInt64 {
        // Identifiers are numbered: what tells the group must not lead to a neighbour's.
        var hash = (id.low ^ id.high &* 0x9E37_79B9_7F4A_7C15) &+ group &* 0x94D0_49BB_1331_11EB
        hash = (hash ^ hash >> 30) &* 0xBF58_476D_1CE4_E5B9
        return hash ^ hash >> 31
    }
}
