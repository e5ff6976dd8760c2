import Access
import Listeners
import Logging
import MQTTCodec
import Mesh

/// Joins authenticated connections to their sessions, sends CONNACK, and separates them again. Confined to its shard.
final class Admission {
    /// The largest Remaining Length. Paho for Python raises at a CONNACK that announces more.
    private static let maxAnnouncedPacketSize = 268_435_455

    let refusals: LoginRefusals
    let presence: PresenceReporter
    private let context: ShardContext
    private let router: Router
    private let opener: SessionOpener
    private let sessions: SessionTable
    private let wills: WillPublisher
    private let retained: RetainedPublisher
    private let review: AccessReview
    private let resumes: ResumeReview
    private let delivery: Delivery
    private let subscriptions: SubscriptionHandler
    private let rules: RuleStage
    private let ruleEvents: ClientRuleEvents
    private let records: (any SessionRecording)?
    private let commits: (any CommitOrdering)?

    init(
        refusals: LoginRefusals, router: Router, opener: SessionOpener, sessions: SessionTable, wills: WillPublisher,
        retained: RetainedPublisher, review: AccessReview, resumes: ResumeReview, delivery: Delivery,
        subscriptions: SubscriptionHandler, rules: RuleStage, ruleEvents: ClientRuleEvents,
        presence: PresenceReporter, records: (any SessionRecording)?, commits: (any CommitOrdering)?,
        context: ShardContext
    ) {
        self.refusals = refusals
        self.context = context
        self.router = router
        self.opener = opener
        self.sessions = sessions
        self.wills = wills
        self.retained = retained
        self.review = review
        self.resumes = resumes
        self.delivery = delivery
        self.subscriptions = subscriptions
        self.rules = rules
        self.ruleEvents = ruleEvents
        self.presence = presence
        self.records = records
        self.commits = commits
    }

    /// Sets the limits of an authenticated client and asks for its session.
    func admit(_ connection: Connection, _ packet: ConnectPacket) {
        let settings = context.settings
        // Only MQTT 5 can tell a client of another keep alive. [MQTT-3.2.2-22] [MQTT3-3.1.2-24]
        let keepAlive = (packet.version == .v5 ? settings.serverKeepAlive : nil) ?? packet.keepAlive
        connection.terms.connect = packet
        connection.terms.keepAliveTimeout = Int64(Double(keepAlive) * 1000 * settings.keepAliveMultiplier)
        connection.terms.maxTopicAlias = UInt16(settings.maxTopicAlias)
        let properties = packet.properties
        connection.writer.limits.receiveMaximum = min(Int(properties.receiveMaximum ?? .max), settings.maxInflight)
        connection.writer.limits.topicAliasMaximum = min(Int(properties.topicAliasMaximum ?? 0), settings.maxTopicAlias)
        if let client = connection.authorization.client, !client.mountpoint.isEmpty {
            connection.writer.mountedClient = client
            connection.terms.isMounted = true
        }
        connection.advance(to: .awaitingSession)
        opener.open(for: connection, packet: packet)
        connection.pauseWhileAwaitingSession()
    }

    /// Logs a refused login, and refuses the connection.
    func refuseLogin(_ connection: Connection, _ refusal: AuthenticationRefusal, _ packet: ConnectPacket) {
        refusals.record(refusal, reason: refusal.reasonCode, packet, from: connection)
        var packet = packet
        packet.username = packet.username ?? connection.authentication.enhanced?.claimedUsername
        refuse(connection, refusal.reasonCode, packet)
    }

    /// Sends a CONNACK with an error and closes; nothing after the CONNECT is read. [MQTT-3.2.2-6] [MQTT-3.2.2-7]
    /// [MQTT-3.1.4-6] [MQTT-4.13.2-1] [MQTT3-3.2.2-4] [MQTT3-3.2.2-5] [MQTT3-3.1.4-5]
    /// - Parameters:
    ///   - packet: nil if it could not be decoded, in which case rules get no event.
    ///   - reference: the Server Reference, for 0x9C and 0x9D. [MQTT5 §4.11]
    ///   - detail: what the client did wrong.
    func refuse(
        _ connection: Connection, _ reason: ReasonCode, _ packet: ConnectPacket?, reference: String? = nil,
        detail: String? = nil
    ) {
        context.counters.connectsRefused.add(1)
        if reason == .notAuthorized || reason == .badUserNameOrPassword { context.counters.connectsUnauthorized.add(1) }
        var connack = ConnackPacket(sessionPresent: false, reason: reason)
        connack.properties.serverReference = reference
        // MQTT 3 has no return code for some reasons. [MQTT3-3.2.2-6]
        if connection.isV5 || reason.connectReturnCode != nil {
            connection.writer.write(.connack) { connack.encode(to: $0, version: connection.version) }
        }
        if let packet { reportRefused(connection, reason, packet, detail: detail) }
        connection.close(reason: reason.eventName, code: nil)
    }

