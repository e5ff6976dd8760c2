import Buffers
import Cluster
import Topics

/// What comes from other nodes, in the mailbox.
extension PersistentShard {
    /// A batch as it came. Nothing in one of messages has been looked at.
    func receiveBatch(_ bytes: Bytes, lane: MeshLane, from slot: Int) {
        switch lane {
        case .messages where bytes.first == MessageBatch.answers.rawValue:
            MessageBatch.forEachAnswer(in: bytes) { links?.answered($0, by: slot, isRefused: $1) }
        case .messages: receiveMessages(bytes, from: slot)
        case .state: receiveRetained(bytes)
        case .sessions: break
        }
    }

    private func receiveMessages(_ bytes: Bytes, from slot: Int) {
        guard bytes.count >= MessageBatch.headerBytes else { return }
        let (asker, question) = (MessageBatch.shard(of: bytes), MessageBatch.question(of: bytes))
        let (difference, overflows) = wall.subtractingReportingOverflow(MessageBatch.wall(of: bytes))
        let lead = overflows ? 0 : difference
        // Who asks is told of all of the batch or of nothing.
        guard question == 0 || MessageBatch.isValid(bytes, lead: lead) else {
            links?.hub.reject(slot)
            links?.answer(question, of: asker, on: slot, isRefused: true)
            return
        }
        if question != 0 { settleQuestions(of: asker, on: slot, upTo: MessageBatch.settled(of: bytes)) }
        var messages = MessageBatch.messages(of: bytes, lead: lead)
        var count = 0
        var isDeliverable = true
        while isDeliverable, messages.next() {
            guard !messages.message.kept.contains(.released) else {
                node.received.release(messages.message.openExchange)
                continue
            }
            count += 1
            let isNew = messages.message.traits.exchange == 0 || take(messages.message, question, of: asker, on: slot)
            if isNew { isDeliverable = receive(&messages, &count, from: slot, lead: lead) }
        }
        counters.forwardedIn.add(count)
        // What stood before the damage has been delivered.
        if messages.isDamaged || !isDeliverable { links?.hub.reject(slot) }
        guard question != 0 else { return }
        if let durable {
            durable.request(from: .node(slot: slot, shard: asker), token: question)
        } else {
            links?.answer(question, of: asker, on: slot, isRefused: false)
        }
    }

    /// - Returns: false when the sessions here have the message already, or will have.
    private func take(_ message: LinkMessage, _ question: UInt64, of asker: Int, on slot: Int) -> Bool {
        let (exchange, id) = (message.traits.exchange, message.id)
        links?.taken[slot << 8 | asker, default: []].append((question, exchange, id, message.openExchange))
        guard node.received.take(message, from: slot, now: now) else {
            // Who asks must not hear of it before it is stored, wherever that is.
            durable?.requireCommitted()
            durable?.relay(shards: otherShards)
            return false
        }
        // Another message by the same name: what was before is done with.
        if message.kept.isDisjoint(with: [.repeated, .resent]) { durable?.forgetRecovered(exchange) }
        return true
    }

    /// These questions' messages will not come again.
    private func settleQuestions(of asker: Int, on slot: Int, upTo settled: UInt64) {
        guard let links, let first = links.taken[slot << 8 | asker]?.first, first.question <= settled else { return }
        var over: [UInt64] = []
        while let next = links.taken[slot << 8 | asker]?.first, next.question <= settled {
            links.taken[slot << 8 | asker]?.removeFirst()
            if node.received.settle(next.exchange, next.id) { over.append(next.exchange) }
        }
        forget(over)
    }

    private func forget(_ exchanges: [UInt64]) {
        guard durable != nil, !exchanges.isEmpty else { return }
        for target in 0..<node.shards.count { send(to: target) { $0.durable?.forget(exchanges) } }
    }

