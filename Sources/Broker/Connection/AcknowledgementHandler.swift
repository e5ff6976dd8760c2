import Buffers
import MQTTCodec

/// Handles PUBACK, PUBREC, PUBREL and PUBCOMP, and sends what waited for room in the in-flight window. Confined to its shard.
final class AcknowledgementHandler {
    private let context: ShardContext
    private let delivery: Delivery
    private let rules: RuleEvents
    private let recorder: (any AcknowledgementRecording)?
    private let inboundFlows: (any InboundFlowRecording)?
    private let commits: (any CommitOrdering)?

    init(
        delivery: Delivery, rules: RuleEvents, recorder: (any AcknowledgementRecording)?,
        inboundFlows: (any InboundFlowRecording)?, commits: (any CommitOrdering)?, context: ShardContext
    ) {
        self.context = context
        self.delivery = delivery
        self.rules = rules
        self.recorder = recorder
        self.inboundFlows = inboundFlows
        self.commits = commits
    }

    @inline(__always)
    func handle(_ body: Bytes, type: PacketType, from connection: Connection) throws(ProtocolViolation) {
        let ack = try AckView.parse(body: body, type: type, version: connection.version)
        let isValid = connection.unretainedSession?._withUnsafeGuaranteedRef {
            handle(ack, type, $0, connection.writer)
        }
        if isValid == false { throw Self.wrongKind(type) }
    }

    /// - Returns: false for an acknowledgement of the wrong kind that must close the connection.
    @inline(__always)
    private func handle(_ ack: AckView, _ type: PacketType, _ session: Session, _ writer: PacketWriter) -> Bool {
        switch type {
        case .puback:
            guard let entry = session.inflight.finish(ack.packetIdentifier, phase: .published, qos: 1) else {
                return handleUnmatchedPuback(ack, session, writer)
            }
            if entry.position == InflightEntry.streamed {
                delivery.streams.acknowledged(ack.packetIdentifier, of: session)
            } else {
                if session.isPersistent { recorder?.acknowledged(position: entry.position, of: session) }
                countAcknowledged(entry, ack, session)
            }
            delivery.sendQueued(of: session)
        case .pubrec: return handlePubrec(ack, session, writer)
        case .pubrel: handlePubrel(ack, session, writer)
        default:
            guard session.inflight.finish(ack.packetIdentifier, phase: .released, qos: 2) != nil else {
                return toleratesUnmatched(ack, .pubcomp, session, writer)
            }
            if session.isPersistent { recorder?.completed(ack.packetIdentifier, of: session) }
            delivery.sendQueued(of: session)
        }
        return true
    }

    /// The client may acknowledge a message of an earlier connection before it is resent.
    @inline(never)
    private func handleUnmatchedPuback(_ ack: AckView, _ session: Session, _ writer: PacketWriter) -> Bool {
        guard session.isPersistent, let position = recorder?.takeUnsent(ack.packetIdentifier, qos: 1, of: session)
        else { return toleratesUnmatched(ack, .puback, session, writer) }
        recorder?.acknowledged(position: position, of: session)
        if ack.reasonCode.isError { delivery.drops.refused(nil, with: ack.reasonCode, session: session) }
        return true
    }

    /// [MQTT-4.3.3-4] [MQTT-4.4.0-2] [MQTT-4.3.3-6] [MQTT-4.8.2-6] [MQTT3-4.3.3-1]
    private func handlePubrec(_ ack: AckView, _ session: Session, _ writer: PacketWriter) -> Bool {
        let identifier = ack.packetIdentifier
        if session.isPersistent, let position = recorder?.takeUnsent(identifier, qos: 2, of: session) {
            handleUnsentPubrec(ack, position: position, session, writer)
            return true
        }
        if ack.reasonCode.isError {
            if let refused = session.inflight.finish(identifier, phase: .published, qos: 2) {
                if session.isPersistent { recorder?.acknowledged(position: refused.position, of: session) }
                delivery.drops.refused(refused, with: ack.reasonCode, session: session)
            }
            delivery.sendQueued(of: session)
            return true
        }
        let entry = session.inflight.release(identifier)
        guard entry != nil || toleratesUnmatched(ack, .pubrec, session, writer) else { return false }
        if let entry, entry.phase == .published {
            if session.isPersistent { persistRelease(identifier, position: entry.position, session, writer) }
            countAcknowledged(entry, ack, session)
        }
        let reason: ReasonCode = entry != nil || writer.version != .v5 ? .success : .packetIdentifierNotFound
        writer.acknowledge(.pubrel, identifier, reason)
        return true
    }