    /// Raises the event of a refused CONNECT, whether or not it gets a CONNACK.
    func reportRefused(_ connection: Connection, _ reason: ReasonCode, _ packet: ConnectPacket, detail: String?) {
        var packet = packet
        // The user name may still be a token.
        packet.username = JSONWebToken.hidden(inName: packet.username)
        ruleEvents.clientConnack(
            connection, packet: packet, expiryInterval: context.settings.expiryInterval(of: packet), reason: reason,
            detail: detail)
    }

    /// Gives the connection its session, and sends CONNACK and then the queued messages. [MQTT-3.2.2-2] [MQTT-3.2.2-3]
    /// [MQTT-3.2.0-1] [MQTT-3.2.0-2] [MQTT-3.1.4-5] [MQTT3-3.2.0-1] [MQTT3-3.2.2-1] [MQTT3-3.2.2-2] [MQTT3-3.2.2-3]
    /// [MQTT3-3.1.4-4]
    func enter(_ connection: Connection, _ session: Session, isPresent: Bool) {
        guard connection.state == .awaitingSession, let packet = connection.terms.connect else { return }
        // While it waited for the session, it may have been banned, or its listener may have begun to require a login.
        let isBanned = review.isBanned(packet, from: connection.endpoints.peerHost)
        guard !isBanned, !review.lacksLogin(connection.authorization.client) else {
            if session.connectedAt == 0 { sessions.terminate(session, reason: .sessionEnded) }
            return refuseLogin(connection, isBanned ? .banned : .noCredentials, packet)
        }
        if isPresent {
            // The session stays offline during the wait, and may move or end, so it is opened again.
            let waits = resumes.begin(session, for: connection) { [opener] in
                opener.open(for: connection, packet: packet)
            }
            if waits { return sessions.beginExpiry(of: session, notWithin: ResumeReview.sessionHold) }
            context.counters.sessionsResumed.add(1)
        }
        connection.attach(session)
        connection.terms.connectedAt = context.wall
        apply(packet, to: session, from: connection)
        guard records?.clientEntered(session) ?? true else {
            context.counters.storageRefused.add(1)
            connection.detachSession()
            session.disconnect()
            session.will = nil
            sessions.terminate(session, reason: .sessionEnded)
            return refuse(connection, .quotaExceeded, packet)
        }
        if session.isPersistent { commits?.hold(connection.writer) }
        connection.markConnected()
        if isPresent {
            review.reviewSubscriptions(of: session)
            resumes.endRevoked(of: connection)
        }
        session.setOnline(connection.reader.remainder == nil)
        router.advertise(session)
        context.counters.connected.add(1)
        guard send(connack(packet, for: connection, isPresent: isPresent), to: connection) else { return }
        presence.connected(connection, session)
        ruleEvents.clientConnack(connection, packet: packet, expiryInterval: session.expiryInterval, reason: .success)
        delivery.resume(session)
        if isPresent || !context.settings.topics.autoSubscriptions.isEmpty {
            subscriptions.subscribeAutomatically(connection, session)
        }
        connection.applyByteRate()
        // If the session had to be waited for, nobody is parsing what followed the CONNECT.
        if !connection.reader.isParsing { connection.resumeInNextTick() }
    }

    /// The peer has closed, although its last packets are still to be handled.
    func markOffline(_ session: Session) {
        session.setOnline(false)
        router.advertise(session)
    }

    /// The connection has ended. Its session expires later or ends with it.
    func leave(_ connection: Connection, reason: String, detail: String?) {
        guard let session = connection.session, session.connection === connection else { return }
        context.counters.disconnected.add(1)
        presence.disconnected(connection, session, reason: reason, detail: detail)
        // Its rows must precede those of its next connection, which may be on another shard. In a cluster that waits for the
        // record's change, so the rows can share its batch.
        let commitsWithRecord = presence.commitsWithRecord(of: session)
        if !commitsWithRecord { rules.handOver() }
        connection.detachSession()
        let announcesEnd = session.will != nil || !rules.deferred.isEmpty
        session.hasAnnouncedEnd = announcesEnd
        sessions.clientLeft(session)
        if commitsWithRecord {
            // The commit lets other nodes accept the client, so it must not precede the messages that leave with the tick.
            if announcesEnd { rules.window.endEarly() } else { rules.handOver() }
        }
        rules.forgetProcess(of: session.clientID)
        // A ban would punish the client for the outage.
        guard reason != Authorizer.failureReason, reason != PublishHandler.refusalReason else { return }
        review.detectFlapping(session.clientID)
    }

