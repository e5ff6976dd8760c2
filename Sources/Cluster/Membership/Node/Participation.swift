import Mesh

/// Takes part in the cluster that the data directory names, and keeps the directory in line with the state. A join or a
/// leave changes the directory, and begins again. Thread-safe; blocks on files.
final class Participation: Sendable {
    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let exclusions: ExclusionHandler
    private let registration: LeaderRegistration

    private var storage: any ClusterStorage { context.storage }
    private var role: NodeRole { context.options.role }

    init(
        _ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, members: MemberDirectory,
        exclusions: ExclusionHandler
    ) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.members = members
        self.exclusions = exclusions
        registration = LeaderRegistration(context, phase: phase, members: members)
    }

    /// Begins with what the previous run has left.
    func start() throws(ClusterStorageError) {
        let (identity, isNew) = try storage.identity()
        try reconcileConfiguration(with: identity)
        context.machine.observe { [weak self] state, change in self?.changed(state, change) }
        try begin(identity, bootstraps: isNew || identity.clusterID == 0)
    }

    /// Opens the Raft log, or the stream, of an identity.
    func begin(_ identity: ClusterIdentity, bootstraps: Bool) throws(ClusterStorageError) {
        let copy = role == .replicant ? storage.readCopy() : nil
        assume(identity, hasCopy: copy != nil)
        members.restore()
        if role == .replicant {
            do { try copy.map(context.machine.restore) } catch {
                context.logger.warning(
                    "The copy of the cluster state is damaged; fetching it again.", metadata: ["error": "\(error)"])
            }
            engine.startFollowing(phase)
        } else {
            try engine.startRaft(identity, bootstraps: bootstraps && identity.joining.isEmpty) {
                [weak registration] in registration?.statusChanged($0)
            }
        }
        exclusions.restore()
    }

    /// Has an identity, and opens nothing.
    func assume(_ identity: ClusterIdentity, hasCopy: Bool = false) {
        phase.assume(identity, markers: storage.markers, hasCopy: hasCopy)
        members.resetSequence()
        exclusions.reset()
        let hasNoCores = role == .replicant && identity.clusterID == 0 && identity.joining.isEmpty
        context.store.refuse(hasNoCores ? .notJoined : nil)
        context.mesh.introduce(identity, role: role)
    }

    /// Continues with a cluster that was set aside; nil founds one.
    func goBack(to folder: String?) throws(ClusterStorageError) {
        assert(phase.current.isSwitching, "The directory changes only during a join or a leave.")
        engine.close()
        if let folder { try storage.bringBack(folder) } else { _ = try storage.setAside() }
        context.machine.reset()
        let (identity, isNew) = try storage.identity()
        try begin(identity, bootstraps: isNew || identity.clusterID == 0)
    }

    func remove(_ marker: ClusterMarker) {
        guard phase.current.markers.contains(marker) else { return }
        do throws(ClusterStorageError) { try storage.remove(marker) } catch {
            context.logger.warning(
                "Cannot record that the cluster was created; the next start may wait for the other cores again.",
                metadata: ["error": "\(error)"])
        }
        phase.remove(marker)
    }

    /// A member cannot change its name or role. A core on its own can be renamed.
    private func reconcileConfiguration(with identity: ClusterIdentity) throws(ClusterStorageError) {
        // A damaged list is reported where it is used.
        guard identity.clusterID != 0, let known = try? storage.readMembers().map(KnownMembers.init(decoding:)),
            let own = known.members.first(where: { $0.id == identity.id })
        else { return }
        guard known.members.count > 1 else {
            guard role == .core, identity.joining.isEmpty, own.name != context.name else { return }
            try storage.setName(identity, context.name)
            return context.logger.notice(
                "The node's name has changed.",
                metadata: ["cluster.before": "\(own.name)", "cluster.node": "\(context.name)"])
        }
        guard own.name == context.name else {
            throw ClusterStorageError(
                "this node joined its cluster as \(own.name), but node.name is \(context.name). Next: restore node.name; then, to"
                    + " change the name: sluice ctl cluster leave, stop the node, change node.name, start it, and join again"
            )
        }
        guard own.role != role else { return }
        throw ClusterStorageError(
            "this node joined its cluster as a \(own.role), but node.role is \(role). Next: restore node.role; then, to change"
                + " the role: sluice ctl cluster leave, stop the node, change node.role, start it, and join again"
        )
    }

    private func changed(_ state: MetaState, _ change: MetaChange) {
        if role == .replicant, state.clusterID != 0 {
            do throws(ClusterStorageError) {
                try storage.writeCopy(context.machine.encodeSnapshot().flatMap { $0 })
            } catch {
                context.logger.warning(
                    "Cannot write the copy of the cluster state.", metadata: ["error": "\(error)"])
            }
        }
        guard change.contains(.members) else { return }
        var identity = phase.identity
        if identity.epoch < state.epoch { members.resetSequence() }
        members.update(state)
        if state.members.count > 1 { ClusterMarker.allCases.forEach(remove) }
        guard state.clusterID != 0, identity.joining.isEmpty,
            identity.clusterID != state.clusterID || identity.epoch < state.epoch
        else { return }
        identity.clusterID = state.clusterID
        identity.epoch = max(identity.epoch, state.epoch)
        do throws(ClusterStorageError) {
            try storage.keep(identity)
            phase.update(identity)
            context.mesh.introduce(identity, role: role)
        } catch { context.logger.error("Cannot write the node's identity.", metadata: ["error": "\(error)"]) }
    }
}
