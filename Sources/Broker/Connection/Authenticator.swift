import Access
import Listeners
import Logging
import MQTTCodec

/// Finds out who a client is, and admits or refuses it. Every result is reported here. Confined to its shard.
final class Authenticator {
    private let context: ShardContext
    private let access: AccessControl?
    private let registry: ClientRegistry
    private let admission: Admission
    private let authorizer: Authorizer
    private let review: AccessReview
    private let events: ClientRuleEvents
    private let scheduler: TaskScheduler
    private let storage: (any StorageStatus)?

    init(
        access: AccessControl?, registry: ClientRegistry, admission: Admission, authorizer: Authorizer,
        review: AccessReview, events: ClientRuleEvents, scheduler: TaskScheduler,
        storage: (any StorageStatus)?, context: ShardContext
    ) {
        self.context = context
        self.access = access
        self.registry = registry
        self.admission = admission
        self.authorizer = authorizer
        self.review = review
        self.events = events
        self.scheduler = scheduler
        self.storage = storage
    }

    /// Authenticates a CONNECT without an Authentication Method. Bans come first, so that they cost no password hash.
    func authenticate(_ packet: ConnectPacket, for connection: Connection) {
        if isBanned(packet, from: connection) { return admission.refuseLogin(connection, .banned, packet) }
        let (endpoints, listener) = (connection.endpoints, connection.listener)
        let hasCredentials = packet.username != nil || packet.password != nil || endpoints.certificate != nil
        if case .quickDeny = listener.authentication, !hasCredentials {
            return refuse(packet, .noCredentials, isAnonymous: true, for: connection)
        }
        let request = request(for: packet, from: connection)
        guard listener.authentication.isEnabled, let chain = access?.authenticationChain(on: listener.id) else {
            let refusal = access?.login(on: listener.id)?.refusalWithoutLogin(
                isRemote: endpoints.isProxiedFromRemote, hasCertificate: endpoints.certificate != nil)
            if let refusal { return refuse(packet, refusal, isAnonymous: true, for: connection) }
            let client = access.map { _ in
                ClientAccess(
                    clientID: packet.clientID, username: packet.username, peerHost: endpoints.peerHost,
                    listenerID: listener.id, certificate: endpoints.certificate, isAnonymous: true,
                    attributes: request.attributes)
            }
            return accept(packet, .init(reason: .success, isAnonymous: true), client: client, for: connection)
        }
        connection.terms.connect = packet
        connection.authentication.deadline = context.now + AuthenticationState.timeout
        connection.advance(to: .authenticating)
        let answered = scheduler.callback { (outcome: AuthenticationOutcome) in
            // The connection may have closed or timed out meanwhile.
            if connection.state == .authenticating { self.conclude(packet, outcome, for: connection) }
        }
        chain.authenticate(request) { answered($0) }
    }

    /// Continues a CONNECT with the authenticators' answer.
    func conclude(_ packet: ConnectPacket, _ outcome: AuthenticationOutcome, for connection: Connection) {
        connection.authentication.deadline = .max
        connection.advance(to: .awaitingConnect)
        var packet = packet
        switch outcome {
        case .allowed(var client):
            // This also removes a token that took the user name's place.
            packet.username = client.username
            if let username = usernameAsClientID(client.username), !username.isEmpty {
                guard username.utf8.count <= context.settings.maxClientIDLength else {
                    admission.refusals.record(.invalidName, reason: .clientIdentifierNotValid, packet, from: connection)
                    return connection.refuse(.clientIdentifierNotValid, packet)
                }
                packet.clientID = username
                client = client.with(clientID: username)
            }
            // A certificate, a token or SCRAM has only now told who the client is.
            if isBanned(packet, from: connection) { return admission.refuseLogin(connection, .banned, packet) }
            if couldHarm(packet), connection.hasPeerEndedAfterConnect { return connection.abortAbandoned() }
            accept(packet, .init(reason: .success, isSuperuser: client.isSuperuser), client: client, for: connection)
        case .refused(let refusal):
            refuse(packet, refusal, isAnonymous: false, for: connection)
        }
    }

