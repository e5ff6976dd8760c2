import Buffers
import Mesh
import Synchronization

/// Knows whether this node has its cluster's retained messages, and whether the other nodes have its own. Thread-safe.
///
/// When a link comes up, each side sends a digest, gets what differs and an end marker, and confirms that. A node that has
/// started or joined is complete once a leader serves it, which shows that it is linked to a core that votes, and it has
/// every linked node's marker. From then on changes reach it as they happen.
final class RetainedSync: Sendable {
    /// Milliseconds after which a linked node that has sent nothing counts as still starting, and is not waited for.
    private static let startTimeout: Int64 = 2000

    private struct Peer {
        let identity: MeshPeer
        /// Monotonic milliseconds.
        let linkedAt: Int64
        var hasSpoken = false
        /// Its end marker is still to come.
        var isAnswering = true
        var hasSentAll = false
        var hasOurs = false
    }

    private struct State {
        /// By slot.
        var peers: [Int: Peer] = [:]
        var isServed = false
        var isComplete = false
        /// It has no retained messages of this cluster from an earlier run, so it cannot serve until it is complete.
        var isEmpty = false
        /// Its store had retained messages at the start. A member may have lost them all, as in a power loss.
        var hasRestored = false
    }

    private let conditions: NodeConditions
    private let time: any TimeSource
    private let state = Mutex(State())

    init(conditions: NodeConditions, time: any TimeSource) {
        self.conditions = conditions
        self.time = time
    }

    var isComplete: Bool { state.withLock { $0.isComplete } }

    /// The linked nodes with which both directions are done.
    var syncedPeers: Int { state.withLock { $0.peers.values.count { $0.hasSentAll && $0.hasOurs } } }

    /// It is true once the node's end marker has come, even if this node had no room for all entries before it.
    func hasAnswer(of peer: MeshPeer) -> Bool { state.withLock { $0.peers[peer.slot]?.isAnswering == false } }

    var coresLackingOurs: [String] {
        state.withLock { state in
            state.peers.values.filter { $0.identity.role == .core && !$0.hasOurs }.map(\.identity.name.text).sorted()
        }
    }

    /// The node's messages are not its cluster's.
    func requireSync() {
        change { state in
            state.isComplete = false
            state.isEmpty = true
            state.isServed = false
        }
    }

    func noteRestored() { state.withLock { $0.hasRestored = true } }

    func setServed(_ isServed: Bool) { change { $0.isServed = isServed } }

    func linkUp(_ peer: MeshPeer) { change { $0.peers[peer.slot] = Peer(identity: peer, linkedAt: time.now) } }

    func linkDown(_ peer: MeshPeer) { change { $0.peers[peer.slot] = nil } }

    func received(_ kind: StateBatch, from peer: MeshPeer) {
        change { state in
            guard var known = state.peers[peer.slot], known.identity.association == peer.association else { return }
            known.hasSpoken = true
            if kind == .retainedStored { known.hasOurs = true }
            state.peers[peer.slot] = known
        }
    }

    /// - Parameter hasAll: the entries before the marker are in the retained store.
    func receivedEnd(from peer: MeshPeer, hasAll: Bool) {
        change { state in
            guard state.peers[peer.slot]?.identity.association == peer.association else { return }
            state.peers[peer.slot]?.isAnswering = false
            // A full disk keeps only a node without stored messages from serving, because equal disks fill together.
            if hasAll || state.hasRestored && !state.isEmpty { state.peers[peer.slot]?.hasSentAll = true }
        }
    }

    /// Refused entries are about to be requested again.
    /// - Returns: false while an earlier answer is arriving, whose marker would pass for that of the new one.
    func beginRequest() -> Bool {
        state.withLock { state in
            guard state.isComplete || !state.peers.values.contains(where: { $0.hasSpoken && $0.isAnswering }) else {
                return false
            }
            for slot in state.peers.keys { state.peers[slot]?.isAnswering = true }
            return true
        }
    }

    /// Stops waiting for nodes that have stayed silent. Call it twice a second.
    func timerTick() { change { _ in } }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { state in
            body(&state)
            guard !state.isComplete else { return }
            let isWaiting = state.peers.values.contains {
                !$0.hasSentAll && ($0.hasSpoken || time.now - $0.linkedAt < Self.startTimeout)
            }
            state.isComplete = state.isServed && !isWaiting
            conditions.set([.syncing: !state.isComplete && (state.isEmpty || isWaiting)])
        }
    }
}
