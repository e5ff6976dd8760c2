import NIOCore

/// Links that come, go, and come back.
extension MeshCore {
    func adopt(_ connection: MeshConnection, _ hello: MeshHello, _ peer: PeerState) {
        if options.role == .replicant { follow(epoch: hello.epoch) }
        let old = peer.link
        let link = MeshLink(core: self, connection: connection, hello: hello, peer: peer)
        peer.link = link
        peer.lastHeard = loop.now
        peer.lastHello = hello
        peer.failures = 0
        peer.refusedConnections = 0
        // From now on it says itself where it is.
        if peer.member != nil { peer.acquaintance = nil }
        connection.user = link
        old?.connection.close("replaced by another connection")
        link.pump()
    }

    /// The connection has ended.
    func ended(_ link: MeshLink, _ reason: String) {
        guard let peer = link.peer, !link.isEnding else {
            guestLinks.removeAll { $0 === link }
            if guests[link.hello.name] === link { guests[link.hello.name] = nil }
            return
        }
        guard peer.link === link else { return }
        peer.link = nil
        note(peer, reason)
        dialSoon(peer)
    }

    // MARK: Up and down

    /// Begins anew with a node: what was before is void.
    func bringUp(_ peer: PeerState, _ hello: MeshHello, _ association: UInt64) {
        if peer.isUp {
            let restarted = peer.peer?.incarnation != hello.incarnation
            settle(
                peer, restarted ? "the node was restarted" : "the node declared this node down",
                loss: restarted ? .gone : .silent)
        }
        if peer.peer?.incarnation != hello.incarnation { activity.forgetSending(to: hello.nodeID) }
        var identity = hello.peer(slot: peer.slot)
        identity.association = association
        peer.association = association
        peer.peer = identity
        peer.lastFailure = nil
        activity.setSilent(false, peer.name)
        for lane in peer.lanes { lane.reset() }
        peer.outbox.open(association)
        publish()
        logger.notice(
            "A node is up.",
            metadata: [
                "peer.name": "\(peer.name)", "peer.role": "\(hello.role)", "peer.version": "\(hello.version)",
            ])
        for owner in owners { owner?.up(identity) }
    }

    /// Goes on where the last link stopped.
    /// - Returns: false when the other end claims what can't be.
    func resume(_ peer: PeerState, _ theirs: ResumePoint) -> Bool {
        for (lane, received) in zip(peer.lanes, theirs.received) where received > lane.highest { return false }
        counters.linksResumed += 1
        for (lane, received) in zip(peer.lanes, theirs.received) { acknowledged(peer, lane, upTo: received) }
        return true
    }

    func acknowledged(_ peer: PeerState, _ lane: PeerLane, upTo number: UInt64) {
        var freed = 0
        var isNews = false
        while let first = lane.unacknowledged.first, first.number <= number {
            let count = first.buffer.count
            lane.unacknowledged.removeFirst()
            freed += peer.outbox.weight(of: first.buffer)
            if lane.sent > 0 {
                lane.sent -= 1
                lane.inFlight -= count
            }
            pool.give(first.buffer)
            isNews = true
        }
        guard isNews, let identity = peer.peer else { return }
        peer.outbox.acknowledged(freed, of: lane.lane)
        owners[Int(lane.lane.rawValue) - 1]?.acknowledged(upTo: number, by: identity)
    }

    /// Declares a node down, and closes its link.
    func takeDown(_ peer: PeerState, _ reason: String, loss: MeshLoss = .silent) {
        settle(peer, reason, loss: loss)
        peer.link?.connection.close(reason)
        if peer.isWanted { dialSoon(peer) }
    }

    private func settle(_ peer: PeerState, _ reason: String, loss: MeshLoss) {
        guard peer.isUp, let identity = peer.peer else { return }
        let isOrderly = loss == .orderly
        peer.association = 0
        peer.peer = nil
        peer.outbox.close()
        _ = peer.outbox.drain(into: peer.lanes)  // an overflow no longer matters
        let unacknowledged = peer.lanes.map { $0.unacknowledged.map(\.buffer) }
        for lane in peer.lanes { lane.reset() }
        note(peer, reason)
        publish()
        // A node that is excluded against its will raises an alarm.
        let isDown = !isOrderly && loss != .refused
        logger.log(
            level: isDown ? .warning : .notice, isDown ? "A node is down." : "The link to a node was closed.",
            metadata: ["peer.name": "\(peer.name)", "reason": "\(reason)"])
        if !isOrderly { closeRaftStreams(of: identity, reason) }
        for (owner, batches) in zip(owners, unacknowledged) {
            owner?.down(identity, loss: loss, unacknowledged: batches)
        }
    }

