/// Tracks which additions to this node's routes every linked node has applied. [ADR-0012]
///
/// A node applies a batch of routes before it acknowledges it, so the lane's acknowledgements are the confirmations. Pure;
/// times are monotonic milliseconds, and nodes are named by their slots.
package struct RouteConfirmations {
    /// A node that has not acknowledged a batch for this long is late, and is no longer waited for.
    private let timeout: Int64
    /// A late node is waited for again once its delay is below this.
    private static let recoveredDelay: Int64 = 1000

    private struct Batch {
        var number: UInt64
        /// The last addition that earlier batches have.
        let precedingAddition: UInt64
        let postedAt: Int64
    }

    private struct Peer {
        /// Oldest first. The link's backlog limit bounds them.
        var unacknowledged: [Batch]
        var isLate = false
    }

    private var peers: [Int: Peer] = [:]
    /// The last addition that has been posted to all nodes.
    package private(set) var posted: UInt64 = 0
    /// The last addition that all nodes have, except the late ones. It falls to 0 during a dump.
    package private(set) var confirmed: UInt64 = 0

    package init(_ timeouts: ClusterTimeouts = .standard) { timeout = timeouts.answer }

    /// The node lacks all routes until it acknowledges the end of the dump.
    package mutating func beginDump(to slot: Int, now: Int64) {
        let dump = Batch(number: .max, precedingAddition: 0, postedAt: now)
        peers[slot] = Peer(unacknowledged: [dump], isLate: peers[slot]?.isLate ?? false)
        update()
    }

    package mutating func endDump(to slot: Int, batch: UInt64) {
        assert(peers[slot]?.unacknowledged.first?.number == .max, "A dump ends once, after it has begun.")
        peers[slot]?.unacknowledged[0].number = batch
    }

    /// - Parameter batches: the number of the last delta for each node. Empty if the additions were undone meanwhile.
    package mutating func post(through addition: UInt64, batches: [(slot: Int, number: UInt64)], now: Int64) {
        guard addition > posted else { return }
        for (slot, number) in batches {
            peers[slot]?.unacknowledged.append(Batch(number: number, precedingAddition: posted, postedAt: now))
        }
        posted = addition
        update()
    }

    package mutating func acknowledge(upTo number: UInt64, by slot: Int) {
        guard case let count? = peers[slot]?.unacknowledged.prefix(while: { $0.number <= number }).count, count > 0
        else { return }
        peers[slot]?.unacknowledged.removeFirst(count)
        if peers[slot]?.unacknowledged.isEmpty == true { peers[slot]?.isLate = false }
        update()
    }

    package mutating func remove(_ slot: Int) {
        peers[slot] = nil
        update()
    }

    /// - Returns: the nodes that have become late.
    package mutating func checkTimeouts(now: Int64) -> [Int] {
        var late: [Int] = []
        for (slot, peer) in peers {
            let delay = now - (peer.unacknowledged.first?.postedAt ?? now)
            let isLate = delay >= (peer.isLate ? Self.recoveredDelay : timeout)
            if isLate, !peer.isLate { late.append(slot) }
            peers[slot]?.isLate = isLate
        }
        update()
        return late.sorted()
    }

    private mutating func update() {
        confirmed = peers.values.reduce(posted) { lowest, peer in
            peer.isLate ? lowest : min(lowest, peer.unacknowledged.first?.precedingAddition ?? lowest)
        }
    }
}
