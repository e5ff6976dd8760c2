import Synchronization

/// The latest result of the ``FitnessMonitor``, for all who read it. Thread-safe.
final class FitnessBoard: Sendable {
    struct Snapshot {
        var fitness = ClusterFitness()
        /// By node, when its facts were measured, in monotonic milliseconds of this node.
        var measuredAt: [String: Int64] = [:]
    }

    private let state = Mutex(Snapshot())

    var current: ClusterFitness { state.withLock { $0.fitness } }

    /// Its `measuredAt` lacks the nodes whose link has ended since the last tick.
    /// - Parameter linked: the present ones, with this node.
    func snapshot(of node: String, linked: Set<String>) -> Snapshot {
        var snapshot = state.withLock { $0 }
        let relayed = snapshot.fitness[node]?.facts.unlinked ?? []
        snapshot.measuredAt = snapshot.measuredAt.filter { linked.contains($0.key) || relayed.contains($0.key) }
        return snapshot
    }

    func publish(_ snapshot: Snapshot) { state.withLock { $0 = snapshot } }
}
