import MQTTCodec
import Sessions

/// Sends persistent sessions' clients what the leader feeds, and reports their acknowledgements. Confined to its shard.
final class SessionSender: QueueSending, AcknowledgementRecording {
    /// It retains this component. ``PersistenceRoles`` sets it before the first tick.
    unowned(unsafe) var delivery: Delivery!

    private let context: ShardContext
    private let writer: CommandWriter
    private let events: RuleEvents
    private let drops: DropReporter

    init(_ logs: ShardLogs, events: RuleEvents, drops: DropReporter) {
        (context, writer, self.events, self.drops) = (logs.context, logs.writer, events, drops)
    }

    /// Takes a fed message, unless it is for another connection or has been fed by an earlier leader.
    func receive(
        _ message: QueuedMessage, position: UInt64, connection: UInt32, for session: Session, _ held: HeldSession
    ) {
        guard connection == held.connection, position >= held.fedBelow, let client = session.writer else { return }
        held.fedBelow = position + 1
        if message.message.traits.isRetained {
            delivery.noteFed(retained: message.message.header.id, to: session)
        }
        if !held.skipped.isEmpty, held.skipped.remove(position) != nil { return }
        // A retained message that has not been queued yet must not follow a later message of its topic.
        if session.retainedBacklog.hasOthers, !message.isRetained {
            _ = session.retainedBacklog.take(message.message.view.topic)
        }
        let entry = HeldSession.Entry(position: position, message: message)
        if held.buffer.isEmpty, !session.inflight.hasResends, canSend(entry, session, client) {
            // A message that is sent as it is published is in time, even with an expiry interval of 0. [MQTT-3.3.2-5]
            let traits = message.message.traits
            transmit(
                entry, session, held, client,
                mayExpire: traits.expiresAt > traits.receivedAt || context.wall - traits.receivedAt > 500)
        } else {
            assert(held.buffer.last.map { $0.position < position } ?? true, "Fed messages wait in the queue's order.")
            held.buffer.append(entry)
            delivery.sendQueued(of: session)
        }
    }

    private func canSend(_ entry: HeldSession.Entry, _ session: Session, _ client: PacketWriter) -> Bool {
        !client.isClosed && client.hasRoom(for: entry.message.message.byteCount) && session.hasWindow(on: client)
            && session.inflight.canAdd(HeldSession.packetIdentifier(entry.position))
    }

    /// Sends while the client has room. QoS 0 does not wait for the window. [MQTT-4.4.0-1] [MQTT-3.3.4-10]
    func sendQueued(of session: Session, to client: PacketWriter) {
        guard let held = HeldSession.of(session) else { return }
        // Each read of the reference retains it. [ADR-0016]
        let delivery: Delivery = delivery
        while client.hasRoom(for: held.buffer.first?.message.message.byteCount ?? 1), !client.isClosed {
            if let retained = session.retainedBacklog.popUnacknowledged() {
                delivery.transmit(QueuedMessage(retained), session: session, writer: client)
            } else if let entry = held.buffer.first, canSend(entry, session, client),
                !precedes(session.queue.firstUnacknowledged, entry)
            {
                held.buffer.removeFirst()
                transmit(entry, session, held, client, mayExpire: true)
            } else if let queued = session.queue.popFirstUnacknowledged() {
                delivery.transmit(queued, session: session, writer: client)
            } else {
                break
            }
        }
        if session.retainedBacklog.hasOthers { queueRetained(of: session, held) }
        guard let entry = held.buffer.first, session.inflight.isForgotten(HeldSession.packetIdentifier(entry.position))
        else { return }
        context.lines.warning(
            "A client left a message unacknowledged while 65,000 others were sent; it is disconnected.",
            metadata: ["client.id": "\(session.clientID.escaped)"])
        session.connection?.close(reason: "unanswered", code: .implementationSpecificError)
    }

    private func precedes(_ queued: QueuedMessage?, _ entry: HeldSession.Entry) -> Bool {
        queued.map { $0.message.traits.receivedAt < entry.message.message.traits.receivedAt } ?? false
    }

