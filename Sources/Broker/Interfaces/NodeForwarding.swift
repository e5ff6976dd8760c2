import Buffers
import Cluster

/// Live messages between one shard and the other nodes of a cluster. The message path calls it only for routes that name
/// other nodes. Confined to its shard.
protocol NodeForwarding: AnyObject {
    /// Sends one copy to each of the route's nodes.
    func forward(_ message: MessageView, _ publication: inout Publication, route: Route)
    /// Lets another node choose a member of a shared group.
    /// - Parameters:
    ///   - passes: how many nodes have passed the message on.
    ///   - isRelayed: the publisher is not on this shard.
    func forward(
        _ message: MessageView, _ publication: inout Publication, group: GroupSnapshot, to slot: Int, passes: UInt8,
        isRelayed: Bool)
    /// Queues a shared group's message on disk for a node that is down.
    func queue(_ message: MessageView, group: SharedGroup, for slot: Int) -> StorageEffect
    func forward(retained message: MessageView, _ stamp: RetainedStamp)
    func forward(deletionOf topic: Bytes, _ stamp: RetainedStamp)
    /// Whether this node's sessions already have a resent QoS 2 message, from a node that has died.
    func isDeliveredHere(_ message: MessageView, _ publication: inout Publication) -> Bool

    /// Handles a batch from another node.
    func receiveBatch(_ bytes: Bytes, lane: MeshLane, from slot: Int)
    /// The shard has emptied its mailbox, so nodes that were paused may resume.
    func mailboxDrained()
    /// Posts this tick's batches.
    func postBatches()
    var hasUnpostedBatches: Bool { get }
    /// Clears the ``Congestion`` of links that have caught up.
    func updateCongestion()
}
