import Buffers
import Cluster
import Storage
import Topics

/// Messages that persistent sessions on other nodes are to keep. [ADR-0009]
extension ShardLinks {
    /// Bytes that wait on disk for one node, from one shard, at most: then the oldest go.
    private static let mostWaiting = 256 << 20
    /// Of the disk, read at a time. The next page follows the answer to the last one.
    private static let pageMessages = 1024
    private static let pageBytes = 128 * 1024
    /// In one turn of the loop, when somebody waits for them.
    private static let hurriedPages = 8

    func handoff(_ slot: Int) -> Handoff {
        if let found = handoffs[slot] { return found }
        let made = Handoff(slot: slot)
        handoffs[slot] = made
        return made
    }

    /// A message for the subscribers of nodes that have persistent sessions among them.
    ///
    /// - Parameters:
    ///   - absent: those of them that can't be reached.
    ///   - isMail: no client of this shard waits for it.
    func append(
        _ message: MessageView, _ publication: inout Publication, keptBy nodes: UInt64, absent: UInt64,
        isMail: Bool = false
    ) {
        guard let stage = shard.durable else {
            return append(message, to: nodes & ~absent, withPublisher: shard.rules.needsPublisher)
        }
        var left = nodes
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            if message.traits.exchange != 0, hasRecovered(message, for: slot) { continue }
            let handoff = handoff(slot)
            let isAbsent = absent & 1 << UInt64(slot) != 0
            if isAbsent, !handoff.isDiverted { divert(handoff) }
            guard !handoff.isDiverted else {
                store(message, group: [], for: handoff, isBelated: isAbsent)
                continue
            }
            let kept = publication.copy(of: message)
            handoff.remember(kept, isMail: isMail)
            // What rules publish meanwhile has no exchange.
            let isOpen = message.traits.exchange != 0 && publication.flow != 0 && listening & 1 << UInt64(slot) != 0
            if isOpen { publication.notifiedNodes |= 1 << UInt64(slot) }
            append(
                message, group: Bytes(start: nil, count: 0), passes: 0, kept: repetition(of: message),
                exchange: exchange(of: message), openExchange: isOpen ? publication.flow : 0, to: slot)
            if isMail { stage.relay(node: slot) } else { stage.await(node: slot) }
        }
    }

    /// Whether the message went to this node's disk for that one in an earlier life.
    private func hasRecovered(_ message: MessageView, for slot: Int) -> Bool {
        hub.node.recovered.contains(message, for: RecoveredExchanges.holder(node: hub.name(of: slot)))
    }

    /// What a node is told of a QoS 2 message that it may have got before.
    private func repetition(of message: MessageView) -> KeptFlags {
        if message.traits.isResent { return .resent }
        return message.traits.wasKept && message.traits.qos == 2 ? .repeated : []
    }

    /// A message of which a member of a shared group there is to get one copy.
    ///
    /// - Parameter isKept: whether persistent sessions are among the members: the acknowledgement waits for the node.
    func append(
        _ message: MessageView, _ publication: inout Publication, group: SharedGroup, passes: UInt8, to slot: Int,
        isKept: Bool, isMail: Bool
    ) {
        guard message.traits.qos > 0 else {
            return group.name.withUnsafeBytes { append(message, group: $0, passes: passes, to: slot) }
        }
        let kept = publication.copy(of: message)
        guard isKept, let stage = shard.durable else {
            if message.traits.qos == 1 { confirm(kept, group, by: slot) }
            return group.name.withUnsafeBytes { append(message, group: $0, passes: passes, to: slot) }
        }
        let handoff = handoff(slot)
        // Behind what is on the disk already.
        guard !handoff.isDiverted else { return store(message, group: group.name, for: handoff, isBelated: false) }
        handoff.remember(kept, group: group, isMail: isMail)
        // Released there as well, so that the next message like it is not taken for this one.
        if !isMail, message.traits.exchange != 0, publication.flow != 0 {
            publication.notifiedNodes |= 1 << UInt64(slot)
        }
        group.name.withUnsafeBytes {
            append(
                message, group: $0, passes: passes, kept: repetition(of: message),
                exchange: exchange(of: message, group: $0), to: slot)
        }
        if isMail { stage.relay(node: slot) } else { stage.await(node: slot) }
    }

    /// The same while nobody else is in the group but persistent sessions of a node that is away.
    func store(_ message: MessageView, group: SharedGroup, for slot: Int) {
        let handoff = handoff(slot)
        if !handoff.isDiverted { divert(handoff) }
        store(message, group: group.name, for: handoff, isBelated: true)
    }

    /// What nodes call a QoS 2 message that may come to them again; 0 for others. A copy for a shared group is a message of its own.
    func exchange(of message: MessageView, group: Bytes = Bytes(start: nil, count: 0)) -> UInt64 {
        guard message.traits.qos == 2 else { return 0 }
        let own = message.traits.exchange
        // Another node's: it keeps its name.
        guard own >> 63 == 0 else { return own }
        var name = (own != 0 ? own : message.id.low) ^ hub.origin
        if group.count > 0 { name ^= SharedFilter.hash(ofName: group) }
        name = (name ^ name >> 30) &* 0xBF58_476D_1CE4_E5B9
        name = (name ^ name >> 27) &* 0x94D0_49BB_1331_11EB
        return name ^ name >> 31 | 1 << 63
    }

    /// A client has released a message: those who know of it forget it. What is answered from now on waits until they have.
    func release(_ exchange: UInt64, toldTo nodes: UInt64) {
        hub.node.received.release(exchange)
        guard let stage = shard.durable else { return }

        var left = nodes & listening
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            let handoff = handoff(slot)
            write(released: exchange, to: slot)
            // One that has not told its routes may still be starting: it hears of it, and is not waited for.
            if handoff.isBack {
                handoff.ask()
                stage.await(node: slot)
            }
            // Not with a page, which may be refused.
            if handoff.isDiverted { post(slot) }
        }

    }

    /// - Returns: for how many answers of other nodes this hold, or relay, has to wait.
    func claim(_ nodes: UInt64, for token: UInt64, isRelay: Bool) -> Int {
        var count = 0
        var left = nodes
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            count += handoffs[slot]?.claim(token, isRelay: isRelay) ?? 0
        }
        return count
    }

    /// Nobody waits for what was sent on to these nodes in this tick.
    func disclaim(_ nodes: UInt64) {
        for case let handoff? in handoffs where nodes & 1 << UInt64(handoff.slot) != 0 { handoff.disclaim() }
    }

    /// Another node has stored a batch, or could not store all of it.
    func answered(_ number: UInt64, by slot: Int, isRefused: Bool) {
        guard let handoff = handoffs[slot], let question = handoff.answered(number), let stage = shard.durable else {
            return
        }
        for token in question.tokens { stage.confirmed(token, sequence: 0, isRefused: isRefused) }
        if isRefused, question.isRelayed { stage.refusedTick = true }
        if isRefused, question.isAwaited { stage.refusesHold = true }
        guard let page = question.page else { return }
        if isRefused {
            // Its disk is full.
            handoff.pausedUntil = shard.now + 1000
            handoff.isRefused = true
        } else {
            stage.remove(page.positions, from: page.queue)
        }
        waiting |= 1 << UInt64(slot)
    }

    // MARK: While a node is away

    /// From now on the disk takes what is for the node: first what it has not said to have stored.
    func divert(_ handoff: Handoff) {
        handoff.isDiverted = true
        handoff.isBack = false
        guard let stage = shard.durable else { return }
        let lost = handoff.lose()
        for question in lost {
            for kept in question.messages {
                withExtendedLifetime(kept.message) {
                    if let group = kept.group, kept.message.traits.qos == 1 {
                        // Another member may have it: at least once.
                        shard.core.groups.redispatch(kept.message, group: group.number, isRelayed: false)
                    } else {
                        store(kept.message.view, group: kept.group?.name ?? [], for: handoff, isBelated: true)
                    }
                }
            }
        }
        stage.waitAgain(lost.flatMap(\.tokens), hasUnclaimed: lost.contains { $0.isAwaited })
    }

    /// - Parameters:
    ///   - group: the ``SharedGroup/name`` of the group that a member is to be chosen of; empty for all who subscribe.
    ///   - isBelated: the node is away: who comes to it later and is no persistent session does not get the message.
    private func store(_ message: MessageView, group: [UInt8], for handoff: Handoff, isBelated: Bool) {
        guard let stage = shard.durable else { return }
        var flags: KeptFlags = isBelated ? .belated : []
        if message.traits.isResent { flags.insert(.resent) }
        if handoff.queues.isEmpty, let queue = stage.makeQueue(for: hub.name(of: handoff.slot)) {
            handoff.queues = [queue]
        }
        guard let queue = handoff.queues.last else { return }
        stage.append(message, to: queue, group: group, note: UInt32(flags.rawValue))
        handoff.noteStored(bytes: message.topic.count + message.properties.count + message.payload.count)
        if handoff.isOutrun { congested |= 1 << UInt64(handoff.slot) }
        guard handoff.unseenBytes > Self.mostWaiting / 64 || queue.nextPosition & 0xFFFF == 0 else { return }
        handoff.unseenBytes = 0
        dropOldest(queue, of: handoff, stage)
    }

    private func dropOldest(_ queue: StoredQueue, of handoff: Handoff, _ stage: DurableStage) {
        guard let (oldest, count) = stage.store.surplus(of: queue, limit: Self.mostWaiting),
            handoff.dropped.queue != queue.id || oldest.lowerBound >= handoff.dropped.below
        else { return }
        handoff.dropped = (queue.id, oldest.upperBound)
        let reported = shard.rules.wantsDropped ? reportDropped(oldest, of: queue, stage) : 0
        stage.remove(oldest, from: queue)
        shard.counters.countMessagesDropped(.nodeQueueFull, count - reported)
        shard.lines.log(
            .error, "Too much waits for a node that is away: the oldest messages for its sessions are dropped.",
            metadata: ["queue.bytes": "\(Self.mostWaiting)"])
    }

    /// Reads them in one go, since the queue stays in use.
    /// - Returns: how many could be read.
    private func reportDropped(_ positions: Range<UInt64>, of queue: StoredQueue, _ stage: DurableStage) -> Int {
        var count = 0
        _ = stage.reader.read(queue, from: positions.lowerBound, limit: .max) { stored in
            guard positions.contains(stored.position) else { return false }
            guard let message = StoredMessageCodec.decode(stored.body) else { return true }
            shard.dropped(stored: message, reason: .nodeQueueFull)
            count += 1
            return true
        }
        return count
    }

    /// The node can be reached. Until it has told its routes, the disk takes what is for its persistent sessions.
    func nodeUp(_ peer: MeshPeer) {
        associate(peer.slot, peer.association, featureLevel: peer.featureLevel)
        guard shard.durable != nil else { return }
        adoptQueues(of: peer.name.text, peer.slot)
        divert(handoff(peer.slot))
    }

    /// First comes what waited for the node when this one ended: it is older than what is under way.
    func adoptQueues(of name: String, _ slot: Int) {
        guard let queues = shard.durable?.nodeQueues.removeValue(forKey: name) else { return }
        let handoff = handoff(slot)
        handoff.queues = queues + handoff.queues
    }

    /// It has told what it subscribes to.
    func nodeIsBack(_ slot: Int) {
        guard let handoff = handoffs[slot] else { return }
        handoff.isBack = true
        handoff.pausedUntil = 0
        if handoff.isDiverted { waiting |= 1 << UInt64(slot) }
    }

    /// It is no member any more: nobody will ask for what waits.
    func nodeRemoved(_ slot: Int) {
        guard let handoff = handoffs[slot], let stage = shard.durable else { return }
        let lost = handoff.lose()
        stage.waitAgain(lost.flatMap(\.tokens), hasUnclaimed: false)
        for kept in lost.flatMap(\.messages) { shard.core.drops.dropped(kept.message, reason: .nodeRemoved) }
        for queue in handoff.queues { shard.discard(nodeQueue: queue) }
        handoffs[slot] = nil
        waiting &= ~(1 << UInt64(slot))
    }

    // MARK: When it is back

    /// Sends what waits on disk, a page for each node at a time.
    func sendWaiting() {
        guard let stage = shard.durable else { return }
        var left = waiting
        while left != 0 {
            let slot = left.trailingZeroBitCount
            left &= left &- 1
            guard let handoff = handoffs[slot], handoff.isDiverted, handoff.isBack else {
                waiting &= ~(1 << UInt64(slot))
                continue
            }
            // The sessions that somebody waits for have in memory what their node's disk has refused: on to what is behind it.
            let goesOn = handoff.isRefused && !handoff.flushes.isEmpty
            guard goesOn || shard.now >= handoff.pausedUntil else { continue }
            if !goesOn, !handoff.isReading {
                handoff.readFromStart()
                sendPage(handoff, stage)
            }
            if !handoff.flushes.isEmpty { hurry(handoff, stage) }
        }
    }

    private func sendPage(_ handoff: Handoff, _ stage: DurableStage) {
        let (index, start) = handoff.next
        guard index < handoff.queues.count else { return endDiversion(handoff) }
        let queue = handoff.queues[index]
        var positions: Range<UInt64> = 0..<0
        var bytes = 0
        let outcome = stage.reader.read(queue, from: start, limit: Self.pageMessages) { stored in
            positions = (positions.isEmpty ? stored.position : positions.lowerBound)..<stored.position + 1
            bytes += stored.body.count
            send(stored, to: handoff.slot)
            return bytes < Self.pageBytes
        }
        if case .damaged(let position) = outcome {
            stage.remove(position..<position + 1, from: queue)
            shard.counters.storageLost.add(1)
        }
        if !positions.isEmpty {
            handoff.read(positions, of: queue)
            begin(handoff.slot)
            post(handoff.slot)
            waiting &= ~(1 << UInt64(handoff.slot))
        } else if outcome == .end, handoff.isReading || handoff.isRefused {
            if index + 1 < handoff.queues.count { handoff.readNextQueue() }
        } else if outcome == .end, !stage.isUnsettled {
            if handoff.queues.count > 1 {
                stage.drop(handoff.queues.removeFirst())
            } else {
                endDiversion(handoff)
            }
        } else {
            if case .failed = outcome { handoff.forgetLead() }
            if !stage.store.log.admission.isDisjoint(with: [.diskFull, .failed]) { handoff.forgetLead() }
            // Not written yet.
            shard.wakeSoon()
        }
    }

    private func endDiversion(_ handoff: Handoff) {
        handoff.isDiverted = false
        waiting &= ~(1 << UInt64(handoff.slot))
    }

    // MARK: Flushes

    /// Calls `body` once all that has come for the node until now is on its link, what waits on disk included. Not when the node is
    /// lost before.
    func flush(_ slot: Int, _ key: FlushMarks.Key, _ body: @escaping () -> Void) {
        post(slot)
        guard let stage = shard.durable, let handoff = handoffs[slot], handoff.isDiverted,
            let queue = handoff.queues.last
        else { return body() }
        stage.commit()
        // Asked again, it is still about what there was the first time.
        let end = handoff.flushes[key]?.end ?? queue.nextPosition
        handoff.flushes[key] = Handoff.Flush(queue: queue, end: end, body: body)
        if handoff.isBack { waiting |= 1 << UInt64(slot) }
    }

    /// Somebody waits for what is there: pages leave without answers to those before, which may wait for the very session that
    /// the flush is for.
    private func hurry(_ handoff: Handoff, _ stage: DurableStage) {
        for _ in 0..<Self.hurriedPages {
            handoff.flushes = handoff.flushes.filter { _, flush in
                let isSent = isSent(flush, handoff, stage)
                if isSent { flush.body() }
                return !isSent
            }
            guard !handoff.flushes.isEmpty, handoff.isDiverted, handoff.next.queue < handoff.queues.count,
                !hub.isCongested(handoff.slot, above: hub.highWaterMark / 2)
            else { break }
            sendPage(handoff, stage)
        }
        guard !handoff.flushes.isEmpty else { return }
        waiting |= 1 << UInt64(handoff.slot)
        shard.wakeSoon()
    }

    private func isSent(_ flush: Handoff.Flush, _ handoff: Handoff, _ stage: DurableStage) -> Bool {
        guard handoff.isDiverted, let index = handoff.queues.firstIndex(where: { $0 === flush.queue }),
            index >= handoff.next.queue
        else { return true }
        guard index == handoff.next.queue else { return false }
        return (stage.store.firstPosition(of: flush.queue, from: handoff.next.position) ?? .max) >= flush.end
    }

    private func send(_ stored: StoredMessage, to slot: Int) {
        guard let message = StoredMessageCodec.decode(stored.body) else { return shard.counters.storageLost.add(1) }
        guard message.traits.expiresAt > shard.wall else { return shard.dropped(stored: message, reason: .expired) }
        var view = message.view
        handoffs[slot]?.noteSent(bytes: view.topic.count + view.properties.count + view.payload.count)
        let publisher = message.makePublisher()
        view.publisher = publisher
        let flags = KeptFlags(rawValue: UInt8(truncatingIfNeeded: stored.note)).union(.repeated)
        withExtendedLifetime(publisher) {
            (message.target?.sharedFilter ?? []).withUnsafeBytes {
                // One batch for the whole page, which has one question.
                _ = write(view, group: $0, passes: 0, kept: flags, exchange: exchange(of: view, group: $0), to: slot)
            }
        }
    }
}
