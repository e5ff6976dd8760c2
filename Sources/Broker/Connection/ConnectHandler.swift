import Access
import Listeners
import MQTTCodec
import Topics

/// Handles CONNECT up to authentication, PINGREQ and DISCONNECT. Confined to its shard.
final class ConnectHandler {
    /// Milliseconds for which a CONNECT waits for a node that is joining or syncing.
    private static let maxWait: Int64 = 5000

    private let context: ShardContext
    private let conditions: NodeConditions
    private let scheduler: TaskScheduler
    private let redirector: Redirector
    private let authenticator: Authenticator
    private let enhancedAuthenticator: EnhancedAuthenticator
    private let admission: Admission
    private let events: ClientRuleEvents
    private var assignedClientIDs: UInt64 = 0

    init(
        conditions: NodeConditions, scheduler: TaskScheduler, redirector: Redirector, authenticator: Authenticator,
        enhancedAuthenticator: EnhancedAuthenticator,
        admission: Admission, events: ClientRuleEvents, context: ShardContext
    ) {
        self.context = context
        self.conditions = conditions
        self.scheduler = scheduler
        self.redirector = redirector
        self.authenticator = authenticator
        self.enhancedAuthenticator = enhancedAuthenticator
        self.admission = admission
        self.events = events
    }

    /// [MQTT-3.1.4-1] [MQTT-3.1.4-2]
    func handleConnect(_ packet: ConnectPacket, from connection: Connection) {
        connection.writer.version = packet.version
        connection.writer.limits.maximumPacketSize = packet.properties.maximumPacketSize.map(Int.init) ?? .max
        connection.writer.limits.takesReasonStrings = packet.properties.requestProblemInformation ?? true
        connection.terms.isBridge = packet.isBridge
        connection.terms.connectedAt = context.wall
        context.counters.connects.add(1)
        admit(packet, from: connection, deadline: context.now + Self.maxWait)
    }

    private func admit(_ packet: ConnectPacket, from connection: Connection, deadline: Int64) {
        if let redirection = redirector.current { return refuse(packet, from: connection, with: redirection) }
        switch conditions.state.admission {
        case .accept: break
        case .wait where context.now < deadline: return postpone(packet, from: connection, deadline: deadline)
        case .wait, .refuse: return connection.refuse(.serverUnavailable, packet)
        }
        if context.isDraining || connection.listener.isStopped.load(ordering: .relaxed) {
            return connection.refuse(.serverUnavailable, packet)
        }
        var packet = packet
        guard applyCertificateNames(to: &packet, from: connection) else {
            return admission.refuseLogin(connection, .noCertificateName, packet)
        }
        if let refusal = refusal(of: &packet, from: connection) { return connection.refuse(refusal, packet) }
        if let method = packet.properties.authenticationMethod {
            enhancedAuthenticator.begin(packet, method: method, for: connection)
        } else {
            authenticator.authenticate(packet, for: connection)
        }
    }

    /// Refuses the CONNECTs that are not answered yet, because the node that has admitted them takes no more clients, or is
    /// in another cluster, which does not have their sessions.
    func refuseWaiting(among connections: Set<Connection>) {
        let redirection = redirector.current
        for connection in connections.filter(\.state.awaitsConnack).sorted(by: {
            $0.endpoints.number < $1.endpoints.number
        }) {
            if let redirection {
                refuse(connection.terms.connect, from: connection, with: redirection)
            } else {
                connection.refuse(.serverUnavailable, connection.terms.connect)
            }
        }
    }

    private func refuse(_ packet: ConnectPacket?, from connection: Connection, with redirection: Redirection) {
        let reference = redirector.reference(of: redirection, for: connection)
        admission.refuse(connection, redirection.reason, packet, reference: reference)
    }

    /// Before authentication, because the node may not have its cluster's users yet. Nothing is read meanwhile.
    private func postpone(_ packet: ConnectPacket, from connection: Connection, deadline: Int64) {
        if connection.state != .authenticating { connection.advance(to: .authenticating) }
        scheduler.postpone { [unowned self] in
            guard connection.state == .authenticating else { return }
            guard conditions.state.admission != .wait || context.now >= deadline else {
                return postpone(packet, from: connection, deadline: deadline)
            }
            connection.advance(to: .awaitingConnect)
            admit(packet, from: connection, deadline: deadline)
            connection.resumeInNextTick()
        }
    }

