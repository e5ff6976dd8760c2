import Buffers
import Dispatcher
import MQTTClient
import MQTTCodec
import RowQueue

/// Publishes a transfer's rows in a clean session. A row's packet identifier is its position plus one. QoS 0 has no
/// acknowledgement, so the answer to a later packet confirms it.
///
/// `@unchecked Sendable`: all but ``client`` is confined to that client's thread.
final class MQTTPublisher: ClientRole, @unchecked Sendable {
    /// A write ends with the message that reaches this many bytes.
    private static let maxWrite = 1 << 16
    private static let maxPacketSize = 1 << 28

    let client = BackgroundClient()
    private let endpoint: Endpoint
    private let connectTimeout: Duration
    private let connect: ConnectPacket
    private let maxInflight: Int
    private let hasOneTopic: Bool
    private let mailbox: MQTTWriter.Mailbox
    private var limits = Properties()
    private var silentRefusals = SilentRefusals()
    private var transfer: Transfer?
    /// The rows before this one are sent or rejected.
    private var next = 0
    private var isInflight: [Bool] = []
    private var inflight = 0
    /// The QoS 0 rows that are sent and not confirmed, in order.
    private var unconfirmed: ArraySlice<Int> = []

    init(
        _ connector: MQTTConnector, clientID: String, connectTimeout: Duration, hasOneTopic: Bool,
        _ mailbox: MQTTWriter.Mailbox
    ) {
        var connect = connector.connect
        (connect.clientID, connect.cleanStart) = (clientID, true)
        self.connect = connect
        self.hasOneTopic = hasOneTopic
        self.mailbox = mailbox
        maxInflight = connector.maxInflight
        self.connectTimeout = connectTimeout
        endpoint = connector.endpoint
    }

    func start(_ transfer: Transfer) {
        (self.transfer, next, inflight, unconfirmed) = (transfer, 0, 0, [])
        isInflight = Array(repeating: false, count: transfer.rows.count)
        guard client.connection == nil else { return advance() }
        client.open(endpoint, connect, timeout: connectTimeout, role: self) { [unowned self] in handle($0) }
    }

    func close() {
        client.close()
        transfer = nil
        mailbox.isConnected.store(false, ordering: .relaxed)
    }

    private func handle(_ event: ClientConnection.Event) {
        switch event {
        case .established:
            mailbox.isConnected.store(true, ordering: .relaxed)
            mailbox.progress.add(1, ordering: .relaxed)
        case .read:
            let sent = next
            advance()
            if next == sent, transfer != nil { client.connection?.expectMore() }
        case .failed(let error), .dropped(let error):
            var failure = MQTTErrors.connectionEnd(
                error, wasConnected: mailbox.isConnected.exchange(false, ordering: .relaxed))
            guard let transfer = transfer.take() else { return }
            if connect.version != .v5, case .retryable(_, _, .processing) = failure.verdict {
                let open = transfer.rows.indices.filter { !transfer.isConfirmed[$0] && transfer.errors[$0] == nil }
                failure = silentRefusals.error(closedAt: open.map { transfer.rows[$0] }) ?? failure
            }
            mailbox.end(transfer, failure)
        }
    }

    // MARK: Sending

    func start(_ connection: ClientConnection, limits: Properties) -> Bool {
        self.limits = limits
        return true
    }

    /// Not at once, since a write may be the cause.
    func writabilityChanged() { client.execute { self.advance() } }

    private func advance() {
        guard let transfer, let connection = client.connection, connection.isEstablished else { return }
        // [MQTT-3.3.4-7]
        let window = min(maxInflight, Int(limits.receiveMaximum ?? .max))
        let hadUnsent = next < transfer.rows.count
        // Half a window at a time keeps the writes few, since brokers send each acknowledgement by itself.
        while next < transfer.rows.count, inflight <= window / 2, connection.isWritable {
            while next < transfer.rows.count, inflight < window, connection.output.count < Self.maxWrite {
                publish(next, of: transfer, connection)
                next += 1
            }
            connection.flush(now: connection.now)
        }
        guard next == transfer.rows.count, self.transfer != nil else { return }
        if hadUnsent, !unconfirmed.isEmpty { return connection.ping(now: connection.now) }
        if connection.unansweredPings == 0 { confirmUnacknowledged(before: next, of: transfer) }
        guard inflight == 0, unconfirmed.isEmpty else { return }
        self.transfer = nil
        mailbox.end(transfer, nil)
    }

