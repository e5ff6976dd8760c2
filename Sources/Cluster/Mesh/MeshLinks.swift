package import Buffers

/// A node's name, `name@host`, as in the configuration.
package struct NodeName: Hashable, Sendable, Comparable, CustomStringConvertible {
    package let text: String

    package init(_ text: String) { self.text = text }

    package var description: String { text }
    package static func < (left: NodeName, right: NodeName) -> Bool { left.text < right.text }
}

/// The streams of bytes that a pair of nodes has. Each keeps its order; between two of them there is none.
package enum MeshLane: UInt8, Sendable, CaseIterable {
    /// Deltas of routes, shared groups, retained messages: what belongs to a node as its only writer.
    case state = 1
    /// Messages on their way to sessions of the other node.
    case messages = 2
    /// Claims of exclusive filters.
    case exclusives = 3
    /// The session log: batches to its leader, and events from it.
    case replication = 4
}

package enum NodeRole: UInt8, Sendable { case core = 1, replicant = 2 }

/// Who is at the other end of a link.
package struct MeshPeer: Sendable, Equatable {
    package var name: NodeName
    package var role: NodeRole
    /// Made new at each start of the process: what is remembered of another incarnation is void.
    package var incarnation: UInt64
    package var nodeID: UInt64
    package var version: String
    package var featureLevel: UInt32
    /// A small number that stands for this name as long as this process runs: bits of a route name nodes by it.
    package var slot: Int
    /// Stands for the time from one `up` to its `down`: another number each time. 0 for who is no member.
    package var association: UInt64 = 0
    /// As of the handshake, like the next.
    package var clusterID: UInt64 = 0
    package var epoch: UInt64 = 0
}

package enum MeshError: Error, Sendable, Equatable {
    /// There is no link to that node; nothing has been sent.
    case notConnected
    /// It may have been carried out.
    case timedOut
    /// The link broke, or the other end restarted, while the answer was awaited: it may have been carried out.
    case linkLost
    /// The other end said no, for this reason.
    case refused(String)
}

/// How a node went down.
package enum MeshLoss: Sendable {
    /// One of the two nodes was stopped, or has left the cluster.
    case orderly
    /// One of them does not accept the other as a member.
    case refused
    /// It has restarted, or its address refuses connections.
    case gone
    /// It may still be running.
    case silent
}

/// What a lane's owner is told. All calls come on the mesh's thread, one after another: `up`, then what was received, then
/// `down`. Must be short, and must not block.
package protocol MeshLaneOwner: AnyObject, Sendable {
    /// A node (an incarnation of it) can be reached. What is posted from now on arrives, once and in order, until `down`.
    func up(_ peer: MeshPeer)
    /// The records of one ``MeshLinks/post(_:to:lane:)``, whole. The bytes are valid during the call.
    func received(_ bytes: Bytes, from peer: MeshPeer)
    /// All of this lane up to that number has reached the other process; see ``MeshLinks/post(_:to:lane:)``.
    func acknowledged(upTo number: UInt64, by peer: MeshPeer)
    /// It has been silent for the failure detection's time, has restarted, or has been removed. What was not acknowledged may
    /// or may not have arrived.
    func down(_ peer: MeshPeer)
    /// The same with details. By default it calls ``down(_:)``.
    /// - Parameter unacknowledged: the lane's batches, oldest first. They belong to the owner again.
    func down(_ peer: MeshPeer, loss: MeshLoss, unacknowledged: [OutputBuffer])
    /// The slots of the other members, whether they are up or not, as a bit mask. By default it does nothing.
    func setMembers(_ slots: UInt64)
}

extension MeshLaneOwner {
    package func down(_ peer: MeshPeer, loss: MeshLoss, unacknowledged: [OutputBuffer]) { down(peer) }
    package func setMembers(_ slots: UInt64) {}
}

