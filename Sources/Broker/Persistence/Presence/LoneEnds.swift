import Buffers
import DequeModule
import Mesh
import RowQueue

/// A shard remembers the clients whose connections ended while its node was alone. Another node may have a connection of
/// such a client, whose start a receiver has heard before that end. So the shard names these clients to each node that it
/// gets to know, and that node raises their starts again. Only its shard uses it. [ADR-0067]
///
///     `StateBatch.loneEnds` (1) · the hash of each client id (8)
struct LoneEnds {
    /// Beyond this many ends, the oldest are forgotten.
    private static let limit = 16384
    /// The session log gets this many milliseconds to commit the last rows that the node has moved to it.
    private static let commitTime: Int64 = 1000

    private var hashes: Deque<UInt64> = []
    /// The nodes in these slots have been told.
    private var told: UInt64 = 0
    /// From this monotonic time on, in milliseconds, a start that another node raises follows all rows of the ends.
    private var dueAt: Int64?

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
        if hashes.count == Self.limit { hashes.removeFirst() }
        hashes.append(Self.hash(of: clientID))
        (told, dueAt) = (0, nil)
    }

    /// Call it twice a second.
    /// - Parameter areRowsShared: the node has peers, and has moved its own rows to the session log.
    mutating func announce(over mesh: any MeshLinks, memberCount: Int, areRowsShared: Bool, now: Int64) {
        guard !hashes.isEmpty else { return }
        dueAt = areRowsShared ? dueAt ?? now + Self.commitTime : nil
        guard let dueAt, now >= dueAt else { return }
        for peer in mesh.peers where told & 1 << UInt64(peer.slot) == 0 {
            let batch = StateBatch.loneEnds.signal
            for hash in hashes { batch.append(littleEndian: hash) }
            if mesh.post(batch, to: peer.slot, lane: .state) != 0 { told |= 1 << UInt64(peer.slot) }
        }
        if told.nonzeroBitCount >= memberCount - 1 { self = LoneEnds() }
    }
}
