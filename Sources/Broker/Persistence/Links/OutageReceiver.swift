import Buffers
import MQTTCodec

/// Gives one shard's clean sessions the messages that another node has held during an outage, and disconnects those that
/// have missed one. Confined to that shard. [ADR-0068]
///
/// Both concern only the sessions that existed when the message was published: a later one's client may have received it on
/// another node.
final class OutageReceiver {
    private static let reason = "messages_missed"

    private let hub: NodeLinks
    private let events: RuleEvents
    private let routes: RouteResolver
    private let delivery: Delivery
    private let groups: SharedGroupDispatcher
    private let drops: DropReporter
    private let sessions: SessionTable
    private let outboxes: Outboxes
    private let context: ShardContext

    init(
        hub: NodeLinks, events: RuleEvents, routes: RouteResolver, delivery: Delivery, groups: SharedGroupDispatcher,
        drops: DropReporter, sessions: SessionTable, outboxes: Outboxes, context: ShardContext
    ) {
        (self.hub, self.events, self.routes, self.delivery, self.groups) = (hub, events, routes, delivery, groups)
        (self.drops, self.sessions, self.outboxes, self.context) = (drops, sessions, outboxes, context)
    }

    /// Passes a batch to all shards, in order with the messages that this shard passes to them.
    func receive(_ batch: Bytes, kind: MessageBatch, from slot: Int) {
        let lead = MessageBatch.lead(of: batch, wall: context.wall)
        guard let stamp = kind.stamp(of: batch) else {
            guard let missed = MissedTopics.decode(kind.body(of: batch)), missed.allSatisfy(Self.isValid) else {
                return hub.reject(slot)
            }
            return onAllShards { $0.disconnectSubscribers(of: missed, lead: lead) }
        }
        let (messages, first) = (Array(kind.body(of: batch)), context.index)
        onAllShards { receiver in
            messages.withUnsafeBytes { bytes in
                var reader = LinkMessage.Reader(bytes, lead: lead)
                let isFirst = receiver.context.index == first
                let isValid = receiver.deliver(&reader, sentAt: stamp.sentAt &+ lead, toGroups: isFirst)
                if !isValid, isFirst { receiver.hub.reject(slot) }
            }
        }
    }

    private func onAllShards(_ task: @escaping @Sendable (OutageReceiver) -> Void) {
        for (index, links) in hub.shards.enumerated() { outboxes.send(to: index) { task(links.receiver.outages) } }
    }

    private static func isValid(_ entry: MissedTopics.Entry) -> Bool {
        entry.topic.isEmpty || entry.topic.withUnsafeBytes { (try? PublishView.validate(topic: $0)) != nil }
    }

    /// - Parameter wall: by this node's clock.
    private func isAffected(_ session: Session, by wall: Int64) -> Bool {
        // A creation time in the future means that the clock was set back.
        session.attachedShard == context.index && !session.isPersistent
            && (session.createdAt <= wall || session.createdAt > context.wall)
    }

    // MARK: Held messages

    /// - Returns: false if the batch is damaged.
    private func deliver(_ reader: inout LinkMessage.Reader, sentAt: Int64, toGroups: Bool) -> Bool {
        while reader.next() {
            let message = reader.message
            guard message.isDeliverable else { return false }
            context.counters.progress.add(1)
            if toGroups { context.counters.forwardedIn.add(1) }
            let publisher = events.needsPublisher ? message.makePublisher() : nil
            defer { withExtendedLifetime(publisher) {} }
            var view = message.view
            view.publisher = publisher
            let route = routes.route(for: view.topic).takeUnretainedValue()
            if message.group.isEmpty {
                disconnect(deliver(view, on: route, sentAt: sentAt))
            } else if toGroups, view.traits.expiresAt > context.wall {
                message.deliver(view, toGroupOf: route, by: groups)
            } else if toGroups {
                drops.dropped(view, reason: .expired)
            }
        }
        return !reader.isDamaged
    }

    /// - Returns: the sessions that have missed a message.
    private func deliver(_ message: MessageView, on route: Route, sentAt: Int64) -> [Session] {
        var publication = Publication()
        var missing: [Session] = []
        let isOvertaken = message.traits.isRetained && hasLaterRetained(message)
        for var target in route.targets where isAffected(target.session, by: sentAt) {
            let (session, dropped) = (target.session, target.session.statistics.droppedQueueFull)
            if message.traits.expiresAt <= context.wall {
                let traits = DeliveryTraits(qos: min(target.qos, message.traits.qos), isRetained: false)
                drops.dropped(message, as: traits, session: session, reason: .expired)
            } else if !isOvertaken {
                delivery.deliver(message, &publication, target: &target, epoch: .max)
            }
            if target.qos > 0, isOvertaken || session.statistics.droppedQueueFull > dropped { missing.append(session) }
        }
        return missing
    }

    /// Whether another node has retained a later message, so that this one would leave subscribers with an outdated value.
    private func hasLaterRetained(_ message: MessageView) -> Bool {
        guard let current = hub.services.retained.message(on: message.topic) else { return false }
        return current.header.id.node != message.id.node && current.traits.receivedAt > message.traits.receivedAt
    }

    // MARK: Missed messages

    private func disconnectSubscribers(of missed: [MissedTopics.Entry], lead: Int64) {
        for entry in missed {
            guard !entry.topic.isEmpty else {
                disconnectAll(createdBy: entry.lastAt &+ lead)
                continue
            }
            let route = entry.topic.withUnsafeBytes { routes.route(for: $0).takeUnretainedValue() }
            let sessions =
                entry.receivers == .subscribers
                ? route.targets.filter { $0.qos > 0 }.map(\.session)
                : route.groups.flatMap(\.members).filter { $0.options.qos > 0 }.map(\.session)
            disconnect(sessions.filter { isAffected($0, by: entry.lastAt &+ lead) })
        }
    }

    /// For missed messages whose topics are unknown.
    func disconnectAll(createdBy wall: Int64) {
        disconnect(
            sessions.settled.filter { session in
                isAffected(session, by: wall)
                    && session.subscriptions.values.contains { $0.options.qos > 0 && $0.stream == nil }
            })
    }

    private func disconnect(_ sessions: [Session]) {
        for session in sessions {
            guard let connection = session.connection else { continue }
            context.lines.warning(
                "A subscriber has missed messages during an outage between nodes; disconnecting it.",
                metadata: ["client.id": "\(session.clientID.escaped)"])
            connection.close(reason: Self.reason, code: .implementationSpecificError)
        }
    }
}