/// The links between this node and all others: authenticated, encrypted, bounded. Thread-safe.
package protocol MeshLinks: AnyObject, Sendable {
    var peers: [MeshPeer] { get }

    /// Hands over a batch of records for a lane; the buffer is the mesh's from here on. Sent in the order of the calls for
    /// one lane and node. A link that breaks and comes back within the failure detection's time loses and doubles nothing.
    ///
    /// - Parameter association: the ``MeshPeer/association`` that it is written for, by a thread that may not have heard yet of a
    ///   `down` and the next `up`; nil for whichever there is.
    /// - Returns: the batch's number on this lane, from 1; 0 when the node is not up, or is so anew. The caller keeps the buffer then.
    func post(_ batch: OutputBuffer, to slot: Int, lane: MeshLane, association: UInt64?) -> UInt64

    /// Acknowledges what has come from that node without the usual delay, because it waits for that.
    func acknowledgeNow(_ slot: Int)

    /// A buffer for a batch, from those that have been acknowledged.
    func takeBuffer() -> OutputBuffer

    /// Bytes that wait for that node, not acknowledged. Above ``highWaterMark`` senders stop reading from their clients.
    func backlog(of slot: Int) -> Int

    /// Asks a node; the answer comes on the mesh's thread, exactly once.
    func call(
        _ node: NodeName, method: MeshMethod, body: [UInt8], timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void)

    /// Answers calls. The handler runs on the mesh's thread and calls its reply exactly once, from any thread.
    func handle(
        _ method: MeshMethod,
        _ handler:
            @escaping @Sendable (
                _ peer: MeshPeer, _ body: [UInt8], _ reply: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void
            ) -> Void)

    /// One owner for each lane. It is told of the nodes that are up already, and of what has come from them: a node that starts is
    /// up to the others before its lanes are owned. Of more than the window's bytes the rest waits there.
    func own(_ lane: MeshLane, _ owner: any MeshLaneOwner)
}

extension MeshLinks {
    /// Bytes towards one node at which publishers are no longer read from.
    package static var highWaterMark: Int { 16 * 1024 * 1024 }

    package func post(_ batch: OutputBuffer, to slot: Int, lane: MeshLane) -> UInt64 {
        post(batch, to: slot, lane: lane, association: nil)
    }

    /// Posts a copy to each of the nodes.
    /// - Parameters:
    ///   - slots: one bit for each.
    ///   - didPost: gets each node's slot and batch number.
    package func post(
        _ batch: OutputBuffer, toAll slots: UInt64, lane: MeshLane, didPost: (Int, UInt64) -> Void = { _, _ in }
    ) {
        var left = slots
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            var copy = batch
            if left != 0 {
                copy = OutputBuffer(capacity: batch.count)
                copy.append(batch.bytes)
            }
            didPost(slot, post(copy, to: slot, lane: lane))
        }
    }

    package func takeBuffer() -> OutputBuffer { OutputBuffer(capacity: 1024) }
}

/// What nodes ask each other. Numbers are part of the protocol between versions: never reused.
package enum MeshMethod: UInt8, Sendable {
    case ping = 0
    /// Membership: what a node that wants to join asks one that is in.
    case join = 1
    case leave = 2
    /// A command of the replicated log, forwarded to the leader.
    case propose = 3
    /// The stream of committed entries that replicants follow.
    case follow = 4
    case status = 5
    case routeHash = 9
    case drain = 10
    /// To end a client's connection and session.
    case kick = 11
    /// Who has which exclusive filter.
    case exclusiveList = 12
    /// To let others have an exclusive filter.
    case exclusiveDelete = 13
    /// To hold changes of the rules back for a moment: see ``RulePrecedence``.
    case rulePrecedence = 14
    /// An administrative operation: see ``ControlChannel``.
    case control = 15
    /// Whether the node has a session of that client.
    case findClient = 16
    /// To search sessions' queues for a message.
    case findQueued = 17
    /// Copies of archive files, and the lists of them.
    case archive = 18
    /// The ends of the archives that are streams, and their rows.
    case stream = 19
    /// What the node has measured about itself: see ``FactExchange``.
    case facts = 24
}
