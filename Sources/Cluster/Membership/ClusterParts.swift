package import Buffers
package import Consensus
package import Mesh

/// Who a node is, as its data directory says.
package struct ClusterIdentity: Sendable, Equatable {
    /// Random, made with the directory.
    package var id: UInt64
    /// 0 for a node that has founded or joined nothing yet.
    package var clusterID: UInt64
    package var epoch: UInt64
    /// Addresses of the cluster that it is about to join; empty when it is in, or on its own.
    package var joining: [String]

    package init(id: UInt64, clusterID: UInt64 = 0, epoch: UInt64 = 0, joining: [String] = []) {
        self.id = id
        self.clusterID = clusterID
        self.epoch = epoch
        self.joining = joining
    }
}

/// Why a node's files are of no use.
package struct ClusterStorageError: Error, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// A node's part of the cluster on its disk, and the engine that works on it. Blocks on files.
package protocol ClusterStorage: AnyObject, Sendable {
    /// The directory's identity, made when there is none; and whether it was made now.
    func identity() throws(ClusterStorageError) -> (identity: ClusterIdentity, isNew: Bool)
    func keep(_ identity: ClusterIdentity) throws(ClusterStorageError)

    var markers: Set<ClusterMarker> { get }
    func remove(_ marker: ClusterMarker) throws(ClusterStorageError)

    /// Starts the engine on the directory's log.
    /// - Parameter bootstraps: whether a log that is new begins with this node alone.
    func open(
        _ identity: ClusterIdentity, name: String, bootstraps: Bool, machine: any StateMachine,
        transport: any RaftTransport
    ) throws(ClusterStorageError) -> any Consensus

    /// Gives a node another name that is alone in its log. Before the engine is started.
    func setName(_ identity: ClusterIdentity, _ name: String) throws(ClusterStorageError)

    /// Puts identity and log in a folder of their own and begins anew. The engine must have been stopped.
    /// - Returns: that folder.
    func setAside() throws(ClusterStorageError) -> String
    /// The opposite, when what comes after has failed: what is there now goes.
    func bringBack(_ folder: String) throws(ClusterStorageError)

    /// Why the others went on without this node, as long as it has not joined anew: over restarts too, or several such nodes could be a
    /// cluster once more.
    func readExclusion() -> MeshRefusal?
    func writeExclusion(_ refusal: MeshRefusal) throws(ClusterStorageError)

    /// The end of the session log when this core was recovered into that epoch; nil if it was not.
    func readRecovery(epoch: UInt64) -> SessionLogEnd?

    /// The members that the node last knew.
    func readMembers() -> [UInt8]?
    func writeMembers(_ bytes: [UInt8]) throws(ClusterStorageError)

    /// The state that a replicant last had, or a core that is just leaving; empty for none.
    func readCopy() -> [UInt8]?
    func writeCopy(_ bytes: [UInt8]) throws(ClusterStorageError)
}

/// The links, and what the cluster's membership tells them.
package protocol ClusterMesh: MeshLinks {
    /// Reaches the node at `host:port`, whoever it is; both prove that they know the cookie.
    func connect(
        to address: String, timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Result<MeshPeer, MeshError>) -> Void)

    /// What this node says of itself from now on.
    func introduce(_ identity: ClusterIdentity, role: NodeRole)

    /// The other members after so many commands: a link to each is kept up. Ids of those that were removed are refused.
    func setMembers(_ members: [ClusterMember], removed: Set<UInt64>, asOf sequence: UInt64)

    /// For one start of a Raft member. Its streams close when it is released.
    func makeRaftTransport(group: MeshStreamGroup) -> any RaftTransport

    /// Accepts the group's streams, and replaces the previous receiver.
    func receiveRaftMessages(group: MeshStreamGroup, _ body: @escaping RaftReceiver)

    /// Fault injection: keeps these nodes away, and no others.
    func setBlocked(_ names: [NodeName: MeshBlock])
}

/// What a node is started with.
package struct ClusterOptions: Sendable {
    package var name: String
    package var role: NodeRole
    package var clusterName: String
    /// Where others reach this node's links: `host:port`.
    package var address: String
    package var version: String
    package var featureLevel = ClusterFeatures.level
    package var timeouts = ClusterTimeouts.standard
    package var joinTimeoutMilliseconds = 60_000
    /// After which a replicant that can't be reached is removed; nil for never.
    package var autocleanMilliseconds: Int64?
    /// Between the reconciler's passes while nothing changes.
    package var reconcileMilliseconds = 500
    package var runtime: any Runtime = SystemRuntime()

    package init(name: String, role: NodeRole, clusterName: String, address: String, version: String) {
        self.name = name
        self.role = role
        self.clusterName = clusterName
        self.address = address
        self.version = version
    }
}

/// What a node that started with an empty directory remembers across restarts. It may be a member that has lost its disk.
package enum ClusterMarker: String, CaseIterable, Sendable {
    /// It has neither joined a cluster nor been allowed to found one.
    case pending
    /// It has never had another member.
    case new
}
