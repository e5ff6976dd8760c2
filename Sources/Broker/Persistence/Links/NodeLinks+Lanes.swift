import Buffers
import Logging
import Mesh
import Synchronization

/// The owner of a lane: passes on to the node's links what the mesh says.
final class LinkLane: MeshLaneOwner {
    private let lane: MeshLane
    private let links: @Sendable () -> NodeLinks?

    init(_ lane: MeshLane, _ links: NodeLinks) {
        self.lane = lane
        self.links = { [weak links] in links }
    }

    func up(_ peer: MeshPeer) {
        if lane == .state { links()?.stateUp(peer) } else { links()?.messagesUp(peer) }
    }

    func received(_ bytes: Bytes, from peer: MeshPeer) {
        if lane == .state { links()?.receivedState(bytes, peer) } else { links()?.receivedMessages(bytes, peer) }
    }

    func acknowledged(upTo number: UInt64, by peer: MeshPeer) {
        if lane == .state {
            links()?.routes.acknowledged(upTo: number, by: peer.slot)
        } else {
            links()?.setAcknowledged(number, by: peer.slot)
        }
    }

    func down(_ peer: MeshPeer) {
        if lane == .state { links()?.stateDown(peer) } else { links()?.messagesDown(peer) }
    }

}

/// What the mesh says, on its thread.
extension NodeLinks {
    private static func isSlot(_ slot: Int) -> Bool { slot >= 0 && slot < 64 }

    // MARK: State

    func stateUp(_ peer: MeshPeer) {
        guard Self.isSlot(peer.slot), isStarted else { return }
        let name = peer.name.text
        let slot = peer.slot
        lostNodes.forget(slot)
        names.withLock { $0[slot] = name }
        for shard in shards { shard.execute { $0.associate(slot, peer.association) } }

        peers[slot] = Peer(
            peer: peer, node: RemoteNode(slot: slot, name: name, isBeforeThis: name < services.name))
        up.bitwiseOr(1 << UInt64(peer.slot), ordering: .acquiringAndReleasing)
        hasMetOthers.store(true, ordering: .relaxed)
        router.setReachable(peer.slot, true)
        retainedSync.linkUp(peer)
        _ = mesh.post(StateBatch.retainedHello.signal, to: slot, lane: .state)
        tellState(to: slot)
    }

    /// All routes, and what the retained topics come to.
    private func tellState(to slot: Int) {
        routes.beginDump(to: slot)
        shards.first?.execute { $0.add(ShardLinks.Replay(slot: slot, buckets: nil)) }
        tellRetained(to: slot)
    }

    private func tellRetained(to slot: Int) {
        if let digest = services.retained.digest(wall: wall) { _ = mesh.post(digest, to: slot, lane: .state) }
    }

    func stateDown(_ peer: MeshPeer) {
        guard Self.isSlot(peer.slot), isStarted else { return }
        up.bitwiseAnd(~(1 << UInt64(peer.slot)), ordering: .acquiringAndReleasing)
        // At once for all routes; the entries are taken out afterwards.
        router.setReachable(peer.slot, false)
        routes.linkDown(peer.slot)
        retainedSync.linkDown(peer)
        compareRetained(afterLossOf: peer.slot)
        guard let gone = peers[peer.slot] else { return }
        peers[peer.slot] = nil
        current.withLock { _ = $0.remove(gone.node.name) }
        lostNodes.add(gone.node, routes: gone.routes, now: services.runtime.now)
    }

    func receivedState(_ bytes: Bytes, _ peer: MeshPeer) {
        guard Self.isSlot(peer.slot), peers[peer.slot] != nil else { return }
        switch StateBatch(of: bytes) {
        case .routeDelta, .routeDumpBegin, .routeDumpChunk, .routeDumpEnd: receivedRoutes(bytes, peer.slot)
        case .routeDumpRequest: tellState(to: peer.slot)
        case .retainedDigest: receivedDigest(bytes, peer)
        case .retainedDigestRequest: tellRetained(to: peer.slot)
        case .retainedEntries:
            guard RetainedBatch.isValid(bytes) else {
                reject(peer)
                return
            }
            node.willReceiveRetained(at: wall)
            deliver(bytes, lane: .state, from: peer.slot, to: peer.slot % shards.count)
        case .retainedHello: retainedSync.received(.retainedHello, from: peer)
        case .retainedStored: retainedSync.received(.retainedStored, from: peer)
        // By way of the shard that stores the entries before it.
        case .retainedEnd: shards[peer.slot % shards.count].execute { $0.hub.confirmRetained(of: peer, on: $0.shard) }
        case nil: break
        }
    }

    private func receivedRoutes(_ bytes: Bytes, _ slot: Int) {
        guard let peer = peers[slot]?.peer, let node = peers[slot]?.node else { return }
        var changes: [RouteChange] = []
        switch peers[slot]?.routes.apply(bytes, changes: &changes) {
        case .applied, .ignored, nil: break
        case .needsDump: requestDump(from: slot)
        case .malformed:
            peers[slot]?.isDamaged = true
            reject(peer)
        }
        router.apply(changes, from: node)
        // The acknowledgement tells the other node that all shards here route by the batch. Its SUBACKs wait for it.
        if StateBatch(of: bytes) == .routeDumpEnd || changes.contains(where: { $0.value != nil }) {
            mesh.acknowledgeNow(slot)
        }
        if let routes = peers[slot]?.routes, routes.isCurrent, peers[slot]?.isBack == false {
            peers[slot]?.isBack = true
            current.withLock { _ = $0.insert(node.name) }
        }
    }