    /// [MQTT-3.12.4-1] [MQTT3-3.12.4-1]
    func handlePing(from connection: Connection) {
        if connection.readAhead?.takeAnswer() != true {
            connection.writer.write(.pingresp) { PingEncoder.appendResponse(to: $0) }
        }
        guard events.wantsPing, let session = connection.session, let packet = connection.terms.connect else { return }
        events.clientPing(connection, packet: packet, session: session)
    }

    /// Only a normal disconnection withdraws the will. [MQTT-3.14.4-3] [MQTT-3.1.2-10] [MQTT3-3.14.4-3] [MQTT3-3.1.2-10]
    /// [MQTT3-3.1.2-12]
    func handleDisconnect(_ packet: DisconnectPacket, from connection: Connection) throws(ProtocolViolation) {
        // There is no session during enhanced authentication.
        if let session = connection.session {
            if let interval = packet.properties.sessionExpiryInterval {
                if session.expiryInterval == 0, interval != 0 {
                    throw ProtocolViolation(
                        .protocolError, clause: "MQTT-3.14.2-2",
                        "A Session Expiry Interval of 0 cannot be changed in DISCONNECT.")
                }
                session.expiryInterval = interval
            }
            connection.terms.disconnectProperties = packet.properties
            if packet.reason == .normalDisconnection { session.will = nil }
        }
        connection.close(
            reason: packet.reason == .normalDisconnection ? "normal" : packet.reason.eventName, code: nil,
            detail: packet.reason.isError ? "The client gave this reason in its DISCONNECT." : nil)
    }

    /// Checks the CONNECT against the node's limits, and sets its client identifier. [MQTT-3.1.3-6] [MQTT3-3.1.3-6]
    /// [MQTT3-3.1.3-9]
    private func refusal(of packet: inout ConnectPacket, from connection: Connection) -> ReasonCode? {
        let settings = context.settings
        if let username = authenticator.usernameAsClientID(packet.username) { packet.clientID = username }
        if packet.clientID.isEmpty {
            // [MQTT3-3.1.3-8] [MQTT 3.1 §3.1]
            if packet.version == .v31 || packet.version != .v5 && !packet.cleanStart {
                return .clientIdentifierNotValid
            }
            packet.clientID = makeClientID()
            connection.terms.hasAssignedClientID = true
        }
        if packet.clientID.utf8.count > settings.maxClientIDLength { return .clientIdentifierNotValid }
        if let will = packet.will {
            // [MQTT-3.2.2-12] [MQTT-3.2.2-13]
            if will.qos.rawValue > settings.maxQoS { return .qosNotSupported }
            if will.retain, !settings.retainAvailable { return .retainNotSupported }
            if withBytes(will.topic, { TopicSyntax.levels($0) }) > settings.maxTopicLevels { return .topicNameInvalid }
        }
        return nil
    }

    /// Unique within the node. It uses the system's generator, because one value of the shard's would reveal the next ones.
    /// [MQTT-3.1.3-6]
    private func makeClientID() -> String {
        let number = assignedClientIDs * UInt64(context.shardCount) + UInt64(context.index) + 1
        assignedClientIDs += 1
        return "sluice-" + String(UInt64.random(in: .min ... .max), radix: 36) + String(number, radix: 36)
    }

    /// Replaces the names in CONNECT by those of the client's certificate, if so configured. [EMQX peer_cert_as_username]
    /// - Returns: false for a TLS client, here or at a proxy, that has no such name.
    private func applyCertificateNames(to packet: inout ConnectPacket, from connection: Connection) -> Bool {
        let (asUsername, asClientID) = (context.settings.certificateAsUsername, context.settings.certificateAsClientID)
        guard asUsername.isEnabled || asClientID.isEnabled else { return true }
        guard let certificate = connection.endpoints.certificate else {
            return !connection.listener.usesTLS && !connection.endpoints.isBehindTLS
        }
        if asUsername.isEnabled {
            guard let name = Self.name(asUsername, in: certificate) else { return false }
            packet.username = name
        }
        if asClientID.isEnabled {
            guard let name = Self.name(asClientID, in: certificate) else { return false }
            packet.clientID = name
        }
        return true
    }

    private static func name(_ kind: MQTTZone.CertificateName, in certificate: PeerCertificate) -> String? {
        let name: String? =
            switch kind {
            case .disabled: nil
            case .cn: certificate.commonName
            case .dn: certificate.subject
            case .san: certificate.alternativeNames.first
            }
        // The same limits as for a string in CONNECT. [MQTT-1.5.4-2]
        return name.flatMap { $0.isEmpty || $0.utf8.contains(0) || $0.utf8.count > 65_535 ? nil : $0 }
    }
}
