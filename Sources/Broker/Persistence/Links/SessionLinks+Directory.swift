import Buffers
import Cluster

/// Which client has a session on which node: all nodes tell each other.
extension SessionLinks {
    /// A session is here from now on; the others are told at the end of the tick.
    /// - Parameter isNew: it has come from nowhere.
    func added(_ clientID: String, isNew: Bool = false) {
        let hash = ClientDirectory.hash(clientID)
        state.withLock { state in
            state.takeovers.withDirectory { $0.add(hash) }
            // The client connects to another node in this very moment: neither had heard of the other when it looked.
            if isNew, state.takeovers.isDouble(hash) { state.suspects[hash] = 0 }
        }
        directoryChanged.store(true, ordering: .releasing)
    }

    func removed(_ clientID: String) {
        let hash = ClientDirectory.hash(clientID)
        state.withLock { $0.takeovers.withDirectory { $0.remove(hash) } }
        directoryChanged.store(true, ordering: .releasing)
    }

    @inline(__always)
    var hasChanges: Bool { directoryChanged.load(ordering: .relaxed) }

    /// Tells the other nodes which sessions have come and gone. Under the lock, so that all get the deltas in their order.
    func postChanges() {
        directoryChanged.store(false, ordering: .relaxed)
        state.withLock { post(&$0) }
    }

    private func post(_ state: inout State) {
        while let delta = state.takeovers.withDirectory({ $0.takeDelta() }) {
            for slot in state.takeovers.reachable {
                let copy = OutputBuffer(capacity: delta.count)
                copy.append(delta.bytes)
                let number = mesh.post(copy, to: slot, lane: .sessions)
                if number != 0 { state.announcements.posted(number, to: slot) }
            }
        }
    }

    /// Tells the other nodes at once what has changed, and calls `body` on that shard when they know. Who is silent is not waited for
    /// for more than a second.
    /// - Returns: whether there is nobody to be told: `body` is not called then.
    func tell(_ shard: Int, _ body: @escaping @Sendable (PersistentShard) -> Void) -> Bool {
        state.withLock { state in
            post(&state)
            return !state.announcements.wait(on: shard, body)
        }
    }

    /// - Parameter change: returns those that need not wait any more.
    func told(_ change: (inout SessionAnnouncements) -> [SessionAnnouncements.Waiting]) {
        for done in state.withLock({ change(&$0.announcements) }) { node.shards[done.shard].execute(done.body) }
    }

    // MARK: What the others say

    /// Names of the nodes whose clients are all known here.
    var completeNodes: Set<String> {
        state.withLock { state in
            let slots = state.takeovers.reachable.filter { state.takeovers.directory.isComplete(of: $0) }
            return Set(slots.compactMap { state.takeovers.name(of: $0)?.text })
        }
    }

    /// Whether other nodes can be reached.
    var hasOthers: Bool { state.withLock { !$0.takeovers.reachable.isEmpty } }

    func nodes(withClient clientID: String) -> [String] {
        state.withLock { state in
            let nodes = state.takeovers.directory.nodes(with: ClientDirectory.hash(clientID))
            return state.takeovers.reachable.filter { nodes & 1 << UInt64($0) != 0 }
                .compactMap { state.takeovers.name(of: $0)?.text }
        }
    }

    func receivedDirectory(_ kind: SessionBatch, _ bytes: Bytes, _ peer: MeshPeer) {
        guard kind != .clientDumpRequest else {
            beginDump(to: peer.slot)
            return
        }
        decide { state in
            var shared: [UInt64] = []
            let outcome = state.takeovers.withDirectory { $0.apply(bytes, from: peer.slot, shared: &shared) }
            for hash in shared { state.suspects[hash] = 0 }
            if outcome == .needsDump {
                _ = mesh.post(state.takeovers.directory.dumpRequest(), to: peer.slot, lane: .sessions)
            }
            return state.takeovers.heard(from: peer.slot)
        }
    }

    /// A node wants to know all. The first shard sends it as the link takes it.
    func beginDump(to slot: Int) {
        state.withLock { $0.dumps[slot] = ClientDirectory.Dump() }
        continueDump(to: slot)
    }

    /// Tells a node what ``ExclusiveClaims`` still has for it, and what is left of its dump.
    func continueDump(to slot: Int) {
        node.shards.first?.execute { [self] in continueDump(to: slot, on: $0) }
    }

    private func continueDump(to slot: Int, on shard: PersistentShard) {
        guard let links = shard.links else { return }
        while mesh.sessionBacklog(of: slot) < links.hub.highWaterMark / 2 {
            // Before the clients: whose session comes from here has its filters as long as it had them here.
            if exclusive.announce(to: slot) { continue }
            let isFinished = state.withLock { state in
                guard var dump = state.dumps[slot] else { return true }
                _ = mesh.post(state.takeovers.directory.nextChunk(of: &dump), to: slot, lane: .sessions)
                state.dumps[slot] = dump.isFinished ? nil : dump
                return dump.isFinished
            }
            if isFinished { return }
        }
        links.later { [self] in continueDump(to: slot, on: $0) }
    }
}
