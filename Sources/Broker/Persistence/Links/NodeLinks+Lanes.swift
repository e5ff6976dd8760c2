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
            links()?.acknowledgedState.withLock { $0[peer.slot] = number }
        } else {
            links()?.setAcknowledged(number, by: peer.slot)
        }
    }

    func down(_ peer: MeshPeer) { down(peer, loss: .silent, unacknowledged: []) }

    func down(_ peer: MeshPeer, loss: MeshLoss, unacknowledged: [OutputBuffer]) {
        if lane == .state { links()?.stateDown(peer, loss) } else { links()?.messagesDown(peer, unacknowledged) }
    }

    func setMembers(_ slots: UInt64) { if lane == .state { links()?.setMembers(slots) } }
}

/// What the mesh says, on its thread.
extension NodeLinks {
    /// Milliseconds in which a new member usually links. A starting node waits longer before it accepts clients.
    private static let linkGrace: Int64 = 2000

    private static func isSlot(_ slot: Int) -> Bool { slot >= 0 && slot < 64 }

    // MARK: State

    /// A member without a link is in an outage, because it may be running behind a broken one.
    func setMembers(_ slots: UInt64) {
        guard isStarted else { return }
        let previous = exchange(&members, with: slots)
        for slot in Slots(slots & ~previous) where peers[slot] == nil {
            if outages[slot] == nil { router.setReach(.missing, of: slot) }
            outages[slot, default: Outage()].graceEnd = services.runtime.now + Self.linkGrace
        }
        for slot in Slots(previous & ~slots) where peers[slot] == nil {
            outages[slot] = nil
            router.setReach(.down, of: slot)
            for shard in shards { shard.execute { $0.nodeDown(slot, unacknowledged: [], mayReturn: false) } }
        }
    }

