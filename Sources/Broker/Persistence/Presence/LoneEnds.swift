import Buffers
import Mesh
import RowQueue

/// A shard remembers the clients whose connections ended while its node was alone. Another node may have a connection of
/// such a client, whose start a receiver has heard before that end. So the shard names these clients to the other
/// members of its next cluster, which raise their starts again. Only its shard uses it. [ADR-0067]
///
///     `StateBatch.loneEnds` (1) · the hash of each client id (8)
struct LoneEnds {
    /// The shard remembers at least this many clients, and at most twice as many.
    private static let limit = 16384
    /// The session log gets this many milliseconds to commit the last rows that the node has moved to it.
    private static let commitTime: Int64 = 1000

    /// It is set if the node has joined another cluster, or had undelivered events when it got a peer. Otherwise all its ends
    /// have preceded its peers' starts, and nobody is told.
    var mayBeLate = false

    private var recent: Set<UInt64> = []
    private var older: Set<UInt64> = []
    /// The node in each slot has been sent this batch. A link that is replaced may not have delivered it.
    private var posted: [Int: (association: UInt64, number: UInt64)] = [:]
    /// From this monotonic time on, in milliseconds, a start that another node raises follows all rows of the ends.
    private var dueAt: Int64?

    var isEmpty: Bool { recent.isEmpty }

    static func hash(of clientID: String) -> UInt64 { withBytes(clientID) { stableHash($0) } }

    /// Returns the hashes in another node's batch, or nil if it is malformed.
    static func hashes(in batch: Bytes) -> Set<UInt64>? {
        var input = StoredReader(batch)
        _ = input.byte()
        var hashes: Set<UInt64> = []
        while !input.isAtEnd { hashes.insert(input.integer()) }
        return input.isComplete ? hashes : nil
    }

    mutating func add(_ clientID: String) {
        if recent.count == Self.limit { older = exchange(&recent, with: []) }
        recent.insert(Self.hash(of: clientID))
        (posted, dueAt) = ([:], nil)
    }

    /// Call it twice a second. The clients are forgotten when all members have acknowledged them.
    /// - Parameter areRowsShared: is true if the node has peers, and has moved its own rows to the session log.
    mutating func announce(over links: NodeLinks, memberCount: Int, areRowsShared: Bool, now: Int64) {
        guard !isEmpty else { return mayBeLate = false }
        dueAt = areRowsShared ? dueAt ?? now + Self.commitTime : nil
        guard let dueAt, now >= dueAt else { return }
        guard mayBeLate else { return self = LoneEnds() }
        var told = 0
        for peer in links.mesh.peers {
            if let last = posted[peer.slot], last.association == peer.association {
                if links.acknowledgedState.withLock({ $0[peer.slot] ?? 0 }) >= last.number { told += 1 }
                continue
            }
            let batch = StateBatch.loneEnds.signal
            for hash in older.union(recent).sorted() { batch.append(littleEndian: hash) }
            let number = links.mesh.post(batch, to: peer.slot, lane: .state, association: peer.association)
            if number != 0 { posted[peer.slot] = (peer.association, number) }
        }
        if told >= memberCount - 1 { self = LoneEnds() }
    }
}