    func request(for packet: ConnectPacket, from connection: Connection) -> AuthenticationRequest {
        let endpoints = connection.endpoints
        var request = AuthenticationRequest(
            clientID: packet.clientID, username: packet.username, password: packet.password,
            peerHost: endpoints.peerHost, peerPort: endpoints.peerPort, listenerID: connection.listener.id,
            protocolName: packet.version.protocolName, certificate: endpoints.certificate,
            isUsernameCertified: context.settings.certificateAsUsername.isEnabled && endpoints.certificate != nil)
        for initializer in context.settings.attributeInitializers {
            initializer.apply(to: &request) { name in packet.properties.userProperties.last { $0.name == name }?.value }
        }
        return request
    }

    func isBanned(_ packet: ConnectPacket, from connection: Connection) -> Bool {
        review.isBanned(packet, from: connection.endpoints.peerHost)
    }

    /// The client identifier under `use_username_as_clientid`; nil if the client keeps its own. A token in the user name's
    /// place is a secret and is not used. [EMQX use_username_as_clientid]
    func usernameAsClientID(_ username: String?) -> String? {
        guard context.settings.useUsernameAsClientID, let username else { return nil }
        return JSONWebToken.stands(inName: username) ? nil : username
    }

    /// Closes a connection whose credentials have expired, or removes the rights that they granted.
    /// [EMQX disconnect_after_expire]
    /// - Returns: whether the client stays connected.
    func expireCredentials(of connection: Connection) -> Bool {
        guard let client = connection.authorization.client, client.expiry?.disconnects == false else {
            connection.close(reason: ReasonCode.notAuthorized.eventName, code: .notAuthorized)
            return false
        }
        connection.authentication.credentialsExpireAt = .max
        guard client.isSuperuser || client.ownRules != nil else { return true }
        context.lines.info(
            "A client's token has expired; its permissions are revoked.",
            metadata: ["client.id": "\(client.clientID.escaped)", "client.peer": "\(connection.endpoints.peerName)"])
        authorizer.setClient(client.expired, of: connection)
        // No HTTP authorizer was asked about the subscriptions that the token granted.
        if let session = connection.session { review.reviewSubscriptions(of: session, endsUndecided: true) }
        return true
    }

    private func refuse(
        _ packet: ConnectPacket, _ refusal: AuthenticationRefusal, isAnonymous: Bool, for connection: Connection
    ) {
        var shown = packet
        shown.username = JSONWebToken.hidden(inName: packet.username)
        events.authenticationChecked(
            connection, packet: shown, result: .init(reason: refusal.reasonCode, isAnonymous: isAnonymous))
        context.counters.authenticationFailed.add(1)
        admission.refuseLogin(connection, refusal, packet)
    }

    private func accept(
        _ packet: ConnectPacket, _ result: AuthenticationResult, client: ClientAccess?, for connection: Connection
    ) {
        if let client {
            guard let mounted = mounted(client, on: connection) else {
                return refuse(packet, .invalidName, isAnonymous: result.isAnonymous, for: connection)
            }
            authorizer.setClient(mounted, of: connection)
        }
        events.authenticationChecked(connection, packet: packet, result: result)
        context.counters.authenticated.add(1)
        if result.isAnonymous { context.counters.authenticatedAnonymous.add(1) }
        if let expiry = client?.expiry {
            connection.authentication.credentialsExpireAt = context.now + max(0, expiry.seconds * 1000 - context.wall)
        }
        admission.admit(connection, packet)
    }

    /// The client with its listener's mountpoint.
    /// - Returns: nil if it has to be refused, which is logged.
    private func mounted(_ client: ClientAccess, on connection: Connection) -> ClientAccess? {
        var problem: Logger.Message = "A client's attributes are too many or too long."
        if client.attributes.isWithinBounds {
            guard let mountpoint = connection.listener.mountpoint else { return client }
            if let prefix = mountpoint.prefix(for: client) { return client.with(mountpoint: prefix) }
            problem = "A client's name or attribute is missing or not valid in the listener's mountpoint."
        }
        context.lines.warning(problem, metadata: ["client.id": "\(client.clientID.escaped)"])
        return nil
    }

    /// Whether admitting a client that has gone would publish its will or take over its session on some node. Other such
    /// clients may have closed only their sending half, and still wait for CONNACK.
    private func couldHarm(_ packet: ConnectPacket) -> Bool {
        packet.will != nil || registry.find(packet.clientID) != nil
            || storage?.hasPeers == true && !packet.cleanStart
    }
}
