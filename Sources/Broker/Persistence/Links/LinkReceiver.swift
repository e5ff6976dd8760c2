import Buffers
import Mesh

/// Delivers the batches that other nodes send to one shard. Confined to that shard.
final class LinkReceiver {
    let outages: OutageReceiver

    private let hub: NodeLinks
    private let events: RuleEvents
    private let routes: RouteResolver
    private let pipeline: PublishPipeline
    private let groups: SharedGroupDispatcher
    private let clientTopics: ClientTopicOrder
    private let retained: RetainedPublisher
    private let recorder: (any RetainedRecording)?
    private let commits: (any CommitOrdering)?
    private let context: ShardContext

    init(
        hub: NodeLinks, outages: OutageReceiver, events: RuleEvents, routes: RouteResolver, pipeline: PublishPipeline,
        groups: SharedGroupDispatcher, clientTopics: ClientTopicOrder, retained: RetainedPublisher,
        recorder: (any RetainedRecording)?, commits: (any CommitOrdering)?, context: ShardContext
    ) {
        (self.hub, self.outages, self.events, self.routes) = (hub, outages, events, routes)
        (self.pipeline, self.groups, self.clientTopics, self.retained) = (pipeline, groups, clientTopics, retained)
        (self.recorder, self.commits, self.context) = (recorder, commits, context)
    }

    func receive(_ batch: Bytes, lane: MeshLane, from slot: Int) {
        guard lane != .state else { return receiveRetained(batch) }
        switch MessageBatch(of: batch) {
        case let kind? where kind == .resent || kind == .missed: outages.receive(batch, kind: kind, from: slot)
        case let kind?: receiveMessages(batch, kind: kind, from: slot)
        case nil: break
        }
    }

    /// Only the length of the batch has been checked.
    private func receiveMessages(_ bytes: Bytes, kind: MessageBatch, from slot: Int) {
        let lead = MessageBatch.lead(of: bytes, wall: context.wall)
        var messages = LinkMessage.Reader(kind.body(of: bytes), lead: lead)
        var (count, isDeliverable) = (0, true)
        while isDeliverable, messages.next() {
            count += 1
            isDeliverable = receive(&messages, &count)
        }
        context.counters.forwardedIn.add(count)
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
        let cached = routes.cached(message.topic, hash: hash)
        // A cached topic was validated when it was first seen.
        guard cached != nil || message.hasDeliverableTopic, message.hasDeliverableProperties else { return false }
        let publisher = events.needsPublisher ? message.makePublisher() : nil
        var view = message.view
        view.publisher = publisher
        withExtendedLifetime(publisher) {
            (cached ?? routes.read(view.topic, hash: hash))._withUnsafeGuaranteedRef { route in
                guard message.group.count == 0 else { return message.deliver(view, toGroupOf: route, by: groups) }
                if clientTopics.takes(view) { return }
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

    /// Tells a node that its retained messages are stored here, once the entries that it has sent are committed.
    func confirmRetained(of peer: MeshPeer) {
        // Refused entries are requested again, and another marker follows them.
        let hasAll = !hub.node.missesRetained.load(ordering: .relaxed)
        hub.retainedSync.receivedEnd(from: peer, hasAll: hasAll)
        guard hasAll else { return }
        let confirm: (Bool) -> Void = { [mesh = hub.mesh] isStored in
            guard isStored else { return }
            _ = mesh.post(StateBatch.retainedStored.signal, to: peer.slot, lane: .state, association: peer.association)
        }
        if let commits { commits.whenCommitted(confirm) } else { confirm(true) }
    }

    private func receiveRetained(_ bytes: Bytes) {
        let (wall, store) = (context.wall, hub.services.retained)
        var batch = RetainedBatch(bytes, wall: wall)
        while let record = batch.next() {
            switch record {
            case .set(let received, let stamp):
                let isWanted = context.settings.retainerEnabled || BirthRecord.isRecord(received.topic)
                guard isWanted, received.traits.expiresAt > wall else { continue }
                let message = received.makeMessage()
                let outcome = store.store(message, stamp: stamp, wall: wall) { stamp in
                    recorder?.save(retained: message, stamp: stamp).contains(.refused) != true
                } discard: {
                    _ = recorder?.deleteRetained(received.topic, stamp: nil, existed: true)
                }
                switch outcome {
                case .stored, .older: break
                case .refused: hub.node.missesRetained.store(true, ordering: .relaxed)
                case .full: context.counters.retainedFull.add(1)
                case .tooDeep: context.counters.retainedTooDeep.add(1)
                }
            case .deleted(let topic, let stamp):
                store.remove(topic, stamp: stamp, wall: wall) {
                    _ = recorder?.deleteRetained(topic, stamp: $0, existed: $1)
                }
                retained.trimTombstones()
            }
        }
    }
}
