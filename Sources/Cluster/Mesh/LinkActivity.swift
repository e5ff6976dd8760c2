import Synchronization

/// What the links show about the peers beyond being up: which Raft streams carry messages, and which peers fell silent
/// instead of stopping. Thread-safe, and readable while the mesh's thread is busy.
package final class LinkActivity: Sendable {
    /// One direction of a Raft group's traffic with a node.
    package struct Stream: Hashable {
        /// The node's id.
        let peer: UInt64
        let group: MeshStreamGroup

        package init(peer: UInt64, group: MeshStreamGroup) {
            self.peer = peer
            self.group = group
        }
    }

    package struct Sample {
        /// Messages have been queued for them without a pause, for longer than a pause takes to show at the other end.
        package var sending: Set<Stream>
        package var hearing: Set<Stream>
        package var silent: Set<NodeName>
    }

    private struct State {
        /// Since the last sample.
        var sent: Set<Stream> = []
        var heard: Set<Stream> = []
        /// The times of the first and the last sample of the present run of messages.
        var sending: [Stream: (first: Int64, last: Int64)] = [:]
        var heardAt: [Stream: Int64] = [:]
        var silent: Set<NodeName> = []
    }

    /// See ``ClusterTimeouts/streamPause``.
    private let maxPause: Int64
    private let state = Mutex(State())

    init(maxPause: Int64) { self.maxPause = maxPause }

    func noteSent(_ stream: Stream) { state.withLock { _ = $0.sent.insert(stream) } }

    func noteHeard(_ stream: Stream) { state.withLock { _ = $0.heard.insert(stream) } }

    /// A node's new run has not been sent what its previous run was.
    func forgetSending(to peer: UInt64) {
        state.withLock { state in
            state.sent = state.sent.filter { $0.peer != peer }
            state.sending = state.sending.filter { $0.key.peer != peer }
        }
    }

    func setSilent(_ isSilent: Bool, _ peer: NodeName) {
        state.withLock { if isSilent { $0.silent.insert(peer) } else { $0.silent.remove(peer) } }
    }

    /// For one caller, at least once a second.
    /// - Parameter now: monotonic milliseconds.
    package func sample(now: Int64) -> Sample {
        state.withLock { state in
            state.sending = state.sending.filter { now - $0.value.last <= maxPause }
            state.heardAt = state.heardAt.filter { now - $0.value <= maxPause }
            for stream in state.sent { state.sending[stream] = (state.sending[stream]?.first ?? now, now) }
            for stream in state.heard { state.heardAt[stream] = now }
            state.sent.removeAll(keepingCapacity: true)
            state.heard.removeAll(keepingCapacity: true)
            // A peer with the standard timeouts forgets a stream that has ended sooner than this node does.
            let sending = state.sending.filter { _, run in
                run.last - run.first >= maxPause && now - run.last <= ClusterTimeouts.standard.streamPause
            }
            return Sample(sending: Set(sending.keys), hearing: Set(state.heardAt.keys), silent: state.silent)
        }
    }
}
