import Buffers
import Logging
import Mesh
import Synchronization

/// Moves this node from its own cluster into another: sets its directory aside, asks to be admitted, and waits for the
/// state. A join whose outcome is unknown continues in the background, and after a restart. Thread-safe; blocks.
final class ClusterEntry: Sendable {
    private static let superseded = MetaFailure.refused(reason: "the node is joining another cluster", next: "")

    private struct State {
        /// The node's own cluster, as it was set aside for the last join of this run.
        var ownFolder: String?
        /// Where discovery has found nodes while a replicant joins.
        var discovered: [String] = []
        /// Where an operator has repeated the join.
        var addedSeed: String?
        var lastFailure: MetaFailure?
        var appliers: [@Sendable () -> Void] = []
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let participation: Participation
    private let client: MembershipClient
    private let state = Mutex(State())

    private var logger: Logger { context.logger }

    init(
        _ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, members: MemberDirectory,
        participation: Participation, client: MembershipClient
    ) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.members = members
        self.participation = participation
        self.client = client
    }

    func addApplier(_ apply: @escaping @Sendable () -> Void) { state.withLock { $0.appliers.append(apply) } }

    /// The cores may have other addresses than when the replicant stopped.
    func setDiscovered(_ addresses: [String]) {
        guard context.options.role == .replicant else { return }
        state.withLock { $0.discovered = addresses.filter { $0 != context.options.address } }
    }

    func addSeed(_ address: String) { state.withLock { $0.addedSeed = address } }

    /// Why the last attempt in the background has failed.
    var lastFailure: MetaFailure? { state.withLock { $0.lastFailure } }

    /// - Returns: notes for the operator.
    func move(to offer: MembershipReply.Cluster, via address: String) throws(MetaFailure) -> [String] {
        assert(phase.current.isSwitching, "A join has begun.")
        let seeds = [address] + offer.members.filter { $0.role == .core && $0.name != context.name }.map(\.address)
        context.machine.beginMove()
        defer { context.machine.endMove() }
        state.withLock { $0.addedSeed = nil }
        let folder = try replaceDirectory(clusterID: offer.id, epoch: offer.epoch, seeds: seeds)
        logger.notice(
            "The node's previous cluster data was moved to a backup folder for the join.",
            metadata: ["cluster.folder": "\(folder)"])
        do throws(MetaFailure) { return try enter(seeds, isSwitching: true) } catch {
            // Only a join that has certainly failed is undone.
            if case .outcomeUnknown = error {
                resume()
                throw error
            }
            do throws(ClusterStorageError) { try participation.goBack(to: folder) } catch {
                logger.error("Cannot restore the node's own cluster.", metadata: ["error": "\(error)"])
            }
            throw error
        }
    }

    /// - Returns: where the previous directory is.
    private func replaceDirectory(clusterID: UInt64, epoch: UInt64, seeds: [String]) throws(MetaFailure) -> String {
        engine.close()
        do throws(ClusterStorageError) {
            let folder = try context.storage.setAside()
            // The directory of an unfinished join is not the node's own cluster.
            if phase.identity.joining.isEmpty { state.withLock { $0.ownFolder = folder } }
            var (identity, _) = try context.storage.identity()
            identity.clusterID = clusterID
            identity.epoch = epoch
            identity.joining = seeds
            try context.storage.keep(identity)
            try context.storage.writeMembers(KnownMembers(former: members.linked).encoded)
            context.machine.reset()
            try participation.begin(identity, bootstraps: false)
            return folder
        } catch { throw .storage(error) }
    }

    /// The cluster was recovered during the join, so the entries that this core has received may not be the cluster's.
    /// - Parameter isSwitching: whether the caller has begun the switch.
    private func restart(in epoch: UInt64, isSwitching: Bool) throws(MetaFailure) {
        guard isSwitching || phase.beginJoining() else { throw .isBusy(context.name) }
        defer { if !isSwitching { phase.endSwitching() } }
        logger.notice("The cluster was recovered during the join; joining it again.")
        _ = try replaceDirectory(clusterID: phase.identity.clusterID, epoch: epoch, seeds: phase.identity.joining)
    }

    /// Abandons an unfinished join, as part of a leave.
    func returnToOwnCluster() throws(MetaFailure) {
        phase.beginSwitching()
        defer { phase.endSwitching() }
        context.machine.beginMove()
        defer { context.machine.endMove() }
        do throws(ClusterStorageError) { try participation.goBack(to: state.withLock { $0.ownFolder }) } catch {
            throw .storage(error)
        }
    }

