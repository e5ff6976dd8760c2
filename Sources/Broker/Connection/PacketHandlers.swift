import Buffers
import MQTTCodec

/// What a connection calls on its shard: one handler for each kind of packet, shared by all connections. Confined to its
/// shard.
final class PacketHandlers {
    let connects: ConnectHandler
    let authenticator: Authenticator
    let enhancedAuthenticator: EnhancedAuthenticator
    let admission: Admission
    let publishes: PublishHandler
    let acknowledgements: AcknowledgementHandler
    let subscriptions: SubscriptionHandler
    let connections: ConnectionTable
    let flow: FlowControl
    let delivery: Delivery
    let scheduler: TaskScheduler

    init(
        connects: ConnectHandler, authenticator: Authenticator, enhancedAuthenticator: EnhancedAuthenticator,
        admission: Admission, publishes: PublishHandler, acknowledgements: AcknowledgementHandler,
        subscriptions: SubscriptionHandler, connections: ConnectionTable, flow: FlowControl, delivery: Delivery,
        scheduler: TaskScheduler
    ) {
        self.connects = connects
        self.authenticator = authenticator
        self.enhancedAuthenticator = enhancedAuthenticator
        self.admission = admission
        self.publishes = publishes
        self.acknowledgements = acknowledgements
        self.subscriptions = subscriptions
        self.connections = connections
        self.flow = flow
        self.delivery = delivery
        self.scheduler = scheduler
    }

    /// Decodes and handles any packet but PUBLISH and its acknowledgements, which are parsed in place.
    @inline(never)
    func handleControlPacket(_ header: FrameHeader, body: Bytes, from connection: Connection) throws(ProtocolViolation)
    {
        // Tested before decoding, because errors in a CONNECT's content would be answered with CONNACK. [MQTT3-3.1.0-2]
        if header.type == .connect, connection.state != .awaitingConnect {
            throw ProtocolViolation(.protocolError, clause: "MQTT-3.1.0-2", "A second CONNECT was received.")
        }
        try flow.chargeEvents(to: connection) { () throws(ProtocolViolation) in
            try decodeAndHandle(header, body: body, from: connection)
        }
    }

    private func decodeAndHandle(_ header: FrameHeader, body: Bytes, from connection: Connection)
        throws(ProtocolViolation)
    {
        switch try Packet.decode(header: header, body: body, version: connection.version, from: .client) {
        case .connect(let packet):
            if packet.version == .v5 { try header.requireShortest() }
            connects.handleConnect(packet, from: connection)
        case .subscribe(let packet): try subscriptions.handleSubscribe(packet, from: connection)
        case .unsubscribe(let packet): subscriptions.handleUnsubscribe(packet, from: connection)
        case .pingreq: connects.handlePing(from: connection)
        case .disconnect(let packet): try connects.handleDisconnect(packet, from: connection)
        case .auth(let packet): try enhancedAuthenticator.handleAuth(packet, from: connection)
        default: throw ProtocolViolation(.protocolError, clause: "MQTT-4.8", "A client must not send \(header.type).")
        }
    }
}
