/// What a stream connection carries. The numbers are part of the protocol.
package enum MeshStreamGroup: UInt64, Sendable {
    /// Raft messages of the cluster's state, from the dialer.
    case meta = 0
    /// Raft messages of the session log, from the dialer.
    case sessionLog = 1
    /// A copy of the session store, to the dialer.
    case store = 2
}

/// Gets one encoded Raft message, and the id and name that its sender has proven. Called on the mesh's thread; must not block.
package typealias RaftReceiver = @Sendable (_ message: [UInt8], _ id: UInt64, _ name: String) -> Void