    /// Retries an unfinished join in the background, until it is done or superseded.
    /// - Parameter last: why the previous attempt failed.
    func resume(after last: MetaFailure? = nil) {
        let identity = phase.identity
        context.schedule(afterMilliseconds: last == nil ? 0 : context.options.role == .core ? 5000 : 1000) {
            [weak self] in
            // A node that was removed meanwhile is excluded, and has to join with another id.
            guard let self, !identity.joining.isEmpty, phase.identity == identity, phase.exclusion != .removed else {
                return
            }
            do throws(MetaFailure) {
                // A core that is cut off refuses, so the order changes.
                var random = SplitMix64(seed: context.runtime.random())
                let seeds = last == nil ? identity.joining : identity.joining.shuffled(using: &random)
                _ = try enter(seeds, isSwitching: false)
                logger.notice("The join is complete.", metadata: ["cluster.via": "\(identity.joining)"])
            } catch {
                guard error != Self.superseded else { return }
                if error == .letInElsewhere(context.name), abandon() { return }
                state.withLock { $0.lastFailure = error }
                if error != last {
                    logger.warning("The join is not complete yet; retrying.", metadata: ["error": "\(error)"])
                }
                resume(after: error)
            }
        }
    }

    /// The cluster that the node was joining no longer exists.
    /// - Returns: false if the node is joining or leaving at someone's command.
    private func abandon() -> Bool {
        guard phase.beginLeaving() else { return false }
        defer { phase.endLeaving() }
        do throws(MetaFailure) {
            try returnToOwnCluster()
            logger.warning(
                "The join failed: the contacted nodes are in another cluster. Next: sluice ctl cluster join")
        } catch { logger.error("Cannot restore the node's own cluster.", metadata: ["error": "\(error)"]) }
        return true
    }

    /// Asks the seeds in turn until one admits the node. Idempotent.
    private func enter(_ seeds: [String], isSwitching: Bool) throws(MetaFailure) -> [String] {
        var identity = phase.identity
        let deadline = context.runtime.now + Int64(context.options.joinTimeoutMilliseconds)
        var attempt = JoinAttempt(name: context.name, cores: seeds.count)
        repeat {
            let others = state.withLock { [$0.addedSeed].compactMap(\.self) + $0.discovered }
            for seed in seeds + others.filter({ !seeds.contains($0) }) {
                guard phase.identity.id == identity.id else { throw Self.superseded }
                guard case .success(let peer) = context.calls.connect(seed) else { continue }
                if identity.clusterID == 0 { try learnCluster(&identity, via: peer.name) }
                if context.options.role == .core, peer.clusterID == identity.clusterID, peer.epoch > identity.epoch {
                    try restart(in: peer.epoch, isSwitching: isSwitching)
                    identity = phase.identity
                }
                switch attempt.take(client.askToJoin(as: identity, via: peer.name), isCore: seeds.contains(seed)) {
                case .accepted(let cluster):
                    try complete(identity, in: cluster, deadline: deadline)
                    return cluster.notes
                case .refused(let reason): throw reason
                case .open: continue
                }
            }
            if let reason = attempt.endRound() { throw reason }
            context.runtime.sleep(milliseconds: 500)
        } while context.runtime.now < deadline && !context.calls.isStopping
        throw attempt.unknown
    }

    /// The process ended after it had stored the seeds and before it stored the cluster's id, without which the node would
    /// refuse the leader's streams.
    private func learnCluster(_ identity: inout ClusterIdentity, via node: NodeName) throws(MetaFailure) {
        let offer = try client.askForOffer(via: node).cluster
        identity.clusterID = offer.id
        identity.epoch = offer.epoch
        try store(identity)
        context.mesh.introduce(identity, role: context.options.role)
    }

    private func complete(
        _ identity: ClusterIdentity, in cluster: MembershipReply.Cluster, deadline: Int64
    ) throws(MetaFailure) {
        let (machine, done) = (context.machine, context.runtime.makeSemaphore())
        machine.whenApplied(cluster.sequence, timeoutMilliseconds: context.options.joinTimeoutMilliseconds) { _ in
            done.signal()
        }
        guard context.calls.wait(for: done, until: deadline + 1000), machine.state.sequence >= cluster.sequence
        else {
            throw .outcomeUnknown(
                reason: "\(context.name) has joined, but has not received the cluster state yet",
                next: "sluice ctl cluster status shows its progress")
        }
        members.update(machine.state)
        for apply in state.withLock({ $0.appliers }) { apply() }
        var joined = identity
        joined.joining = []
        try store(joined)
        // This drops the links to former members.
        members.update(machine.state)
    }

    private func store(_ identity: ClusterIdentity) throws(MetaFailure) {
        guard phase.update(identity) else { throw Self.superseded }
        do throws(ClusterStorageError) { try context.storage.keep(identity) } catch {
            throw .outcomeUnknown(reason: "cannot write the node's identity: \(error)", next: "join again")
        }
    }
}
