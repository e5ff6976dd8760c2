import ConfigSchema

/// The sources in their order: the first that has an opinion decides, then `no_match`. Immutable; a reload makes another.
package final class AuthorizationChain: Sendable {
    /// What can be said at once.
    package enum Step: Sendable {
        case decided(AccessDecision)
        /// The source of that number must be asked.
        case asks(Int)
    }

    let links: [SourceLink]
    package let settings: AuthorizationSettings

    init(_ links: [SourceLink], _ settings: AuthorizationSettings) {
        self.links = links
        self.settings = settings
    }

    /// The smallest `pool_size` of the sources that have to be asked; nil without such a source.
    package var poolSize: Int? {
        links.compactMap { if case .remote(let authorizer) = $0.instance { authorizer.poolSize } else { nil } }.min()
    }

    /// Why the first failing source's service could not be used the last time.
    package var problem: String? { links.compactMap { $0.member?.problem }.first }

    /// Rules that came with the client are asked first. [EMQX authz: client_info]
    /// - Parameter isCounted: false for an operator's question, like that of ``ask(_:_:_:isCounted:_:)``.
    package func decide(_ client: ClientAccess, _ request: AccessRequest, isCounted: Bool = true) -> Step {
        if client.isSuperuser { return .decided(AccessDecision(isAllowed: true, source: .superuser)) }
        if let decision = client.ownRules?.decide(client, request.matchingDollar(settings.matchesDollar)) {
            return .decided(AccessDecision(isAllowed: decision, source: .clientInfo))
        }
        return decide(client, request, from: 0, isCounted: isCounted)
    }

    /// Counts a denial from a connection's cache for the source that had made it.
    package func countCached(denial: AccessDecision) {
        if let index = denial.link.map(Int.init), index < links.count { links[index].counts.count(false) }
    }

    /// Whether a client may publish there where nobody says who may what. `$SYS/…` is the broker's alone, [MQTT-4.7.2-1] but for the place
    /// where Mosquitto's bridges say whether they are connected. Any thread.
    package static func isOpenWithoutRules(_ topic: some Sequence<UInt8>) -> Bool {
        !topic.starts(with: "$SYS/".utf8) || topic.starts(with: "$SYS/broker/connection/".utf8)
    }

    private func decide(_ client: ClientAccess, _ request: AccessRequest, from first: Int, isCounted: Bool) -> Step {
        let request = request.matchingDollar(settings.matchesDollar)
        for index in first..<max(first, links.count) {
            let (decision, source): (Bool?, AccessSource)
            switch links[index].instance {
            case .file(let rules): (decision, source) = (rules.decide(client, request), .file)
            case .builtIn(let rules): (decision, source) = (rules.decide(client, request), .builtIn)
            case .remote: return .asks(index)
            }
            if isCounted { links[index].counts.count(decision) }
            if let decision { return .decided(AccessDecision(isAllowed: decision, source: source, link: index)) }
        }
        return .decided(byDefault(client, request))
    }

    /// Only a rule lets a client publish to `$SYS/…`, or subscribe to it from another machine. [MQTT-4.7.2-1]
    private func byDefault(_ client: ClientAccess, _ request: AccessRequest) -> AccessDecision {
        if request.readsSystem, !settings.allowsRemoteSystem,
            client.isProxiedFromRemote || NetworkAddress(client.peerHost)?.isLoopback != true
        {
            return AccessDecision(isAllowed: false, source: .byDefault)
        }
        guard settings.isConfigured || client.ownRules != nil else {
            let isAllowed = request.action != .publish || Self.isOpenWithoutRules(request.topic)
            return AccessDecision(isAllowed: isAllowed, source: .byDefault)
        }
        let isSystem = request.action == .publish && request.topic.starts(with: "$SYS/".utf8)
        return AccessDecision(isAllowed: settings.noMatch == .allow && !isSystem, source: .byDefault)
    }

    /// Continues where ``decide(_:_:isCounted:)`` had to stop.
    /// - Parameter done: called once, on any thread, within the service's time.
    package func ask(
        _ index: Int, _ client: ClientAccess, _ question: AccessQuestion, isCounted: Bool = true,
        _ done: @escaping @Sendable (AccessDecision) -> Void
    ) {
        guard index < links.count, case .remote(let authorizer) = links[index].instance else {
            done(AccessDecision(isAllowed: false, source: .byDefault))
            return
        }
        var asked = question
        asked.mayMatchDollar = settings.matchesDollar
        authorizer.authorize(client, asked) { [self] opinion in
            if isCounted { links[index].counts.count(opinion == .none ? nil : opinion == .allows) }
            switch opinion {
            case .allows: return done(AccessDecision(isAllowed: true, source: authorizer.source))
            case .denies: return done(AccessDecision(isAllowed: false, source: authorizer.source, link: index))
            case .fails: return done(AccessDecision(isAllowed: false, source: authorizer.source, isFailure: true))
            case .none: break
            }
            switch question.withRequest({ decide(client, $0, from: index + 1, isCounted: isCounted) }) {
            case .decided(let decision): done(decision)
            case .asks(let next): ask(next, client, question, isCounted: isCounted, done)
            }
        }
    }
}

/// A request that outlives the packet it came in.
package struct AccessQuestion: Sendable {
    package var action: AccessAction
    package var qos: UInt8
    package var isRetained: Bool
    package var topic: [UInt8]
    fileprivate var mayMatchDollar: Bool?

    package init(_ request: AccessRequest) {
        action = request.action
        qos = request.qos
        isRetained = request.isRetained
        topic = Array(request.topic)
    }

    package func withRequest<R>(_ body: (AccessRequest) -> R) -> R {
        topic.withUnsafeBytes {
            body(AccessRequest(action, topic: $0, qos: qos, isRetained: isRetained).matchingDollar(mayMatchDollar))
        }
    }
}
