import Buffers
import Mesh

/// What a node tells another, to which it leaves the choice of a shared group's member. One byte on the link.
struct GroupHop {
    private static let storedBit: UInt8 = 0x80

    /// How many nodes have passed the message on.
    let passes: UInt8
    /// The message is a persistent member's.
    let isForStored: Bool

    var encoded: UInt8 { isForStored ? passes | Self.storedBit : passes }
}

extension GroupHop {
    init(encoded: UInt8) { self.init(passes: encoded & ~Self.storedBit, isForStored: encoded & Self.storedBit != 0) }
}

/// Live messages between one shard and the other nodes of a cluster. The message path calls it only for routes that name
/// other nodes. Confined to its shard.
protocol NodeForwarding: AnyObject {
    /// Sends one copy to each of the nodes, by slot.
    func forward(_ message: MessageView, to nodes: UInt64)
    /// Lets another node choose a member of a shared group.
    func forward(_ message: MessageView, group: SharedGroup, to slot: Int, hop: GroupHop)
    /// Holds a QoS 1 or 2 message for the route's unreachable nodes, or records that they miss it. [ADR-0068]
    /// - Returns: whether a subscriber there may still get it.
    func hold(_ message: MessageView, _ publication: inout Publication, route: Route) -> Bool
    func forward(retained message: MessageView, _ stamp: RetainedStamp)
    func forward(deletionOf topic: Bytes, _ stamp: RetainedStamp)
    /// Clears the ``Congestion`` of links that have caught up.
    func updateCongestion()
}