    /// Puts the retained messages of new subscriptions into the queue, as long as that is at most half full.
    func queueRetained(of session: Session, _ held: HeldSession) {
        let limits = context.settings.queueLimits
        var room = (
            messages: max(1, min(limits.messages / 2, 1024)) - held.buffer.count - held.unfed,
            bytes: min(limits.bytes / 2, 4 << 20)
        )
        while room.messages > 0, room.bytes > 0, let retained = session.retainedBacklog.popOther() {
            guard retained.message.traits.expiresAt > context.wall else {
                drops.dropped(QueuedMessage(retained), session: session, reason: .expired)
                continue
            }
            writer.append(encoding: { StoredMessageCodec.append(retained.message.view, to: $0) }) {
                .enqueue(epoch: held.epoch, qos: retained.qos, identifier: retained.identifier, body: $0)
            }
            room = (room.messages - 1, room.bytes - retained.message.byteCount)
            // Until the leader's count comes.
            held.unfed += 1
        }
    }

    private func transmit(
        _ entry: HeldSession.Entry, _ session: Session, _ held: HeldSession, _ client: PacketWriter,
        mayExpire: Bool
    ) {
        let (queued, position, identifier) = (
            entry.message, entry.position, HeldSession.packetIdentifier(entry.position)
        )
        assert(position < held.fedBelow, "A message is sent only to the connection for which it was fed.")
        let isDuplicate = position < held.resendBelow
        while let first = held.resend.first, first.position <= position { held.resend.removeFirst() }
        // A message that may have been sent does not expire. [MQTT-4.3.3-7]
        guard isDuplicate || !mayExpire || queued.message.traits.expiresAt > context.wall else {
            acknowledged(position, of: held)
            return drops.dropped(queued, session: session, reason: .expired)
        }
        defer { withExtendedLifetime(queued.message) {} }
        let view = queued.message.view
        guard
            client.send(
                view, qos: queued.qos, isRetained: queued.isRetained, isDuplicate: isDuplicate,
                packetIdentifier: identifier,
                identifiers: queued.identifiers)
        else {
            acknowledged(position, of: held)
            return drops.dropped(queued, session: session, reason: .tooLarge)
        }
        held.sentBelow = max(held.sentBelow, position + 1)
        session.inflight.add(
            queued.message, qos: queued.qos, isRetained: queued.isRetained, identifiers: queued.identifiers,
            identifier: identifier, position: position)
        session.statistics.delivered += 1
        context.countedTopics?.find(view.topic)?.countDelivered(qos: queued.qos)
        guard events.wantsDelivered else { return }
        let traits = DeliveryTraits(
            qos: queued.qos, isRetained: queued.isRetained, identifier: queued.identifiers.first)
        events.messageDelivered(view, as: traits, session: session)
    }

    func acknowledged(_ position: UInt64, of held: HeldSession) {
        guard position != InflightEntry.noPosition else { return }
        writer.acknowledge(position, of: held, isUrgent: held.unfed > 0 || !held.hasReadAhead)
    }

    func acknowledged(position: UInt64, of session: Session) {
        if let held = HeldSession.of(session) { acknowledged(position, of: held) }
    }

    func received(_ identifier: UInt16, position: UInt64, of session: Session) {
        writer.append(for: session) { .received(epoch: $0, identifier: identifier, position: position) }
    }

    func completed(_ identifier: UInt16, of session: Session) {
        writer.append(for: session) { .completed(epoch: $0, identifier: identifier) }
    }

    func takeUnsent(_ identifier: UInt16, qos: UInt8, of session: Session) -> UInt64? {
        guard let held = HeldSession.of(session),
            let index = held.resend.firstIndex(where: {
                HeldSession.packetIdentifier($0.position) == identifier && $0.qos == qos
            })
        else { return nil }
        let position = held.resend.remove(at: index).position
        if position < held.fedBelow {
            held.buffer.removeAll { $0.position == position }
        } else {
            held.skipped.insert(position)
        }
        return position
    }

    /// What is in flight is fed again when the client returns.
    func clientLeft(_ session: Session, _ held: HeldSession) {
        let unanswered = session.inflight.takePublished()
        held.resend.insert(contentsOf: unanswered, at: 0)
        held.unfed += unanswered.count
        held.resetFeed()
        if context.isDraining { queueRetained(of: session, held) }
    }
}
