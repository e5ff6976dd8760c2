import Consensus
import Mesh
import Synchronization

/// What a newly elected leader proposes: a barrier, the feature level, a new cluster's id, and its own entry in the member list. Thread-safe.
final class LeaderRegistration: Sendable {
    private struct Terms {
        /// The last one in which this node led.
        var led: UInt64 = 0
        /// The last one in which the state refused this node's entry, which it would do again.
        var refused: UInt64?
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let members: MemberDirectory
    private let terms = Mutex(Terms())

    private var store: MetaStore { context.store }

    init(_ context: ClusterContext, phase: MembershipPhase, members: MemberDirectory) {
        self.context = context
        self.phase = phase
        self.members = members
    }

    func statusChanged(_ status: ConsensusStatus) {
        guard status.state == .leader else { return }
        if terms.withLock({ exchange(&$0.led, with: status.term) != status.term }) {
            let (state, configured) = (store.state, context.options.clusterName)
            if state.clusterID != 0, !members.others.isEmpty, state.clusterName != configured {
                context.logger.warning(
                    "cluster.name has changed; the cluster keeps its original name.",
                    metadata: ["cluster.name": "\(state.clusterName)", "config.name": "\(configured)"])
            }
            // The previous leader's entries are committed only with one of this term. If it fails, the next leader does
            // the same. [Raft §5.4.2]
            store.propose(.barrier) { _ in }
        }
        guard terms.withLock({ $0.refused != status.term }) else { return }
        context.background.async { [self] in register(term: status.term) }
    }

    private func register(term: UInt64) {
        let (identity, clusterName) = (phase.identity, context.options.clusterName)
        guard identity.joining.isEmpty else { return }
        do throws(MetaFailure) {
            try raiseToSupportedLevel()
            if store.state.clusterID == 0 {
                try store.change(.found(clusterID: NodeIdentity.randomID(context.runtime), name: clusterName))
            } else if members.others.isEmpty, store.state.clusterName != clusterName {
                try store.change(.found(clusterID: store.state.clusterID, name: clusterName))
            }
            if identity.epoch > store.state.epoch { try store.change(.raiseEpoch(identity.epoch)) }
            try recordRecovery()
            try putOwnEntry(identity)
            // A new cluster has all its features before another node joins.
            if members.others.isEmpty, let level = MembershipPlan.raisedFeatureLevel(store.state) {
                try store.change(.raiseFeatureLevel(level))
            }
        } catch {
            if case .conflict = error { terms.withLock { $0.refused = term } }
            guard !context.calls.isStopping else { return }
            context.logger.warning("Cannot add this node to the member list.", metadata: ["error": "\(error)"])
        }
    }

    /// Raises a new cluster, or one that an older release has stored, without waiting for the members that are down. They
    /// can return only at this level. The commands are those of every release, so all replicas apply them alike.
    private func raiseToSupportedLevel() throws(MetaFailure) {
        let level = ClusterFeatures.oldestSupported
        guard store.state.featureLevel < level else { return }
        // After a start, the state lacks the entries since its snapshot.
        try store.change(.barrier)
        guard store.state.featureLevel < level else { return }
        defer { members.recordHellos() }
        while let older = store.state.members.values.filter({ $0.featureLevel < level }).min(by: { $0.name < $1.name })
        {
            try store.change(.putMember(older.withSupportedLevel))
        }
        try store.change(.raiseFeatureLevel(level))
    }

    private func recordRecovery() throws(MetaFailure) {
        let state = store.state
        guard state.epoch > 1, state.recoveries.last?.epoch != state.epoch,
            let end = context.storage.readRecovery(epoch: state.epoch)
        else { return }
        try store.change(.recordRecovery(end))
    }

    private func putOwnEntry(_ identity: ClusterIdentity) throws(MetaFailure) {
        let (known, options) = (store.state.members[context.name], context.options)
        if let known, known.id != identity.id { return }
        let member = ClusterMember(
            name: options.name, id: identity.id, role: options.role, address: options.address,
            joined: known?.joined ?? context.time, version: options.version, featureLevel: options.featureLevel)
        if known != member { try store.change(.putMember(member)) }
    }
}
