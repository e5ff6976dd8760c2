package import Cluster
package import Consensus
package import Storage

/// What the session log needs of its node's cluster: ``MeshCluster`` in the product, a model in the simulation.
/// Thread-safe. [ADR-0035]
package protocol SessionCluster: AnyObject, Sendable {
    var view: ClusterView { get }
    var links: any MeshLinks { get }
    /// Bytes on the lane `replication` that the node in that slot has not acknowledged.
    func backlog(of slot: Int) -> Int

    /// Changes ``ClusterView/founder`` if it is `expected`.
    func proposeFounder(
        _ founder: UInt64, replacing expected: UInt64, completion: @escaping @Sendable (_ isCommitted: Bool) -> Void)

    /// Starts this core's member of the session log's Raft group. Blocks on files.
    func startMember(
        _ configuration: RaftConfiguration, machine: any StateMachine,
        observer: @escaping @Sendable (ConsensusStatus) -> Void
    ) throws(ConsensusStartError) -> any Consensus

    /// Makes the member its group's only voter, and starts it without links. Blocks on files.
    /// - Returns: nil if its Raft log is empty.
    func startAlone(_ configuration: RaftConfiguration, machine: any StateMachine) throws(ConsensusStartError)
        -> (any Consensus)?

    /// Copies another core's session store into an empty directory.
    func fetchStore(from name: String, into directory: String) -> any StoreTransfer
    /// - Parameter handler: gets the other cores' requests for this core's store; must not block.
    func serveStore(_ handler: @escaping @Sendable (any StoreRequest) -> Void)
}

/// Another core's request for a copy of the session store. It is answered once.
package protocol StoreRequest: Sendable {
    func send(_ copy: StoreCopy) -> any StoreTransfer
    func refuse()
}

/// One end of a copy of a store between two cores.
package protocol StoreTransfer: Sendable {
    /// Nil while it runs.
    var outcome: Result<Void, StorageError>? { get }
    /// Ends the transfer, and waits until it uses no files.
    func cancel()
}
