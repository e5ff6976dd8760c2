import Consensus
import Mesh
import Synchronization

/// Knows the other members, and keeps the mesh and the file of ``KnownMembers`` in line with the state. Thread-safe.
final class MemberDirectory: Sendable {
    private struct Linked {
        /// The number of commands after which these were the members.
        var sequence: UInt64 = 0
        var members: [ClusterMember] = []
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let state = Mutex(Linked())
    /// Only each member's latest hello is kept.
    private let hellos = Mutex<[NodeName: MeshHello]>([:])

    init(_ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine) {
        self.context = context
        self.phase = phase
        self.engine = engine
    }

    /// The other members, as the mesh has them.
    var linked: [ClusterMember] { state.withLock { $0.members } }

    /// The names of the other members, by the state and by the Raft log.
    var others: Set<String> {
        // By id, because this node may have been renamed.
        let id = phase.identity.id
        let members = context.store.state.members.values.filter { $0.id != id }.map(\.name)
        let voters = engine.status?.members.filter { $0.id != id }.map(\.name) ?? []
        return Set(members).union(voters).subtracting([context.name])
    }

    /// The ids of this node and of the linked ones, by name.
    var alive: [String: UInt64] {
        var alive = Dictionary(context.mesh.peers.map { ($0.name.text, $0.nodeID) }) { first, _ in first }
        alive[context.name] = phase.identity.id
        return alive
    }

    /// The commands are counted anew: in another cluster, or after a recovery.
    func resetSequence() { state.withLock { $0.sequence = 0 } }

    /// The node has left its cluster.
    func removeAll() {
        state.withLock { $0 = Linked() }
        context.mesh.setMembers([], removed: [], asOf: 0)
    }

    /// Links to the members of the previous run. Call it before the state is read, which may be older.
    func restore() {
        guard let bytes = context.storage.readMembers() else { return }
        do throws(MetaFormatError) { _ = link(to: try KnownMembers(decoding: bytes)) } catch {
            context.logger.warning("The member list is damaged.", metadata: ["error": "\(error)"])
        }
    }

    /// Links to the state's members, also after a restart.
    func update(_ state: MetaState) {
        let previous = linked
        guard let known = link(to: KnownMembers(state)), state.clusterID != 0 else { return }
        // A joining node replays the cluster's history.
        if phase.identity.joining.isEmpty { logChanges(from: previous, to: known.members) }
        do throws(ClusterStorageError) { try context.storage.writeMembers(known.encoded) } catch {
            context.logger.warning(
                "Cannot write the member list.", metadata: ["error": "\(error)"])
        }
    }

    private func logChanges(from previous: [ClusterMember], to current: [ClusterMember]) {
        let (before, after) = (Set(previous.map(\.name)), Set(current.map(\.name)).subtracting([context.name]))
        for name in after.subtracting(before).sorted() {
            context.logger.notice("A node joined the cluster.", metadata: ["peer.name": "\(name)"])
        }
        for name in before.subtracting(after).sorted() {
            context.logger.notice("A node left the cluster.", metadata: ["peer.name": "\(name)"])
        }
    }

    /// - Returns: what the mesh has been given; nil if it has a later list.
    private func link(to known: KnownMembers) -> KnownMembers? {
        state.withLock { linked in
            guard known.sequence >= linked.sequence else { return nil }
            var all = known
            // A joining node replays the cluster's history, so it drops no link until it has reached the present.
            if !phase.identity.joining.isEmpty {
                all.members += linked.members.filter { former in !known.members.contains { $0.name == former.name } }
                // The history may have levels at which the mesh would refuse the present members.
                all.members = all.members.map(\.withSupportedLevel)
            }
            linked = Linked(sequence: known.sequence, members: all.members.filter { $0.name != context.name })
            context.mesh.setMembers(linked.members, removed: Set(known.removed), asOf: known.sequence)
            return all
        }
    }

    func heard(_ hello: MeshHello) {
        if linked.contains(where: { $0.id == hello.nodeID }) { hellos.withLock { $0[hello.name] = hello } }
        record(hello)
    }

    /// Corrects the entries that were written without knowing a member's latest hello.
    func recordHellos() { hellos.withLock { $0.values.sorted { $0.name < $1.name } }.forEach(record) }

    /// Records a member's new address or version in the state, for the members that have not met it there.
    private func record(_ hello: MeshHello) {
        guard let member = context.store.state.members[hello.name.text], member.id == hello.nodeID,
            !hello.address.isEmpty
        else { return }
        var moved = member
        moved.address = hello.address
        moved.version = hello.version
        moved.featureLevel = hello.featureLevel
        guard moved != member else { return }
        context.background.async { [context, moved] in
            do throws(MetaFailure) {
                try context.store.change(.putMember(moved))
                context.logger.notice(
                    "A node's address or version has changed.",
                    metadata: ["cluster.node": "\(moved.name)", "cluster.address": "\(moved.address)"])
            } catch {
                context.logger.warning(
                    "Cannot record a node's new address or version; retrying when it reconnects.",
                    metadata: [
                        "cluster.node": "\(moved.name)", "cluster.address": "\(moved.address)", "error": "\(error)",
                    ])
            }
        }
    }
}
