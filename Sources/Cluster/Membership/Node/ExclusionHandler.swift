import Consensus
import Mesh
import Synchronization

/// Handles other members' refusals of this node. A node that was removed, or left out of a recovery, is excluded: it
/// changes nothing until it joins again, not even together with other excluded nodes. Its rules keep running. Thread-safe.
final class ExclusionHandler: Sendable {
    typealias Refusal = (node: NodeName, refusal: MeshRefusal)

    private struct State {
        var observer: @Sendable (MeshRefusal?) -> Void = { _ in }
        /// The last one that does not exclude.
        var lastRefusal: Refusal?
        /// The members whose last handshake failed because of their version.
        var incompatible: Set<String> = []
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let state = Mutex(State())

    init(_ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, members: MemberDirectory) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.members = members
    }

    func observe(_ observer: @escaping @Sendable (MeshRefusal?) -> Void) { state.withLock { $0.observer = observer } }

    /// The member that refuses this node; nil if any is linked, or none has refused it.
    var refusalByMember: Refusal? {
        guard let last = state.withLock({ $0.lastRefusal }), context.mesh.peers.isEmpty, last.refusal != .duplicate,
            last.refusal != .busy, members.others.contains(last.node.text)
        else { return nil }
        return last
    }

    /// The same in words.
    var explanation: String? {
        refusalByMember.map { node, refusal in
            refusal == .cookie || refusal == .version
                ? "cannot connect to \(node): \(refusal.explanation)"
                : "\(node) refuses this node: \(refusal.explanation)"
        }
    }

    /// The members that cannot be linked because of their version, even if others are linked.
    var incompatibleMembers: [String] { state.withLock { $0.incompatible }.intersection(members.others).sorted() }

    func linked(to node: NodeName) {
        state.withLock { state in
            if state.lastRefusal?.node == node { state.lastRefusal = nil }
            state.incompatible.remove(node.text)
        }
    }

    func refused(by node: NodeName, _ refusal: MeshRefusal) {
        // A member that is starting or stopping serves no streams, which says nothing about this node.
        guard refusal != .notServed else { return }
        if refusal == .version, members.others.contains(node.text) {
            state.withLock { _ = $0.incompatible.insert(node.text) }
        }
        guard refusal.excludes else { return state.withLock { $0.lastRefusal = (node, refusal) } }
        let isNew = phase.exclude(refusal) {
            do throws(ClusterStorageError) { try context.storage.writeExclusion(refusal) } catch {
                context.logger.error(
                    "Cannot store this node's exclusion. Do not start it together with other excluded nodes.",
                    metadata: ["error": "\(error)"])
            }
        }
        if isNew { exclude(refusal, by: node) }
    }

    /// The node has another identity.
    func reset() {
        let observer = state.withLock { state in
            state.lastRefusal = nil
            state.incompatible = []
            return state.observer
        }
        observer(nil)
    }

    /// Applies a stored exclusion, once the engine has read its log.
    func restore() {
        guard let refusal = context.storage.readExclusion() else { return }
        phase.restoreExclusion(refusal)
        exclude(refusal, by: NodeName(context.name))
    }

    private func exclude(_ refusal: MeshRefusal, by node: NodeName) {
        context.logger.warning(
            "This node was excluded from the cluster; it must join again.",
            metadata: ["cluster.node": "\(node)", "reason": "\(refusal.explanation)"])
        context.store.refuse(.refused(reason: refusal.explanation, next: "sluice ctl cluster join <Node>"))
        state.withLock { $0.observer }(refusal)
        context.background.async { [self] in stopEngine() }
    }

    private func stopEngine() {
        phase.whileExcluded(engine.detachRaft)?.stop()
        // A join closes the engine itself, but one that fails reopens it.
        guard case let current = phase.current, current.exclusion != nil, current.isSwitching else { return }
        context.schedule(afterMilliseconds: 1000) { [weak self] in self?.stopEngine() }
    }
}
