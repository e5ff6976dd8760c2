import Access
import Buffers
import MQTTCodec
import Topics

/// Who a connection's client is, and the authorization decisions that are known for it.
struct AuthorizationState {
    /// Nil without access control.
    fileprivate(set) var client: ClientAccess?
    /// Made on first use.
    fileprivate var decisions: Decisions?
    fileprivate var allowedPublishes = AllowedPublishes()
    /// Whether ``DeniedPublishers`` knows that its last message was allowed.
    fileprivate var isLastAllowed = false

    func deallocate() { allowedPublishes.deallocate() }

    fileprivate mutating func forgetAllowedPublishes() {
        allowedPublishes.deallocate()
        allowedPublishes = AllowedPublishes()
    }
}

private final class Decisions {
    struct Key: Hashable {
        var flags: UInt8
        var topic: [UInt8]
    }

    private(set) var cache: AuthorizationCache?
    /// Of the access rules by which the cache was filled; 0 voids it.
    var generation: UInt64 = 0
    /// The external authorizers' answers about the current packet, and those that are outstanding.
    var answers: [Key: AccessDecision] = [:]
    var awaited: Set<Key> = []

    /// Starts an empty cache.
    func reset(to generation: UInt64, _ settings: AuthorizationSettings) {
        self.generation = generation
        cache =
            settings.caches
            ? AuthorizationCache(limit: settings.cacheSize, timeToLive: settings.cacheTime.milliseconds) : nil
    }
}

/// Authorizes PUBLISH and SUBSCRIBE. Every decision is reported here. Confined to its shard.
///
/// If an external authorizer has to be asked, the connection is paused, and the packet is parsed again with the answer.
final class Authorizer {
    private enum Finding {
        /// - until: monotonic milliseconds until which it holds, if it came from the cache.
        case decided(AccessDecision, until: Int64 = 0)
        case asks(Int, AuthorizationChain)
    }

    /// The `reason` of `client.disconnected` for a connection that is closed because a source has failed.
    static let failureReason = "authorization_unavailable"
    /// External requests for one packet: at a time, and in all.
    private static let maxConcurrentRequests = 64
    private static let maxRequests = 1024
    /// Milliseconds between two of a shard's log lines about a message that was dropped without a word to its client.
    private static let dropLineInterval: Int64 = 60_000

    let denials: Denials
    private let context: ShardContext
    private let access: AccessControl?
    private let rules: RuleStage
    private let events: ClientRuleEvents
    private let scheduler: TaskScheduler
    private let records: (any SessionRecording)?
    /// Of the access rules, read once per tick. It is 0, which matches nothing, while a rule listens to every decision.
    private var generation: UInt64 = 0
    /// Monotonic milliseconds.
    private var nextDropLine = Int64.min

    init(
        access: AccessControl?, denials: Denials, rules: RuleStage, events: ClientRuleEvents, scheduler: TaskScheduler,
        records: (any SessionRecording)?, context: ShardContext
    ) {
        self.context = context
        self.access = access
        self.denials = denials
        self.rules = rules
        self.events = events
        self.scheduler = scheduler
        self.records = records
    }

    @inline(__always)
    func beginTick() {
        guard let access else { return }
        generation = rules.events.wantsAuthorization ? 0 : access.generation
        if rules.authorizes != access.authorizes { rules.authorizes.toggle() }
    }

    /// Has the sources asked again for each of the client's topics.
    func clearCache(of connection: Connection) {
        connection.authorization.decisions?.generation = 0
        connection.authorization.forgetAllowedPublishes()
    }

    /// Sets or replaces a client's identity, and drops the decisions for the previous one.
    func setClient(_ client: ClientAccess, of connection: Connection) {
        let client = connection.endpoints.isProxiedFromRemote ? client.with(isProxiedFromRemote: true) : client
        connection.authorization.deallocate()
        connection.authorization = AuthorizationState(client: client)
        if let session = connection.session {
            session.access = client
            records?.save(session)
        }
        guard connection.pauseReasons.contains(.authorization) else { return }
        // The waiting packet is authorized again.
        connection.clearPause(.authorization)
        connection.resumeInNextTick()
    }