    /// PUBREC for a message of an earlier connection that has not been resent. [MQTT-4.3.3-4] [MQTT-4.3.3-6]
    @inline(never)
    private func handleUnsentPubrec(_ ack: AckView, position: UInt64, _ session: Session, _ writer: PacketWriter) {
        guard !ack.reasonCode.isError else {
            recorder?.acknowledged(position: position, of: session)
            return delivery.drops.refused(nil, with: ack.reasonCode, session: session)
        }
        session.inflight.add(
            nil, qos: 2, isRetained: false, identifiers: SubscriptionIdentifiers(), identifier: ack.packetIdentifier,
            position: position)
        persistRelease(ack.packetIdentifier, position: position, session, writer)
        writer.acknowledge(.pubrel, ack.packetIdentifier, .success)
    }

    private func persistRelease(_ identifier: UInt16, position: UInt64, _ session: Session, _ writer: PacketWriter) {
        recorder?.received(identifier, position: position, of: session)
        commits?.hold(writer)
    }

    /// [MQTT-4.3.3-11] [MQTT-4.3.3-12]
    private func handlePubrel(_ ack: AckView, _ session: Session, _ writer: PacketWriter) {
        let isKnown = session.awaitingRelease.remove(ack.packetIdentifier)
        if isKnown, session.isPersistent {
            // PUBCOMP frees the identifier, so it waits until the end of the flow is in the WAL.
            inboundFlows?.endInboundFlow(ack.packetIdentifier, of: session)
            commits?.hold(writer)
        }
        if !isKnown { context.counters.unmatched(.pubrel) }
        let reason: ReasonCode = isKnown || writer.version != .v5 ? .success : .packetIdentifierNotFound
        writer.acknowledge(.pubcomp, ack.packetIdentifier, reason)
    }

    @inline(__always)
    private func countAcknowledged(_ entry: InflightEntry, _ ack: AckView, _ session: Session) {
        guard !ack.reasonCode.isError else {
            return delivery.drops.refused(entry, with: ack.reasonCode, session: session)
        }
        context.counters.messagesAcked.add(1)
        if rules.wantsAcked { reportAcknowledged(entry, ack, session) }
    }

    @inline(never)
    private func reportAcknowledged(_ entry: InflightEntry, _ ack: AckView, _ session: Session) {
        guard let message = entry.message else { return }
        rules.messageAcked(message, as: entry.delivery, properties: ack.properties, session: session)
    }

    /// Whether the connection survives an acknowledgement that no message was waiting for. An unknown identifier may be
    /// a duplicate. One that is in flight needs another kind of packet: a protocol violation that closes the connection
    /// before MQTT 5. [MQTT3-4.8.0-1]
    @inline(never)
    private func toleratesUnmatched(_ ack: AckView, _ type: PacketType, _ session: Session, _ writer: PacketWriter)
        -> Bool
    {
        context.counters.unmatched(type)
        return writer.version == .v5 || session.inflight.entry(ack.packetIdentifier) == nil
    }

    @inline(never)
    private static func wrongKind(_ type: PacketType) -> ProtocolViolation {
        .error("MQTT3-4.8.0-1", "\(type) is the wrong acknowledgement for the in-flight message.")
    }
}