    /// Streams have no keep-alive. One to a process that is gone would lose the next message, and after a partition TCP's
    /// retransmission timer would delay it.
    private func closeRaftStreams(of peer: MeshPeer, _ reason: String) {
        for stream in streams where stream.hello?.incarnation == peer.incarnation && stream.carriesRaft {
            stream.close(reason)
        }
    }

    func own(_ lane: MeshLane, _ owner: any MeshLaneOwner) {
        let index = Int(lane.rawValue) - 1
        owners[index] = owner
        for peer in slots.compactMap({ $0 }) {
            guard let identity = peer.peer else { continue }
            owner.up(identity)
            for batch in peer.lanes[index].takeEarly() {
                batch.withUnsafeBytes { owner.received($0, from: identity) }
            }
            peer.link?.pump()
        }
        owner.setMembers(memberSlots)
    }

    private var memberSlots: UInt64 { members.keys.compactMap { peers[$0] }.reduce(0) { $0 | 1 << UInt64($1.slot) } }

    private func publish() {
        let up = slots.compactMap { $0?.peer }
        published.withLock { $0 = up }
    }

    // MARK: Batches

    /// The time between two writes to a node that has much to get: each write wakes the other end, which costs both more than the messages of
    /// one tick of a shard.
    private static let pause = TimeAmount.microseconds(500)
    private static let pausingBytes = 16 * 1024

    /// Shards have left something.
    func wake(_ slot: Int) {
        guard let peer = slots[slot], peer.pausesUntil > loop.now else { return takePosted(slot) }
        loop.scheduleTask(deadline: peer.pausesUntil) { [self] in takePosted(slot) }
    }

    private func takePosted(_ slot: Int) {
        guard let peer = slots[slot] else { return }
        let before = peer.bytesSent
        defer { if peer.bytesSent - before > Self.pausingBytes { peer.pausesUntil = loop.now + Self.pause } }
        guard peer.outbox.drain(into: peer.lanes) else {
            counters.overflows += 1
            return takeDown(
                peer, "its send queue exceeded \(options.backlogLimit >> 20) MB: it is not reading")
        }
        peer.link?.pump()
    }

    // MARK: Time

    /// Every keep-alive time.
    func tick(every interval: TimeAmount) {
        let now = loop.now
        // By how much this thread has stood still is nobody else's silence.
        let lateness = max(.nanoseconds(0), now - lastTick - interval * 2)
        lastTick = now
        clock?.update()
        let limit = TimeAmount.milliseconds(Int64(options.failureMilliseconds))
        for peer in slots.compactMap({ $0 }) {
            if lateness > .nanoseconds(0) {
                peer.lastHeard = min(now, peer.lastHeard + lateness)
                // Clients wait until it is known who is still there.
                if peer.link == nil { dial(peer, afterMilliseconds: 0) }
            }
            if now - peer.lastHeard > limit {
                if peer.isUp {
                    activity.setSilent(true, peer.name)
                    takeDown(peer, "it has been silent for \(options.failureMilliseconds) ms")
                } else if let link = peer.link {
                    link.connection.close("it has been silent for \(options.failureMilliseconds) ms")
                }
            }
            peer.link?.tick(now)
        }
        for link in guestLinks { link.tick(now) }
    }

    // MARK: Membership

    func setMembers(_ list: [MeshMember], removed gone: Set<UInt64>, asOf sequence: UInt64) {
        // A lone node's present time becomes its cluster's.
        clock?.update()
        defer { clock?.membersChanged() }
        options.membersAsOf = sequence
        members = Dictionary(list.filter { $0.name != options.name }.map { ($0.name, $0) }) { $1 }
        removed = gone
        for peer in slots.compactMap({ $0 }) where members[peer.name] == nil {
            peer.member = nil
            // Those that let this node in stay, until there is a list.
            if !members.isEmpty { peer.acquaintance = nil }
            if !peer.isWanted, !mayStay(peer.link?.hello) { retire(peer, "the node is no longer a member") }
        }
        for member in members.values.sorted(by: { $0.name < $1.name }) { enlist(member) }
        for owner in owners { owner?.setMembers(memberSlots) }
        for stream in streams where !mayStay(stream.hello) {
            stream.close("the node is no longer a member")
        }
    }