    /// The fast path: whether the client was recently allowed to publish by this route.
    /// - Parameter route: ``Route/number``; 0 for none.
    @inline(__always)
    func isKnownAllowed(_ packet: PublishView, route: UInt64, for connection: Connection) -> Bool {
        let flags = AccessRequest.flags(.publish, qos: packet.qos.rawValue, isRetained: packet.isRetained)
        guard
            connection.authorization.allowedPublishes.contains(
                route, flags: flags, generation: generation, now: context.now)
        else { return false }
        context.counters.authorizationKnown.add(1)
        return true
    }

    /// - Returns: false if the PUBLISH was refused, which may close the connection, or has to wait for an answer.
    @inline(never)
    func mayPublish(
        _ packet: PublishView, topic: Bytes, hash: UInt64, route: UInt64, session: Session, connection: Connection
    ) throws(ProtocolViolation) -> Bool {
        let request = AccessRequest(.publish, topic: topic, qos: packet.qos.rawValue, isRetained: packet.isRetained)
        switch find(request, hash: hash, for: connection) {
        case .asks(let source, let chain):
            ask(request, source, chain, for: connection)
            return false
        case .decided(let decision, let until):
            let decisions = connection.authorization.decisions
            if decision.isAllowed, until > 0, route != 0, let decisions {
                connection.authorization.allowedPublishes.insert(
                    route, flags: request.flags, generation: decisions.generation, until: until)
            }
            decisions?.answers.removeAll()
            report(decision, request, session: session, connection: connection)
            guard decision.isAllowed else {
                let refusal = recordDenied(request, decision, session: session, connection: connection)
                try refuse(packet, refusal, isFailure: decision.isFailure, connection)
                return false
            }
            if !exchange(&connection.authorization.isLastAllowed, with: true) {
                denials.publishers.noteAllowed(key: Self.publisherKey(of: session), now: context.now)
            }
            return true
        }
    }

    /// Identifies a client in ``DeniedPublishers``: by its id, or by its login and address if the broker has assigned the id.
    static func publisherKey(of session: Session) -> UInt64 {
        let isAssigned = (session.connection as? Connection)?.terms.hasAssignedClientID == true
        let isByLogin = isAssigned && session.access?.isAnonymous == false
        let name = isByLogin ? "\(session.username ?? "")\0\(session.publisher.peerHost)" : session.clientID
        return withBytes(name) { topicHash($0) }
    }

    private func recordDenied(
        _ request: AccessRequest, _ decision: AccessDecision, session: Session, connection: Connection
    ) -> Refusal {
        let refusal = denials.record(
            .publishDenied, topic: request.topic, decision, by: session.publisher, in: session, at: context.wall)
        // An authorizer that fails has an alarm of its own.
        guard !decision.isFailure, let client = connection.authorization.client else { return refusal }
        denials.publishers.noteDenied(
            request, refusal, of: client, key: Self.publisherKey(of: session), now: context.now)
        // The next allowed message must take the slow path, which ends the streak.
        connection.authorization.isLastAllowed = false
        connection.authorization.forgetAllowedPublishes()
        return refusal
    }

    /// An MQTT 3 acknowledgement cannot refuse. It ends a denied message, but one without a decision has to be sent again, so
    /// the connection is closed instead. So is one that has to announce itself again. [MQTT3-3.3.5-2] [MQTT3-4.8.0-2]
    private func refuse(_ packet: PublishView, _ refusal: Refusal, isFailure: Bool, _ connection: Connection)
        throws(ProtocolViolation)
    {
        context.counters.publishesDenied.add(1)
        let reason = "Authorization is unavailable. Try again later."
        if isFailure, !connection.isV5 && packet.qos != .atMostOnce || connection.mayAnnounce(with: packet) {
            if connection.isV5 { connection.writer.answer(packet, .notAuthorized, because: reason) }
            connection.close(reason: Self.failureReason, code: .serverBusy)
        } else if disconnectsOnDenial {
            throw ProtocolViolation(.notAuthorized, clause: "MQTT-4.13.1-1", "Not authorized to publish.")
        } else if isFailure, connection.isV5 {
            connection.writer.answer(packet, .notAuthorized, because: reason)
        } else {
            connection.writer.answer(packet, connection.isV5 ? .notAuthorized : .success)
            guard context.now >= nextDropLine, !isFailure, !connection.isV5 || packet.qos == .atMostOnce else { return }
            nextDropLine = context.now + Self.dropLineInterval
            context.lines.warning(
                "Access rules denied a message; with MQTT 3 or QoS 0 its client is not told.",
                metadata: [
                    "client.id": "\(refusal.clientid ?? "")", "client.username": "\(refusal.username ?? "")",
                    "client.peer": "\(refusal.peer)", "mqtt.topic": "\(refusal.topic ?? "")",
                    "reason": "\(refusal.detail ?? "")",
                ])
        }
    }

