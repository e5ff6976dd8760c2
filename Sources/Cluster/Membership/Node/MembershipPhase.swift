import Buffers
import Mesh
import Synchronization

/// Who this node is, and whether it is joining, leaving or excluded. Thread-safe.
final class MembershipPhase: Sendable {
    /// Milliseconds for which a cluster's attempt to link counts. Its members dial more often.
    private static let claimTime: Int64 = 10_000

    struct State: Equatable {
        var identity = ClusterIdentity(id: 0)
        /// Its Raft engine or stream is being replaced.
        var isSwitching = false
        /// It has asked to leave, and has no answer yet.
        var isLeaving = false
        /// While it was leaving, a member has told it that it is removed.
        var isRemoved = false
        /// Why the cluster goes on without it.
        var exclusion: MeshRefusal?
        var markers: Set<ClusterMarker> = []
        /// Its discovery is disabled.
        var isWithdrawn = false
        /// A replicant that joins its cluster again has that cluster's state from its previous run.
        var hasCopy = false
        /// Monotonic milliseconds at which a cluster that lists this node's name last tried to link.
        fileprivate var claimedAt: Int64?

        var isPending: Bool { markers.contains(.pending) }
        var standing: MembershipReply.Standing { isWithdrawn ? .withdrawn : isPending ? .pending : .open }
        var isIdle: Bool { !isSwitching && !isLeaving }

        func isClaimed(now: Int64) -> Bool { claimedAt.map { now - $0 < MembershipPhase.claimTime } ?? false }
    }

    private let state = Mutex(State())
    private let time: any TimeSource

    init(time: any TimeSource) { self.time = time }

    var current: State { state.withLock { $0 } }
    var identity: ClusterIdentity { current.identity }
    var exclusion: MeshRefusal? { current.exclusion }

    /// The node takes part with another identity, or starts.
    func assume(_ identity: ClusterIdentity, markers: Set<ClusterMarker>, hasCopy: Bool) {
        state.withLock { state in
            state = State(
                identity: identity, isSwitching: state.isSwitching, isLeaving: state.isLeaving, markers: markers,
                isWithdrawn: state.isWithdrawn, hasCopy: hasCopy)
        }
    }

    /// - Returns: false if the node has assumed another identity meanwhile.
    @discardableResult
    func update(_ identity: ClusterIdentity) -> Bool {
        state.withLock { state in
            guard state.identity.id == identity.id else { return false }
            state.identity = identity
            return true
        }
    }

    func remove(_ marker: ClusterMarker) { state.withLock { _ = $0.markers.remove(marker) } }

    func setWithdrawn(_ isWithdrawn: Bool) { state.withLock { $0.isWithdrawn = isWithdrawn } }

    func noteClaim() { state.withLock { if $0.markers.contains(.new) { $0.claimedAt = time.now } } }

    // MARK: Joining and leaving

    /// - Returns: false while it is joining or leaving already, like the next.
    func beginJoining() -> Bool { begin(\.isSwitching) }

    func beginLeaving() -> Bool { begin(\.isLeaving) }

    private func begin(_ flag: WritableKeyPath<State, Bool>) -> Bool {
        state.withLock { state in
            guard state.isIdle else { return false }
            state[keyPath: flag] = true
            return true
        }
    }

    /// Part of a leave.
    func beginSwitching() {
        state.withLock { state in
            assert(state.isLeaving && !state.isSwitching, "Only a node that is leaving switches without joining.")
            state.isSwitching = true
        }
    }

    func endSwitching() { state.withLock { $0.isSwitching = false } }

    func endLeaving() { state.withLock { $0.isLeaving = false } }

    // MARK: Exclusion

    /// Ignored while the node is joining or leaving, since it is about the previous identity.
    /// - Parameter store: runs under the lock, so that a join cannot have moved the directory.
    /// - Returns: whether the node is newly excluded.
    func exclude(_ refusal: MeshRefusal, store: () -> Void) -> Bool {
        state.withLock { state in
            if state.isLeaving, !state.isSwitching, refusal == .removed { state.isRemoved = true }
            guard state.exclusion == nil, state.isIdle else { return false }
            state.exclusion = refusal
            store()
            return true
        }
    }

    func restoreExclusion(_ refusal: MeshRefusal) { state.withLock { $0.exclusion = refusal } }

    /// Runs `body` under the lock if the node is excluded and no join has begun.
    func whileExcluded<Value: Sendable>(_ body: () -> Value?) -> Value? {
        state.withLock { $0.exclusion != nil && !$0.isSwitching ? body() : nil }
    }
}