    func stateUp(_ peer: MeshPeer) {
        guard Self.isSlot(peer.slot), isStarted else { return }
        let name = peer.name.text
        let slot = peer.slot
        // A process that returns keeps its old routes until it has sent them again.
        let isReturning = outages[slot]?.incarnation == peer.incarnation
        if !isReturning {
            lostNodes.forget(slot)
            if services.runtime.now < outages[slot]?.graceEnd ?? .max { outages[slot] = nil }
        }
        let endsOutage = outages[slot] != nil
        if arrivals[slot].incarnation != peer.incarnation { arrivals[slot] = (peer.incarnation, [:]) }
        names.withLock { $0[slot] = name }
        acknowledgedState.withLock { $0[slot] = 0 }
        router.setReach(endsOutage ? .awaited : .linked, of: slot)
        for shard in shards { shard.execute { $0.nodeUp(peer, endsOutage: endsOutage, isReturning: isReturning) } }
        peers[slot] = Peer(
            peer: peer, node: RemoteNode(slot: slot, name: name, isBeforeThis: name < services.name),
            routes: lostNodes.takeRoutes(of: slot) ?? PeerRoutes())
        up.bitwiseOr(1 << UInt64(peer.slot), ordering: .acquiringAndReleasing)
        hasMetOthers.store(true, ordering: .relaxed)
        witness.nodeUp(peer)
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

    func stateDown(_ peer: MeshPeer, _ loss: MeshLoss) {
        guard Self.isSlot(peer.slot), isStarted else { return }
        up.bitwiseAnd(~(1 << UInt64(peer.slot)), ordering: .acquiringAndReleasing)
        let mayReturn = loss == .silent || loss == .gone
        let isAwaited = loss == .silent
        let isOutage = mayReturn || members & 1 << UInt64(peer.slot) != 0
        outages[peer.slot] = isOutage ? Outage(incarnation: mayReturn ? peer.incarnation : nil) : nil
        // At once for all routes; the entries are taken out afterwards.
        router.setReach(isAwaited ? .awaited : isOutage ? .missing : .down, of: peer.slot)
        witness.nodeDown(peer, loss: loss)
        routes.linkDown(peer.slot)
        retainedSync.linkDown(peer)
        compareRetained(afterLossOf: peer.slot)
        guard let gone = peers[peer.slot] else { return }
        peers[peer.slot] = nil
        current.withLock { _ = $0.remove(gone.node.name) }
        let duration = isAwaited ? services.timeouts.outage : LostNodes.standardDuration
        lostNodes.add(gone.node, routes: gone.routes, now: services.runtime.now, duration: duration)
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
        case .retainedEnd: shards[peer.slot % shards.count].execute { $0.receiver.confirmRetained(of: peer) }
        case .laggingNodes, .laggedNodeDown: if !witness.receive(bytes, from: peer.slot) { reject(peer) }
        case .loneEnds:
            guard let hashes = LoneEnds.hashes(in: bytes) else { return reject(peer) }
            for shard in node.shards { shard.repeatStarts(of: hashes) }
        case .mark, nil: break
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
        if let routes = peers[slot]?.routes, routes.isCurrent, peers[slot]?.isBack == false {
            peers[slot]?.isBack = true
            current.withLock { _ = $0.insert(node.name) }
            endOutage(of: slot)
        }
        // The acknowledgement tells the other node that all shards here route by the batch. Its SUBACKs wait for it.
        if StateBatch(of: bytes) == .routeDumpEnd || changes.contains(where: { $0.value != nil }) {
            mesh.acknowledgeNow(slot)
        }
    }

    private func endOutage(of slot: Int) {
        guard outages.removeValue(forKey: slot) != nil else { return }
        // In this order, so that a shard holds nothing more once it has resumed.
        router.setReach(.linked, of: slot)
        for shard in shards { shard.execute { $0.resume(slot) } }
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

    /// Follows ``stateDown(_:_:)``.
    func messagesDown(_ peer: MeshPeer, _ unacknowledged: [OutputBuffer]) {
        guard Self.isSlot(peer.slot), isStarted else { return }
        let bit: UInt64 = 1 << UInt64(peer.slot)
        pressedBy.bitwiseAnd(~bit, ordering: .relaxed)
        pressing.bitwiseAnd(~bit, ordering: .relaxed)
        let mayReturn = outages[peer.slot]?.incarnation != nil
        let batches = unacknowledged.filter { $0.count >= MessageBatch.headerBytes }
        for (index, shard) in shards.enumerated() {
            nonisolated(unsafe) let own = batches.filter { MessageBatch.shard(of: $0.bytes) == index }  // handed over
            shard.execute { $0.nodeDown(peer.slot, unacknowledged: own, mayReturn: mayReturn) }
        }
    }

    func receivedMessages(_ bytes: Bytes, _ peer: MeshPeer) {
        guard Self.isSlot(peer.slot), peers[peer.slot] != nil, let kind = MessageBatch(of: bytes) else { return }
        let bit: UInt64 = 1 << UInt64(peer.slot)
        guard kind != .pressure else {
            if bytes.count > 1, bytes[1] != 0 {
                pressedBy.bitwiseOr(bit, ordering: .relaxed)
            } else {
                pressedBy.bitwiseAnd(~bit, ordering: .relaxed)
            }
            return
        }
        // The rest is checked where it is delivered: this thread serves all links.
        guard kind.isComplete(bytes) else { return reject(peer) }
        let sender = MessageBatch.shard(of: bytes)
        if let stamp = kind.stamp(of: bytes) {
            // Only its acknowledgement was lost.
            if kind == .resent, stamp.number <= arrivals[peer.slot].lastNumbers[sender] ?? 0 { return }
            arrivals[peer.slot].lastNumbers[sender] = stamp.number
            if kind == .numbered { mesh.acknowledgeNow(peer.slot) }
        }
        deliver(bytes, lane: .messages, from: peer.slot, to: sender % shards.count)
    }

    private func deliver(_ bytes: Bytes, lane: MeshLane, from slot: Int, to shard: Int) {
        inboxes[shard].append(batch: bytes, lane: lane, from: slot)
        let mailbox = shards[shard].scheduler.mailbox
        if mailbox.post(inboxes[shard]) { mailbox.wake() }
        pressIfFull(slot)
    }
}
