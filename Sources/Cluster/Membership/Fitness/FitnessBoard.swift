import Synchronization

/// The latest result of the ``FitnessMonitor``, for all who read it. Thread-safe.
final class FitnessBoard: Sendable {
    struct Snapshot {
        var fitness = ClusterFitness()
        /// By node, when its facts were measured, in monotonic milliseconds of this node.
        var measuredAt: [String: Int64] = [:]
    }

    private let state = Mutex(Snapshot())

    var snapshot: Snapshot { state.withLock { $0 } }
    var current: ClusterFitness { snapshot.fitness }

    func publish(_ snapshot: Snapshot) { state.withLock { $0 = snapshot } }
}