    private func requestDump(from slot: Int) {
        peers[slot]?.isDamaged = false
        if let request = peers[slot]?.routes.dumpRequest() { _ = mesh.post(request, to: slot, lane: .state) }
    }

    /// Milliseconds since 1970.
    var wall: Int64 { services.runtime.read().wall }

    private func receivedDigest(_ bytes: Bytes, _ peer: MeshPeer) {
        guard let buckets = services.retained.differences(from: bytes, wall: wall) else {
            reject(peer)
            return
        }
        if !services.retained.isClockConfirmed {
            logger.warning(
                "The clocks of this node and another differ by more than a day; retained messages do not reach both until the clocks are corrected.",
                metadata: ["peer.name": "\(peer.name)"])
        }
        retainedSync.received(.retainedDigest, from: peer)
        let slot = peer.slot
        shards[slot % shards.count].execute { $0.add(ShardLinks.Replay(slot: slot, buckets: buckets)) }
    }

    private func confirmRetained(of peer: MeshPeer, on shard: Shard) {
        // Refused entries are requested again, and another marker follows them.
        let hasAll = !node.missesRetained.load(ordering: .relaxed)
        retainedSync.receivedEnd(from: peer, hasAll: hasAll)
        guard hasAll else { return }
        let confirm: (Bool) -> Void = { [mesh] isStored in
            guard isStored else { return }
            _ = mesh.post(StateBatch.retainedStored.signal, to: peer.slot, lane: .state, association: peer.association)
        }
        if let commits = shard.commits { commits.whenCommitted(confirm) } else { confirm(true) }
    }

    /// What came from the node in that slot is not what it should be. Any thread.
    func reject(_ slot: Int) { if let peer = mesh.peers.first(where: { $0.slot == slot }) { reject(peer) } }

    private func reject(_ peer: MeshPeer) {
        rejected.wrappingAdd(1, ordering: .relaxed)
        logger.error(
            "Cannot read a batch from another node; it is dropped.",
            metadata: ["peer.name": "\(peer.name)", "peer.version": "\(peer.version)"])
    }

    /// What a node answers that is asked for its routes' hash.
    func handleRouteHash() {
        mesh.handle(.routeHash) { [weak self] _, _, reply in
            guard let self else {
                reply(.failure(.refused("stopping")))
                return
            }
            reply(.success(routes.summary))
        }
    }

    /// Any thread; the answer comes on the mesh's.
    func compareRoutes(with peer: MeshPeer) {
        mesh.call(peer.name, method: .routeHash, body: [], timeoutMilliseconds: 5000) { [weak self] result in
            guard let self, case .success(let summary) = result, Self.isSlot(peer.slot),
                let known = peers[peer.slot], known.peer.incarnation == peer.incarnation
            else { return }
            let comparison = summary.withUnsafeBytes { peers[peer.slot]?.routes.compare(with: $0) }
            guard comparison == .different || known.isDamaged else { return }
            logger.warning(
                "The routes of another node are out of sync; requesting them again.",
                metadata: ["peer.name": "\(peer.name)"])
            requestDump(from: peer.slot)
        }
    }

    // MARK: Messages

    func messagesUp(_ peer: MeshPeer) {
        guard Self.isSlot(peer.slot) else { return }
        setAcknowledged(0, by: peer.slot)
    }

    func messagesDown(_ peer: MeshPeer) {
        guard Self.isSlot(peer.slot), isStarted else { return }
        let bit: UInt64 = 1 << UInt64(peer.slot)
        router.setReachable(peer.slot, false)
        pressedBy.bitwiseAnd(~bit, ordering: .relaxed)
        pressing.bitwiseAnd(~bit, ordering: .relaxed)
        let acknowledged = acknowledged(by: peer.slot)
        for shard in shards { shard.execute { $0.nodeLost(peer, acknowledged: acknowledged) } }
    }

    func receivedMessages(_ bytes: Bytes, _ peer: MeshPeer) {
        guard Self.isSlot(peer.slot), isStarted, let first = bytes.first else { return }
        let bit: UInt64 = 1 << UInt64(peer.slot)
        switch MessageBatch(rawValue: first) {
        case .messages:
            // Looked at where it is delivered: this thread serves all links.
            guard bytes.count >= MessageBatch.headerBytes else { return reject(peer) }
            let shard = MessageBatch.shard(of: bytes) % shards.count
            deliver(bytes, lane: .messages, from: peer.slot, to: shard)
        case .pressure:
            if bytes.count > 1, bytes[1] != 0 {
                pressedBy.bitwiseOr(bit, ordering: .relaxed)
            } else {
                pressedBy.bitwiseAnd(~bit, ordering: .relaxed)
            }
        case nil: break
        }
    }

    private func deliver(_ bytes: Bytes, lane: MeshLane, from slot: Int, to shard: Int) {
        inboxes[shard].append(batch: bytes, lane: lane, from: slot)
        let mailbox = shards[shard].shard.mailbox
        if mailbox.post(inboxes[shard]) { mailbox.wake() }
        pressIfFull(slot)
    }
}