    private func apply(_ packet: ConnectPacket, to session: Session, from connection: Connection) {
        let (endpoints, client) = (connection.endpoints, connection.authorization.client)
        session.newestConnection = max(session.newestConnection, endpoints.number)
        session.username = packet.username
        session.isCleanStart = packet.cleanStart
        session.expiryInterval = context.settings.expiryInterval(of: packet)
        session.expiresAt = .max
        session.connectedAt = context.wall
        session.leftAt = 0
        session.lastConnect = .init(
            version: packet.version, keepAlive: packet.keepAlive, isBridge: connection.terms.isBridge)
        // [MQTT-3.1.3-9]
        session.willAt = nil
        let connectionTime = retained.connectionTime
        // A session that has been on another node meanwhile is a new object.
        session.publisher = Publisher(
            clientID: session.clientID, username: packet.username, peerHost: endpoints.peerHost,
            peerName: endpoints.peerName, access: client,
            presentSince: min(session.publisher.presentSince, rules.context.uptimeNanoseconds),
            writer: withBytes(session.clientID) {
                RetainedWriter(client: $0, connectedAt: connectionTime, isWill: false)
            }
        )
        session.access = client
        // [MQTT-3.1.2-7]
        session.will = packet.will.flatMap { wills.makeWill($0, session: session, connectionTime: connectionTime) }
        session.awaitingRelease.beginConnection(now: context.now)
        if session.owner == nil { session.owner = client?.owner }
    }

    private func connack(_ packet: ConnectPacket, for connection: Connection, isPresent: Bool) -> ConnackPacket {
        var connack = ConnackPacket(sessionPresent: isPresent, reason: .success)
        guard packet.version == .v5 else { return connack }
        let settings = context.settings
        connack.properties.receiveMaximum = settings.receiveMaximum < 65_535 ? UInt16(settings.receiveMaximum) : nil
        connack.properties.maximumPacketSize = UInt32(min(connection.reader.maxPacketSize, Self.maxAnnouncedPacketSize))
        connack.properties.topicAliasMaximum = connection.terms.maxTopicAlias
        // [MQTT-3.2.2-9]
        if settings.maxQoS < 2 { connack.properties.maximumQoS = settings.maxQoS }
        if !settings.retainAvailable { connack.properties.retainAvailable = false }
        if !settings.wildcardSubscription { connack.properties.wildcardSubscriptionAvailable = false }
        if !settings.sharedSubscription { connack.properties.sharedSubscriptionAvailable = false }
        // [MQTT-3.1.3-7] [MQTT-3.2.2-16]
        if connection.terms.hasAssignedClientID { connack.properties.assignedClientIdentifier = packet.clientID }
        if let keepAlive = settings.serverKeepAlive { connack.properties.serverKeepAlive = keepAlive }
        // [MQTT-4.12.0-6]
        if let enhanced = connection.authentication.enhanced {
            // [MQTT-4.12.0-5]
            connack.properties.authenticationMethod = enhanced.method
            connack.properties.authenticationData = packet.properties.authenticationData
        }
        // [MQTT-3.1.2-28]
        if packet.properties.requestResponseInformation == true, !settings.responseInformation.isEmpty {
            connack.properties.responseInformation = settings.responseInformation
        }
        return connack
    }

    /// If the CONNACK exceeds the client's Maximum Packet Size, it is sent without the optional limits, and the Receive
    /// Maximum is not enforced. [MQTT-3.2.2-19] [MQTT-3.2.2-20]
    /// - Returns: false if even that is too large; the connection has been closed then.
    private func send(_ connack: ConnackPacket, to connection: Connection) -> Bool {
        var connack = connack
        let (writer, version) = (connection.writer, connection.version)
        // An MQTT 3 client cannot be told of a limit.
        connection.terms.receiveMaximum = connection.isV5 ? context.settings.receiveMaximum : .max
        if writer.writeWithinLimit(.connack, { connack.encode(to: $0, version: version) }) { return true }
        connack.properties.responseInformation = nil
        connack.properties.maximumPacketSize = nil
        connack.properties.topicAliasMaximum = nil
        connack.properties.receiveMaximum = nil
        connection.terms.receiveMaximum = .max
        if writer.writeWithinLimit(.connack, { connack.encode(to: $0, version: version) }) { return true }
        connection.close(
            reason: ReasonCode.packetTooLarge.eventName, code: nil,
            detail: "The CONNACK exceeds the client's Maximum Packet Size of \(writer.limits.maximumPacketSize) bytes.")
        return false
    }
}
