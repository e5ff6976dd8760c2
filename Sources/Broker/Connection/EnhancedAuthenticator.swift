import Access
import Listeners
import MQTTCodec

/// A connection's Authentication Method and its current exchange of AUTH packets. Confined to its shard.
final class EnhancedAuthentication {
    /// From CONNECT. Every AUTH packet must name it.
    let method: String
    /// Nil between exchanges.
    fileprivate var exchange: AuthenticationExchange?
    /// The client's data is being verified, so it must not send more.
    fileprivate var isVerifying = false
    /// The user that the latest exchange has named, for the log output.
    fileprivate(set) var claimedUsername: String?

    fileprivate init(method: String) { self.method = method }
}

/// Enhanced authentication and re-authentication with AUTH packets. Confined to its shard. [MQTT5 §4.12]
final class EnhancedAuthenticator {
    private let context: ShardContext
    private let access: AccessControl?
    private let authenticator: Authenticator
    private let admission: Admission
    private let authorizer: Authorizer
    private let events: ClientRuleEvents
    private let scheduler: TaskScheduler

    init(
        access: AccessControl?, authenticator: Authenticator, admission: Admission, authorizer: Authorizer,
        events: ClientRuleEvents,
        scheduler: TaskScheduler, context: ShardContext
    ) {
        self.context = context
        self.access = access
        self.authenticator = authenticator
        self.admission = admission
        self.authorizer = authorizer
        self.events = events
        self.scheduler = scheduler
    }

    /// Begins the exchange of a CONNECT that names a method. CONNACK follows when it ends. [MQTT-4.12.0-2]
    func begin(_ packet: ConnectPacket, method: String, for connection: Connection) {
        if authenticator.isBanned(packet, from: connection) {
            return admission.refuseLogin(connection, .banned, packet)
        }
        guard connection.listener.authentication.isEnabled,
            let exchange = exchange(method, packet, connection)
        else {
            // [MQTT-4.12.0-1]
            return admission.refuseLogin(connection, .unknownMethod, packet)
        }
        let state = EnhancedAuthentication(method: method)
        state.exchange = exchange
        connection.authentication.enhanced = state
        connection.authentication.deadline = context.now + AuthenticationState.timeout
        connection.terms.connect = packet
        verify(packet.properties.authenticationData ?? [], state, connection)
    }

    /// Continues the current exchange, or begins a re-authentication. [MQTT-4.12.0-3] [MQTT-4.12.1-1]
    func handleAuth(_ packet: AuthPacket, from connection: Connection) throws(ProtocolViolation) {
        guard let state = connection.authentication.enhanced else {
            throw ProtocolViolation(
                .protocolError, clause: "MQTT-4.12.0-7", "CONNECT had no Authentication Method.")
        }
        // An empty packet would end an exchange, which only the server does. [MQTT5 §3.15.2.1]
        guard packet.properties.authenticationMethod?.utf8.elementsEqual(state.method.utf8) ?? false else {
            // DISCONNECT has no reason code for a wrong method.
            throw ProtocolViolation(
                connection.state == .connected ? .protocolError : .badAuthenticationMethod, clause: "MQTT-4.12.0-5",
                "AUTH has a different Authentication Method.")
        }
        if packet.reason == .reAuthenticate {
            try beginReauthentication(state, connection)
        } else if state.exchange == nil || state.isVerifying {
            throw ProtocolViolation(
                .protocolError, clause: "MQTT-4.12.0-3", "AUTH was received when none was expected.")
        }
        verify(packet.properties.authenticationData ?? [], state, connection)
    }

    private func beginReauthentication(
        _ state: EnhancedAuthentication, _ connection: Connection
    ) throws(ProtocolViolation) {
        guard connection.state == .connected, state.exchange == nil else {
            throw ProtocolViolation(
                .protocolError, clause: "MQTT-4.12.1-1", "An authentication is already in progress.")
        }
        guard let packet = connection.terms.connect,
            let exchange = exchange(state.method, packet, connection)
        else {
            throw ProtocolViolation(
                .notAuthorized, clause: "MQTT-4.12.0-1", "The Authentication Method is no longer available.")
        }
        state.exchange = exchange
        connection.authentication.deadline = context.now + AuthenticationState.timeout
        connection.scheduleDeadline()
    }