    private func publish(_ index: Int, of transfer: Transfer, _ connection: ClientConnection) {
        let row = transfer.rows[index]
        let record = MQTTRecord(row.headers)
        // [MQTT-3.2.2-11]
        let qos = QoS(rawValue: min(record.qos.rawValue, limits.maximumQoS ?? 2)) ?? record.qos
        let packet = PublishEncoder(
            topic: row.target, payload: row.body, qos: qos, isDuplicate: false, isRetained: record.isRetained,
            packetIdentifier: UInt16(index + 1), version: connect.version, forwardedProperties: record.properties,
            messageExpiryInterval: nil, subscriptionIdentifier: 0, otherSubscriptionIdentifiers: nil)
        // [MQTT-3.2.2-14] [MQTT-3.2.2-15]
        if record.isRetained, limits.retainAvailable == false {
            return transfer.reject(
                index, MQTTErrors.refusal(.retainNotSupported, "the broker does not support retain"))
        }
        if case let largest = limits.maximumPacketSize.map(Int.init) ?? Self.maxPacketSize, packet.size > largest {
            return transfer.reject(
                index, MQTTErrors.refusal(.packetTooLarge, "the broker accepts at most \(largest) bytes"))
        }
        packet.append(to: connection.output)
        guard qos != .atMostOnce else { return unconfirmed.append(index) }
        isInflight[index] = true
        inflight += 1
    }

    // MARK: Acknowledgements

    func receive(_ header: FrameHeader, body: Bytes, on connection: ClientConnection, now: Nanoseconds) throws -> Bool {
        guard header.type == .puback || header.type == .pubrec || header.type == .pubcomp else { return false }
        let index = body.count < 2 ? -1 : Int(body.loadUnaligned(as: UInt16.self).bigEndian) - 1
        guard let transfer, isInflight.indices.contains(index), isInflight[index] else {
            throw ClientError.violation("A message that is not in flight was acknowledged.")
        }
        // Not by `AckView`, since Mosquitto also uses reason codes that the standard does not list for it.
        let reason = ReasonCode(rawValue: body.count > 2 ? body[2] : 0)
        if header.type == .pubrec, !reason.isError {
            AckEncoder.append(
                .pubrel, packetIdentifier: UInt16(index + 1), reason: .success, version: connect.version,
                to: connection.output)
            return false
        }
        confirmUnacknowledged(before: index, of: transfer)
        if reason.isError, header.type != .pubcomp {
            let error = MQTTErrors.acknowledgement(
                reason, Self.reasonString(body, header.type), topic: transfer.rows[index].target,
                hasOneTopic: hasOneTopic)
            switch error.verdict {
            case .permanent, .obstructed: transfer.reject(index, error)
            // Later rows are sent again after this one, which keeps their order.
            default: throw error
            }
        } else {
            confirm(index, of: transfer)
        }
        mailbox.progress.add(1, ordering: .relaxed)
        isInflight[index] = false
        inflight -= 1
        return false
    }

    private func confirm(_ row: Int, of transfer: Transfer) {
        transfer.confirm(row)
        silentRefusals.noteConfirmed(transfer.rows[row])
    }

    private func confirmUnacknowledged(before end: Int, of transfer: Transfer) {
        while let row = unconfirmed.first, row < end { confirm(unconfirmed.removeFirst(), of: transfer) }
    }

    private static func reasonString(_ body: Bytes, _ type: PacketType) -> String? {
        guard let ack = try? AckView.parse(body: body, type: type, version: .v5) else { return nil }
        return try? Properties.decode(ack.properties, set: .acknowledgement, from: .server).reasonString
    }
}