    /// The node is lost, and may send again what it has not called settled.
    /// - Parameter hasEnded: see ``MeshPeer``.
    func forgetQuestions(of slot: Int, hasEnded: Bool) {
        guard let links else { return }
        node.received.nodeLost(slot, hasEnded: hasEnded, now: now)
        for key in links.taken.keys where key >> 8 == slot {
            let left = links.taken.removeValue(forKey: key) ?? []
            forget(node.received.orphan(left.lazy.map { ($0.exchange, $0.id) }))
        }
    }

    /// Like a local publish without rules, retained store and other nodes: these saw it where it was published.
    /// - Parameters:
    ///   - messages: stands at the message. Those behind it on the same topic go the same way, without another look-up.
    ///   - count: grows by these.
    /// - Returns: false when it is nothing that clients may get; nobody has then.
    private func receive(_ messages: inout LinkMessage.Reader, _ count: inout Int, from slot: Int, lead: Int64) -> Bool
    {
        let message = messages.message
        let hash = topicHash(message.topic)
        let cached = core.routes.cached(message.topic, hash: hash)
        // A topic in the cache has been validated when it came first.
        guard cached != nil || message.hasDeliverableTopic, message.hasDeliverableProperties else { return false }
        let pipeline = core.pipeline
        let publisher = rules.needsPublisher ? message.makePublisher() : nil
        var view = message.view
        view.publisher = publisher
        withExtendedLifetime(publisher) {
            let route = cached ?? core.routes.read(view.topic, hash: hash)
            route._withUnsafeGuaranteedRef { route in
                if message.group.count > 0 {
                    deliverToGroup(view, of: message, route: route)
                } else if message.kept.contains(.belated) {
                    let belated = Belated(node: slot, publishedAt: view.traits.receivedAt &+ lead)
                    deliverBelated(view, belated, route: route)
                } else {
                    pipeline.receiveFromNode(view, route: route)
                    while messages.nextOfSameTopic() {
                        count += 1
                        (view.id, view.payload) = (messages.message.id, messages.message.payload)
                        pipeline.receiveFromNode(view, route: route)
                    }
                }
            }
        }
        return true
    }

    /// Another node has left the choice of a group's member to this one.
    private func deliverToGroup(_ view: MessageView, of message: LinkMessage, route: Route) {
        var publication = Publication()
        let group = route.groups.first { $0.group.name.withUnsafeBytes { compareBytes($0, message.group) == 0 } }
        if let group, hasRecovered(view, group) { return }
        if let group, core.groups.deliverToMember(view, &publication, group: group, client: message.clientID) { return }
        // The last one has left meanwhile.
        guard message.passes < Self.mostPasses, let group else {
            return core.drops.dropped(view, reason: .noSubscribers)
        }
        counters.messagesRedispatched.add(1)
        core.groups.deliverToGroup(
            view, &publication, group: group, client: message.clientID, passes: message.passes + 1, isRelayed: true)
    }

    /// Nodes that pass a message for a shared group on before it is given up: their views differ for milliseconds only.
    private static let mostPasses: UInt8 = 4

    private func receiveRetained(_ bytes: Bytes) {
        var batch = RetainedBatch(bytes, wall: wall)

        while let record = batch.next() {
            switch record {
            case .set(let message, let stamp): retain(message, stamp)
            case .deleted(let topic, let stamp):
                node.retained.remove(topic, stamp: stamp, wall: wall) {
                    persistRetainedRemoval(topic, $0, wasThere: $1)
                }
                core.retained.trimTombstones()
            }
        }

    }

    private func retain(_ received: LinkMessage, _ stamp: RetainedStamp) {
        guard settings.retainerEnabled, received.traits.expiresAt > wall else { return }
        var view = received.view
        let publisher = received.makePublisher()
        view.publisher = publisher
        let message = withExtendedLifetime(publisher) { Message.make(copying: view) }
        switch node.retained.store(message, stamp: stamp, wall: wall, persist: { persistRetained(message) }) {
        case .stored, .older: break
        case .refused: links?.hub.missesRetained.store(true, ordering: .relaxed)
        case .full: counters.retainedFull.add(1)
        case .tooDeep: counters.retainedTooDeep.add(1)
        }
    }
}
