import Buffers

/// Delivers the batches that other nodes send to one shard. Confined to that shard.
struct LinkReceiver {
    /// How many nodes may pass a shared group's message on. Their views differ for milliseconds only.
    private static let maxPasses: UInt8 = 4

    let shard: Shard
    let hub: NodeLinks

    /// Only the length of the batch has been checked.
    func receiveMessages(_ bytes: Bytes, kind: MessageBatch, from slot: Int) {
        let lead = MessageBatch.lead(of: bytes, wall: shard.context.wall)
        var messages = LinkMessage.Reader(kind.body(of: bytes), lead: lead)
        var (count, isDeliverable) = (0, true)
        while isDeliverable, messages.next() {
            count += 1
            isDeliverable = receive(&messages, &count)
        }
        shard.counters.forwardedIn.add(count)
        // The messages before the damage have been delivered.
        if messages.isDamaged || !isDeliverable { hub.reject(slot) }
    }

    /// Like a local publish without rules, retained store, session log and other nodes, which saw it at its publisher.
    /// - Parameters:
    ///   - messages: stands at the message. Those after it with the same topic are delivered too, and added to `count`.
    /// - Returns: false if it is nothing that clients may get.
    private func receive(_ messages: inout LinkMessage.Reader, _ count: inout Int) -> Bool {
        let message = messages.message
        let hash = topicHash(message.topic)
        let cached = shard.routes.cached(message.topic, hash: hash)
        // A cached topic was validated when it was first seen.
        guard cached != nil || message.hasDeliverableTopic, message.hasDeliverableProperties else { return false }
        let pipeline = shard.pipeline
        let publisher = shard.rules.events.needsPublisher ? message.makePublisher() : nil
        var view = message.view
        view.publisher = publisher
        withExtendedLifetime(publisher) {
            (cached ?? shard.routes.read(view.topic, hash: hash))._withUnsafeGuaranteedRef { route in
                guard message.group.count == 0 else { return deliverToGroup(view, of: message, route: route) }
                if shard.clientTopics.takes(view) { return }
                pipeline.receiveFromNode(view, route: route)
                while messages.nextOfSameTopic() {
                    count += 1
                    (view.id, view.payload) = (messages.message.id, messages.message.payload)
                    pipeline.receiveFromNode(view, route: route)
                }
            }
        }
        return true
    }

    /// Another node has left the choice of a group's member to this one.
    func deliverToGroup(_ view: MessageView, of message: LinkMessage, route: Route) {
        var publication = Publication()
        let hop = GroupHop(encoded: message.passes)
        let group = route.groups.first { $0.group.name.withUnsafeBytes { compareBytes($0, message.group) == 0 } }
        if let group, shard.groups.deliverToMember(view, &publication, group: group, client: message.clientID, hop: hop)
        {
            return
        }
        // The last member here has left meanwhile.
        guard hop.passes < Self.maxPasses, let group else {
            return shard.drops.dropped(view, reason: .noSubscribers)
        }
        shard.counters.messagesRedispatched.add(1)
        shard.groups.deliverToGroup(
            view, &publication, group: group, client: message.clientID, passes: hop.passes + 1)
    }

    func receiveRetained(_ bytes: Bytes) {
        let (wall, store) = (shard.context.wall, hub.services.retained)
        var batch = RetainedBatch(bytes, wall: wall)
        while let record = batch.next() {
            switch record {
            case .set(let received, let stamp):
                let isWanted = shard.context.settings.retainerEnabled || BirthRecord.isRecord(received.topic)
                guard isWanted, received.traits.expiresAt > wall else { continue }
                let message = received.makeMessage()
                let outcome = store.store(message, stamp: stamp, wall: wall) { stamp in
                    shard.retainedRecorder?.save(retained: message, stamp: stamp).contains(.refused) != true
                } discard: {
                    _ = shard.retainedRecorder?.deleteRetained(received.topic, stamp: nil, existed: true)
                }
                switch outcome {
                case .stored, .older: break
                case .refused: hub.node.missesRetained.store(true, ordering: .relaxed)
                case .full: shard.counters.retainedFull.add(1)
                case .tooDeep: shard.counters.retainedTooDeep.add(1)
                }
            case .deleted(let topic, let stamp):
                store.remove(topic, stamp: stamp, wall: wall) {
                    _ = shard.retainedRecorder?.deleteRetained(topic, stamp: $0, existed: $1)
                }
                shard.retained.trimTombstones()
            }
        }
    }
}
