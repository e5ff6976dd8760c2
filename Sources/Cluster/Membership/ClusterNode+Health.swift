import Buffers
import Consensus
import Dispatch

/// Polls for members that are down and for lost quorum.
extension ClusterNode {
    private static let healthPollMilliseconds = 1000

    /// Reports each change of the debounced health, in order, until the node stops.
    package func watchHealth(_ changed: @escaping @Sendable (ClusterHealth) -> Void) {
        pollHealth(HealthDebouncer(), changed)
    }

    private func pollHealth(_ debouncer: HealthDebouncer, _ changed: @escaping @Sendable (ClusterHealth) -> Void) {
        background.asyncAfter(deadline: .now() + .milliseconds(Self.healthPollMilliseconds)) { [weak self] in
            guard let self else { return }
            let observed = health
            guard !current.withLock({ $0.isStopped }) else { return }
            var debouncer = debouncer
            if let health = debouncer.update(observed, now: MonotonicClock.milliseconds) { changed(health) }
            pollHealth(debouncer, changed)
        }
    }

    /// A node that is alone, excluded, or changing its cluster has no failures to report. May block.
    private var health: ClusterHealth {
        let isMember = current.withLock { $0.exclusion == nil && !$0.isBusy && $0.identity.joining.isEmpty }
        let (others, members, alive) = (others, store.state.members, alive)
        guard isMember, !others.isEmpty else { return ClusterHealth() }
        let down = others.filter { name in
            guard let id = alive[name] else { return true }
            // A node of that name with another data directory is not the member.
            return members[name].map { $0.id != id } ?? false
        }
        return ClusterHealth(downNodes: down, hasQuorum: seesQuorum(down: down))
    }

    /// A replicant has no Raft engine and asks the cores, one at a time.
    private func seesQuorum(down: Set<String>) -> Bool {
        if let engine = consensus?.status {
            // A core without a vote starts no election, so it does not forget a dead leader.
            return engine.failure == nil && engine.leader.map { !down.contains($0) } ?? false
        }
        return mesh.peers.contains { peer in
            guard peer.role == .core, case .success(let body) = call(peer.name, .status, [], timeoutMilliseconds: 1000)
            else { return false }
            return decodeStatus(body)?.hasQuorum ?? false
        }
    }
}
