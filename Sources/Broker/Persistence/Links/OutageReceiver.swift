import Buffers
import MQTTCodec

/// Gives one shard's clean sessions the messages that another node has held during an outage, and disconnects those that
/// have missed one. Confined to that shard. [ADR-0068]
///
/// Both concern only the sessions that existed when the message was published: a later one's client may have received it on
/// another node.
struct OutageReceiver {
    private static let reason = "messages_missed"

    let shard: Shard
    let hub: NodeLinks

    /// Passes a batch to all shards, in order with the messages that this shard passes to them.
    func receive(_ batch: Bytes, kind: MessageBatch, from slot: Int) {
        let lead = MessageBatch.lead(of: batch, wall: shard.context.wall)
        guard let stamp = kind.stamp(of: batch) else {
            guard let missed = MissedTopics.decode(kind.body(of: batch)), missed.allSatisfy(Self.isValid) else {
                return hub.reject(slot)
            }
            return onAllShards { $0.disconnectSubscribers(of: missed, lead: lead) }
        }
        let (messages, first) = (Array(kind.body(of: batch)), shard.index)
        onAllShards { receiver in
            messages.withUnsafeBytes { bytes in
                var reader = LinkMessage.Reader(bytes, lead: lead)
                let isFirst = receiver.shard.index == first
                let isValid = receiver.deliver(&reader, sentAt: stamp.sentAt &+ lead, toGroups: isFirst)
                if !isValid, isFirst { receiver.hub.reject(slot) }
            }
        }
    }

    private func onAllShards(_ task: @escaping @Sendable (OutageReceiver) -> Void) {
        for links in hub.shards {
            shard.outboxes.send(to: links.shard.index) { task(OutageReceiver(shard: links.shard, hub: links.hub)) }
        }
    }

    private static func isValid(_ entry: MissedTopics.Entry) -> Bool {
        entry.topic.isEmpty || entry.topic.withUnsafeBytes { (try? PublishView.validate(topic: $0)) != nil }
    }

    /// - Parameter wall: by this node's clock.
    private func isAffected(_ session: Session, by wall: Int64) -> Bool {
        // A creation time in the future means that the clock was set back.
        session.attachedShard == shard.index && !session.isPersistent
            && (session.createdAt <= wall || session.createdAt > shard.context.wall)
    }

    // MARK: Held messages

    /// - Returns: false if the batch is damaged.
    private func deliver(_ reader: inout LinkMessage.Reader, sentAt: Int64, toGroups: Bool) -> Bool {
        while reader.next() {
            let message = reader.message
            guard message.isDeliverable else { return false }
            shard.counters.progress.add(1)
            if toGroups { shard.counters.forwardedIn.add(1) }
            let publisher = shard.rules.events.needsPublisher ? message.makePublisher() : nil
            defer { withExtendedLifetime(publisher) {} }
            var view = message.view
            view.publisher = publisher
            let route = shard.routes.route(for: view.topic).takeUnretainedValue()
            if message.group.isEmpty {
                disconnect(deliver(view, on: route, sentAt: sentAt))
            } else if toGroups, view.traits.expiresAt > shard.context.wall {
                LinkReceiver(shard: shard, hub: hub).deliverToGroup(view, of: message, route: route)
            } else if toGroups {
                shard.drops.dropped(view, reason: .expired)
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
            if message.traits.expiresAt <= shard.context.wall {
                let traits = DeliveryTraits(qos: min(target.qos, message.traits.qos), isRetained: false)
                shard.drops.dropped(message, as: traits, session: session, reason: .expired)
            } else if !isOvertaken {
                shard.delivery.deliver(message, &publication, target: &target, epoch: .max)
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
            let route = entry.topic.withUnsafeBytes { shard.routes.route(for: $0).takeUnretainedValue() }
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
            shard.sessions.settled.filter { session in
                isAffected(session, by: wall)
                    && session.subscriptions.values.contains { $0.options.qos > 0 && $0.stream == nil }
            })
    }

    private func disconnect(_ sessions: [Session]) {
        for session in sessions {
            guard let connection = session.connection else { continue }
            shard.context.lines.warning(
                "A subscriber has missed messages during an outage between nodes; disconnecting it.",
                metadata: ["client.id": "\(session.clientID.escaped)"])
            connection.close(reason: Self.reason, code: .implementationSpecificError)
        }
    }
}
