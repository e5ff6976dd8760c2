import Consensus
import Synchronization

/// What feeds this node's copy of the state: the Raft engine on a core, a stream from a core on a replicant. Thread-safe.
final class MetaEngine: Sendable {
    private struct Source {
        var consensus: (any Consensus)?
        var follower: ReplicaFollower?
    }

    private let context: ClusterContext
    private let source = Mutex(Source())

    init(_ context: ClusterContext) { self.context = context }

    var consensus: (any Consensus)? { source.withLock { $0.consensus } }

    /// Nil without a Raft engine.
    var status: ConsensusStatus? { consensus?.status }

    /// Nil unless this node leads, and has applied all that earlier leaders committed.
    var leaderStatus: ConsensusStatus? { status.flatMap { $0.state == .leader && $0.isCurrent ? $0 : nil } }

    /// - Parameter observer: gets the first status too.
    func startRaft(
        _ identity: ClusterIdentity, bootstraps: Bool, observer: @escaping @Sendable (ConsensusStatus) -> Void
    ) throws(ClusterStorageError) {
        assert(consensus == nil, "The previous engine is closed first.")
        let mesh = context.mesh
        let consensus = try context.storage.open(
            identity, name: context.name, bootstraps: bootstraps, machine: context.machine,
            transport: mesh.makeRaftTransport(group: .meta))
        mesh.receiveRaftMessages(group: .meta) { [weak consensus] in consensus?.receive($0, from: $1, name: $2) }
        consensus.observe(observer)
        source.withLock { $0.consensus = consensus }
        context.store.use(consensus)
        observer(consensus.status)
    }

    /// Follows whichever core can be reached.
    func startFollowing(_ phase: MembershipPhase) {
        let follower = ReplicaFollower(
            machine: context.machine, links: context.mesh, logger: context.logger,
            cluster: {
                let identity = phase.identity
                return (identity.clusterID, identity.epoch)
            }, changedCore: { [store = context.store] in store.use(upstream: $0) })
        source.withLock { $0.follower = follower }
        follower.start()
    }

    /// The caller stops the engine.
    func detachRaft() -> (any Consensus)? {
        context.store.use(nil)
        return source.withLock { $0.consensus.take() }
    }

    /// Makes room for another identity's. Blocks until nothing writes this cluster's state to the data directory.
    func close() {
        let closed = source.withLock { exchange(&$0, with: Source()) }
        context.store.use(nil)
        closed.follower?.stop()
        closed.follower?.awaitEnd()
        closed.consensus?.stop()
        context.machine.awaitObservers()
    }

    func stop() {
        let running = source.withLock { $0 }
        context.store.stop()
        running.follower?.stop()
        running.consensus?.stop()
    }
}