    /// - Parameter claim: the topics that a filter needs the right for; nil for a filter that is refused anyway.
    /// - Returns: the refused subscriptions by their index in the packet; nil if the packet has to wait for answers.
    func deniedSubscriptions(
        _ packet: SubscribePacket, session: Session, connection: Connection, claim: (String) -> String?
    ) throws(ProtocolViolation) -> [Int: ReasonCode]? {
        guard
            rules.watchesAccess || packet.subscriptions.contains(where: { $0.filter.utf8.contains(UInt8(ascii: "$")) })
        else { return [:] }
        var denied: [Int: ReasonCode] = [:]
        var found: [(index: Int, filter: String, qos: UInt8, decision: AccessDecision)] = []
        var decisions: Decisions? { connection.authorization.decisions }
        for (index, entry) in packet.subscriptions.enumerated() {
            guard let filter = claim(entry.filter) else { continue }
            withBytes(filter) { bytes in
                let request = AccessRequest(.subscribe, topic: bytes, qos: entry.options.qos.rawValue)
                switch find(request, hash: topicHash(bytes), for: connection) {
                case .decided(let decision, _): found.append((index, filter, request.qos, decision))
                case .asks(let source, let chain):
                    if decisions.map({ $0.answers.count + $0.awaited.count < Self.maxRequests }) ?? false {
                        ask(request, source, chain, for: connection)
                    } else {
                        denied[index] = .quotaExceeded
                    }
                }
            }
            if let decisions, decisions.awaited.count >= Self.maxConcurrentRequests { break }
        }
        guard !connection.pauseReasons.contains(.authorization) else { return nil }
        decisions?.answers.removeAll()
        for (index, filter, qos, decision) in found {
            withBytes(filter) {
                report(
                    decision, AccessRequest(.subscribe, topic: $0, qos: qos), session: session, connection: connection)
            }
            guard !decision.isAllowed else { continue }
            context.counters.subscribesDenied.add(1)
            _ = withBytes(filter) {
                denials.record(
                    .subscriptionDenied, topic: $0, decision, by: session.publisher, in: session, at: context.wall)
            }
            denied[index] = .notAuthorized
        }
        if denied.values.contains(.notAuthorized), disconnectsOnDenial {
            throw ProtocolViolation(.notAuthorized, clause: "MQTT-4.13.1-1", "Not authorized to subscribe.")
        }
        return denied
    }

    /// Whether the client may publish to its Response Topic, so that a webhook's reply may go there. It is not reported, and an
    /// authorizer's failure denies. The PUBLISH's own authorization must follow, which drops the external answers. [ADR-0049]
    /// - Returns: nil if the packet has to wait for an answer.
    func mayReply(to topic: Bytes, qos: UInt8, for connection: Connection) -> Bool? {
        let request = AccessRequest(.publish, topic: topic, qos: qos)
        switch find(request, hash: topicHash(topic), for: connection, isCounted: false) {
        case .decided(let decision, _): return decision.isAllowed
        case .asks(let source, let chain):
            ask(request, source, chain, for: connection, isCounted: false)
            return nil
        }
    }

    private var disconnectsOnDenial: Bool { access?.authorizationChain.settings.denyAction == .disconnect }

    private func find(_ request: AccessRequest, hash: UInt64, for connection: Connection, isCounted: Bool = true)
        -> Finding
    {
        guard let access, access.authorizes || request.readsSystem else { return .decided(.byDefault) }
        guard let client = connection.authorization.client else {
            return .decided(AccessDecision(isAllowed: false, source: .byDefault))
        }
        if client.isSuperuser { return .decided(AccessDecision(isAllowed: true, source: .superuser)) }
        let decisions = connection.authorization.decisions ?? Decisions()
        connection.authorization.decisions = decisions
        let generation = access.generation
        if decisions.generation != generation { decisions.reset(to: generation, access.authorizationChain.settings) }
        let flags = request.flags
        // The cache has this answer too, but it must not count as a hit.
        if !decisions.answers.isEmpty, let answer = decisions.answers[.init(flags: flags, topic: Array(request.topic))]
        {
            return .decided(answer)
        }
        if let (decision, until) = decisions.cache?.find(request.topic, hash: hash, flags: flags, now: context.now) {
            return .decided(decision, until: until)
        }
        let chain = access.authorizationChain
        switch chain.decide(client, request, isCounted: isCounted) {
        case .decided(let decision):
            cache(decision, of: chain, for: request, hash: hash, isCounted: isCounted, in: decisions)
            return .decided(decision)
        case .asks(let source): return .asks(source, chain)
        }
    }

