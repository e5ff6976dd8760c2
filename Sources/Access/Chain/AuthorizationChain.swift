import Buffers

/// The sources in their order: the first that has an opinion decides, then `no_match`. Immutable; a reload makes another.
package final class AuthorizationChain: Sendable {
    enum Source: Sendable {
        case file(AccessRules)
        case builtIn(BuiltInRules)
        case http(HTTPAuthorizer)
    }

    /// What can be said at once.
    package enum Step: Sendable {
        case decided(AccessDecision)
        /// The source of that number must be asked.
        case asks(Int)
    }

    let sources: [Source]
    /// By source.
    package let counts: [DecisionCounts]
    let allowsNoMatch: Bool
    /// Without a chain only clients with rules of their own are held to something.
    let isConfigured: Bool
    /// Whether a decision holds for all messages to a topic, whatever their QoS and retain flag.
    package let looksAtFlags: Bool

    init(sources: [Source], counts: [DecisionCounts], allowsNoMatch: Bool, isConfigured: Bool = true) {
        self.sources = sources
        self.counts = counts
        self.isConfigured = isConfigured
        self.allowsNoMatch = allowsNoMatch
        looksAtFlags = sources.contains { source in
            switch source {
            case .file(let rules): rules.looksAtFlags
            // Rules may be added while it runs; a service may look at anything.
            case .builtIn, .http: true
            }
        }
    }

    /// Rules that came with the client are asked first. [EMQX authz: client_info]
    package func decide(_ client: ClientAccess, _ request: AccessRequest) -> Step {
        if client.isSuperuser { return .decided(AccessDecision(isAllowed: true, source: .superuser)) }
        if let decision = client.ownRules?.decide(client, request) {
            return .decided(AccessDecision(isAllowed: decision, source: .clientInfo))
        }
        guard isConfigured || client.ownRules != nil else {
            let isAllowed = request.action != .publish || Self.isOpenWithoutRules(request.topic)
            return .decided(AccessDecision(isAllowed: isAllowed, source: .byDefault))
        }
        return decide(client, request, from: 0)
    }

    /// Whether a client may publish there where nobody says who may what. `$SYS/…` is the broker's alone, [MQTT-4.7.2-1] but for the place
    /// where Mosquitto's bridges say whether they are connected. Any thread.
    package static func isOpenWithoutRules(_ topic: some Sequence<UInt8>) -> Bool {
        !topic.starts(with: "$SYS/".utf8) || topic.starts(with: "$SYS/broker/connection/".utf8)
    }

    private func decide(_ client: ClientAccess, _ request: AccessRequest, from first: Int) -> Step {
        for index in first..<max(first, sources.count) {
            let (decision, source): (Bool?, AccessSource)
            switch sources[index] {
            case .file(let rules): (decision, source) = (rules.decide(client, request), .file)
            case .builtIn(let rules): (decision, source) = (rules.decide(client, request), .builtIn)
            case .http: return .asks(index)
            }
            counts[index].count(decision)
            if let decision { return .decided(AccessDecision(isAllowed: decision, source: source)) }
        }
        return .decided(byDefault(request))
    }

    /// `$SYS/…` is the broker's: only a rule lets others publish there. [MQTT-4.7.2-1]
    private func byDefault(_ request: AccessRequest) -> AccessDecision {
        let isSystem = request.action == .publish && request.topic.starts(with: "$SYS/".utf8)
        return AccessDecision(isAllowed: allowsNoMatch && !isSystem, source: .byDefault)
    }

    /// Goes on where ``decide(_:_:)`` had to stop.
    /// - Parameter done: called once, on any thread, within the service's time.
    package func ask(
        _ index: Int, _ client: ClientAccess, _ question: AccessQuestion,
        _ done: @escaping @Sendable (AccessDecision) -> Void
    ) {
        guard index < sources.count, case .http(let authorizer) = sources[index] else {
            done(AccessDecision(isAllowed: false, source: .http))
            return
        }
        authorizer.authorize(client, question) { [self] opinion in
            counts[index].count(opinion == .none ? nil : opinion == .allows)
            switch opinion {
            case .allows: return done(AccessDecision(isAllowed: true, source: .http))
            case .denies: return done(AccessDecision(isAllowed: false, source: .http))
            case .fails: return done(AccessDecision(isAllowed: false, source: .http, isFailure: true))
            case .none: break
            }
            switch question.withRequest({ decide(client, $0, from: index + 1) }) {
            case .decided(let decision): done(decision)
            case .asks(let next): ask(next, client, question, done)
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

    package init(_ request: AccessRequest) {
        action = request.action
        qos = request.qos
        isRetained = request.isRetained
        topic = Array(request.topic)
    }

    package func withRequest<R>(_ body: (AccessRequest) -> R) -> R {
        topic.withUnsafeBytes { body(AccessRequest(action, topic: $0, qos: qos, isRetained: isRetained)) }
    }
}
