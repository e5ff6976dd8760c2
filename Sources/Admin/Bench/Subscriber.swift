import Buffers
import MQTTClient
import MQTTCodec

/// Subscribes, acknowledges deliveries and passes them to the audit. Confined to the run's event loop.
final class Subscriber: ClientRole {
    /// At least one. No two of them overlap.
    let subscriptions: [Subscription]
    private let qos: QoS
    private let audit: DeliveryAudit
    private let publishers: PublisherPool?
    /// One bit for each QoS 2 packet identifier that awaits its PUBREL; allocated on first use.
    private var unreleased: [UInt64] = []

    init(subscriptions: [Subscription], qos: QoS, audit: DeliveryAudit, publishers: PublisherPool?) {
        self.subscriptions = subscriptions
        self.qos = qos
        self.audit = audit
        self.publishers = publishers
    }

    func start(_ connection: ClientConnection, limits: Properties) -> Bool {
        let entries = subscriptions.map {
            SubscribePacket.Entry(filter: $0.filter, options: SubscriptionOptions(qos: qos))
        }
        SubscribePacket(packetIdentifier: 1, subscriptions: entries)
            .encode(to: connection.output, version: connection.version)
        return false
    }

    func writabilityChanged() {}

    func receive(_ header: FrameHeader, body: Bytes, on connection: ClientConnection, now: Nanoseconds) throws -> Bool {
        let version = connection.version
        switch header.type {
        case .publish:
            let message = try PublishView.parse(body: body, flags: header.flags, version: version, from: .server)
            // A QoS 2 packet that is repeated before its PUBREL is not a second delivery. [MQTT-4.3.3-10]
            let isRepeat = message.qos == .exactlyOnce && mark(message.packetIdentifier, unreleased: true)
            if !isRepeat, let stamp = audit.record(message, receiver: receiver(of: message.topic), now: now) {
                publishers?.delivered(stamp, now: now)
            }
            if message.qos != .atMostOnce {
                answer(message.qos == .atLeastOnce ? .puback : .pubrec, message.packetIdentifier, on: connection)
            }
        case .pubrel:
            let identifier = try AckView.parse(body: body, type: .pubrel, version: version).packetIdentifier
            _ = mark(identifier, unreleased: false)
            answer(.pubcomp, identifier, on: connection)
        default:
            guard case .suback(let ack) = try Packet.decode(header: header, body: body, version: version, from: .server)
            else { throw BenchError("The broker sent an unexpected \(header.type) packet to a subscriber.") }
            try ack.reasons.forEach(check)
            return true
        }
        return false
    }

    private func receiver(of topic: Bytes) -> Int {
        (subscriptions.dropFirst().first { $0.matches(topic) } ?? subscriptions[0]).receiver
    }

    private func check(_ reason: ReasonCode) throws {
        if reason.isError {
            throw BenchError("The broker refused a subscription: \(reason.eventName). Check the topic and its ACL.")
        }
        if reason.rawValue < qos.rawValue {
            throw BenchError("The broker granted only QoS \(reason.rawValue). Lower --qos.")
        }
    }

    private func answer(_ type: PacketType, _ identifier: UInt16, on connection: ClientConnection) {
        AckEncoder.append(
            type, packetIdentifier: identifier, reason: .success, version: connection.version, to: connection.output)
    }

    /// - Returns: the bit's previous value.
    private func mark(_ identifier: UInt16, unreleased isSet: Bool) -> Bool {
        if unreleased.isEmpty { unreleased = [UInt64](repeating: 0, count: 1024) }
        let (word, bit) = (Int(identifier >> 6), UInt64(1) << UInt64(identifier & 63))
        let previous = unreleased[word]
        unreleased[word] = isSet ? previous | bit : previous & ~bit
        return previous & bit != 0
    }
}