    private func cache(
        _ decision: AccessDecision, of chain: AuthorizationChain, for request: AccessRequest, hash: UInt64,
        isCounted: Bool, in decisions: Decisions
    ) {
        guard let cache = decisions.cache else { return }
        if isCounted { context.counters.authorizationCacheMisses.add(1) }
        for filter in chain.settings.cacheExcludes
        where withBytes(filter, { TopicSyntax.matches(filter: $0, topic: request.topic) }) { return }
        cache.store(request.topic, hash: hash, flags: request.flags, decision: decision, now: context.now)
    }

    private func ask(
        _ request: AccessRequest, _ source: Int, _ chain: AuthorizationChain, for connection: Connection,
        isCounted: Bool = true
    ) {
        guard let client = connection.authorization.client,
            let decisions = connection.authorization.decisions
        else {
            return
        }
        let question = AccessQuestion(request)
        let key = Decisions.Key(flags: request.flags, topic: question.topic)
        guard decisions.awaited.insert(key).inserted else { return }
        connection.pause(for: .authorization)
        let answered = scheduler.callback { [self] (decision: AccessDecision) in
            // The client may have re-authenticated meanwhile.
            guard connection.state == .connected, connection.authorization.decisions === decisions else { return }
            decisions.awaited.remove(key)
            decisions.answers[key] = decision
            if !decision.isFailure {
                question.withRequest {
                    cache(decision, of: chain, for: $0, hash: topicHash($0.topic), isCounted: isCounted, in: decisions)
                }
            }
            guard decisions.awaited.isEmpty else { return }
            connection.clearPause(.authorization)
            connection.resumeIfPossible()
        }
        chain.ask(source, client, question, isCounted: isCounted) { answered($0) }
    }

    private func report(_ decision: AccessDecision, _ request: AccessRequest, session: Session, connection: Connection)
    {
        let counters = context.counters
        if rules.authorizes {
            if decision.isAllowed { counters.authorizationAllowed.add(1) } else { counters.authorizationDenied.add(1) }
            switch decision.source {
            case .cache: counters.authorizationCacheHits.add(1)
            case .superuser: counters.authorizationSuperuser.add(1)
            case .byDefault: counters.authorizationNoMatch.add(1)
            default: if decision.isAllowed { counters.matchedAllow.add(1) } else { counters.matchedDeny.add(1) }
            }
        }
        if rules.events.wantsAuthorization || !decision.isAllowed {
            events.authorizationChecked(
                connection, session: session, action: request.action, topic: request.topic, result: decision)
        }
        guard !decision.isAllowed else { return }
        if decision.source == .cache { access?.authorizationChain.countCached(denial: decision) }
        if decision.origin == .byDefault, !decision.isFailure { counters.noMatchDenied.add(1) }
        context.lines.debug(
            "A client's action was denied.",
            metadata: [
                "client.id": "\((connection.authorization.client?.clientID ?? "").escaped)",
                "client.username": "\(JSONWebToken.hidden(inName: session.username)?.bounded ?? "")",
                "action": "\(request.action.rawValue)",
                "mqtt.topic": "\(String(decoding: request.topic, as: UTF8.self).escaped)",
            ])
    }
}

extension AccessRequest {
    /// What a decision may depend on besides the topic.
    fileprivate var flags: UInt8 { Self.flags(action, qos: qos, isRetained: isRetained) }

    @inline(__always)
    fileprivate static func flags(_ action: AccessAction, qos: UInt8, isRetained: Bool) -> UInt8 {
        // `==` on another module's enumeration would be a generic call for each message.
        let kind: UInt8 = if case .subscribe = action { 1 } else { 0 }
        return kind | qos << 1 | (isRetained ? 8 : 0)
    }
}