    private func exchange(_ method: String, _ packet: ConnectPacket, _ connection: Connection)
        -> AuthenticationExchange?
    {
        access?.authenticationChain(on: connection.listener.id)?
            .exchange(method: method, authenticator.request(for: packet, from: connection))
    }

    private func verify(_ data: [UInt8], _ state: EnhancedAuthentication, _ connection: Connection) {
        guard let exchange = state.exchange else { return }
        state.isVerifying = true
        if connection.state != .connected { connection.advance(to: .authenticating) }
        let answered = scheduler.callback { (step: AuthenticationExchange.Step) in
            // The connection may have closed or timed out meanwhile.
            guard state.exchange === exchange, !connection.state.hasEnded else { return }
            state.isVerifying = false
            state.claimedUsername = exchange.claimedUsername
            switch step {
            case .challenge(let data): self.challenge(data, state, connection)
            case .allowed(let client, let data): self.finish(.allowed(client), data, state, connection)
            case .refused(let refusal): self.finish(.refused(refusal), [], state, connection)
            }
        }
        exchange.proceed(data) { answered($0) }
    }

    private func challenge(_ data: [UInt8], _ state: EnhancedAuthentication, _ connection: Connection) {
        guard sendAuth(.continueAuthentication, data, state, connection) else {
            return finish(.refused(.incomplete), [], state, connection)
        }
        // The answer may take as long as a CONNECT.
        let deadline = min(connection.authentication.deadline, context.now + context.settings.idleTimeout)
        connection.authentication.deadline = deadline
        connection.scheduleDeadline()
        guard connection.state == .authenticating else { return }
        connection.advance(to: .awaitingAuth)
        connection.resumeInNextTick()
    }

    /// [MQTT-4.12.0-4]
    private func finish(
        _ outcome: AuthenticationOutcome, _ data: [UInt8], _ state: EnhancedAuthentication, _ connection: Connection
    ) {
        state.exchange = nil
        connection.authentication.deadline = .max
        guard var packet = connection.terms.connect else { return }
        guard connection.state != .connected else {
            return finishReauthentication(outcome, data, packet, state, connection)
        }
        if case .allowed = outcome { packet.properties.authenticationData = data }
        authenticator.conclude(packet, outcome, for: connection)
    }

    /// The client gets the rights of its latest authentication, or is closed. [MQTT5 §4.12.1] [MQTT-4.12.1-2]
    private func finishReauthentication(
        _ outcome: AuthenticationOutcome, _ data: [UInt8], _ packet: ConnectPacket, _ state: EnhancedAuthentication,
        _ connection: Connection
    ) {
        guard case .allowed(let client) = outcome, connection.session?.belongs(to: client.owner) == true else {
            context.counters.authenticationFailed.add(1)
            events.authenticationChecked(connection, packet: packet, result: .init(reason: .notAuthorized))
            let refusal =
                if case .refused(let refusal) = outcome { refusal } else { AuthenticationRefusal.foreignSession }
            admission.refusals.record(refusal, reason: .notAuthorized, packet, from: connection)
            return connection.close(reason: ReasonCode.notAuthorized.eventName, code: .notAuthorized)
        }
        authorizer.setClient(client.with(mountpoint: connection.authorization.client?.mountpoint), of: connection)
        context.counters.authenticated.add(1)
        events.authenticationChecked(
            connection, packet: packet, result: .init(reason: .success, isSuperuser: client.isSuperuser))
        sendAuth(.success, data, state, connection)
    }

    /// Without Reason String or User Property. [MQTT-3.15.2-2] [MQTT-3.15.2-3]
    /// - Returns: false if the packet exceeds the client's Maximum Packet Size.
    @discardableResult
    private func sendAuth(
        _ reason: ReasonCode, _ data: [UInt8], _ state: EnhancedAuthentication, _ connection: Connection
    ) -> Bool {
        var packet = AuthPacket(reason: reason)
        // [MQTT-4.12.0-5]
        packet.properties.authenticationMethod = state.method
        packet.properties.authenticationData = data.isEmpty ? nil : data
        return connection.writer.writeWithinLimit(.auth) { packet.encode(to: $0) }
    }
}