    private func mayStay(_ hello: MeshHello?) -> Bool {
        hello.map { admission.mayStay($0.name, $0.standing) } ?? false
    }

    private func enlist(_ member: MeshMember) {
        guard let peer = peer(named: member.name) else {
            logger.error("Peer limit reached.", metadata: ["peer.name": "\(member.name)"])
            return
        }
        let isNew = peer.member == nil
        peer.member = member
        peer.acquaintance = nil
        retired.removeAll { $0 == member.name }

        if let there = peer.peer?.nodeID ?? peer.link?.hello.nodeID, member.nodeID != 0, there != member.nodeID,
            !mayStay(peer.link?.hello)
        {
            peer.link?.connection.close(MeshRefusal.otherID.explanation)
            takeDown(peer, MeshRefusal.otherID.explanation, loss: .refused)
        } else if isNew, peer.link == nil, !peer.isDialing {
            peer.failures = 0
            dialSoon(peer)
        }
    }

    private func retire(_ peer: PeerState, _ reason: String) {
        peer.dialTask?.cancel()
        if let link = peer.link, link.isServing {
            peer.link = nil
            guestLinks.append(link)
            link.endWhenAnswered(reason)
        }
        peer.link?.connection.close(reason)
        takeDown(peer, reason, loss: .orderly)
        guard !retired.contains(peer.name) else { return }
        retired.append(peer.name)

    }

    /// Another identity: what this node was to the others is over. A cluster that has just been founded, or recovered, is none.
    func introduce(nodeID: UInt64, clusterID: UInt64, epoch: UInt64, role: NodeRole) {
        let isOther = nodeID != options.nodeID || (options.clusterID != 0 && clusterID != options.clusterID)
        options.nodeID = nodeID
        options.clusterID = clusterID
        options.role = role
        guard isOther else { return follow(epoch: epoch) }
        options.epoch = epoch
        for peer in slots.compactMap({ $0 }) {
            peer.link?.connection.close("this node's identity has changed")
            takeDown(peer, "this node's identity has changed", loss: .orderly)
        }
        for stream in streams { stream.close("this node's identity has changed") }
        for connection in opening { connection.close("this node's identity has changed") }
    }

    /// Once this node knows of a recovery, it drops the cores that were left out, and refuses them when they dial again.
    private func follow(epoch: UInt64) {
        guard epoch > options.epoch else { return }
        options.epoch = epoch
        for peer in slots.compactMap({ $0 }) {
            guard let hello = peer.lastHello, hello.role == .core, hello.epoch < epoch else { continue }
            takeDown(peer, MeshRefusal.oldEpoch.explanation, loss: .refused)
        }
    }

    /// Writes what has been posted.
    /// - Returns: done when all nodes that are linked have acknowledged it, at the deadline at the latest.
    func deliverAll(until deadline: NIODeadline) -> EventLoopFuture<Void> {
        for peer in slots.compactMap({ $0 }) where peer.isUp { takePosted(peer.slot) }
        let isDone = slots.allSatisfy { peer in
            guard let peer, let link = peer.link, link.isResumed else { return true }
            return peer.lanes.allSatisfy(\.unacknowledged.isEmpty)
        }
        guard !isDone, loop.now < deadline else { return loop.makeSucceededVoidFuture() }
        return loop.flatScheduleTask(in: .milliseconds(1)) { [self] in deliverAll(until: deadline) }.futureResult
    }

    func stop() {
        isStopped = true
        for peer in slots.compactMap({ $0 }) {
            peer.dialTask?.cancel()
            let link = peer.link
            settle(peer, "this node is stopping", loss: .orderly)
            link?.sayGoodbye()
        }
        for link in guestLinks { link.connection.closeAfterFlush("stopped") }
        for stream in streams { stream.closeAfterFlush("stopped") }
        for connection in opening { connection.close("stopped") }
    }
}
