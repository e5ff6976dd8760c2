package import JSONTree

/// Finds the rules that grant access by the client id while a client can connect under another's id.
package struct ClientIDCheck: Sendable {
    /// The listeners on which no login binds the client id.
    private let listeners: [String]
    private let needsLogin: Bool
    private let settings: [String]
    private let untrusted: Set<Template.Placeholder>

    init(_ names: ClientNames, logins: [ListenerLogin]) {
        let unbound = logins.filter { !Self.bindsClientID($0, names) }
        listeners = unbound.map(\.listener.id)
        needsLogin = unbound.contains { $0.state == .open }
        settings = unbound.flatMap { Self.settings(binding: $0, names) }.reduce(into: []) {
            if !$0.contains($1) { $0.append($1) }
        }
        untrusted = unbound.isEmpty ? [] : names.derivedFromClientID
    }

    // MARK: Logins

    private static func bindsClientID(_ login: ListenerLogin, _ names: ClientNames) -> Bool {
        // A user name replaces even a certificate's client id.
        let isCertified =
            names.usesUsernameAsClientID ? names.usesCertificateAsUsername : names.usesCertificateAsClientID
        if isCertified, login.listener.usesTLS { return true }
        return login.state != .open && login.authenticators.allSatisfy { binds($0.options.verifiedNames, names) }
    }

    private static func binds(_ verified: VerifiedNames, _ names: ClientNames) -> Bool {
        verified.clientID || verified.username && names.usesUsernameAsClientID
    }

    private static func settings(binding login: ListenerLogin, _ names: ClientNames) -> [String] {
        let unbound =
            login.state == .open
            ? [PasswordAuthenticator.UserID.username.verifiedNames]
            : login.authenticators.map(\.options.verifiedNames).filter { !binds($0, names) }
        var settings = unbound.compactMap(\.clientIDSetting)
        if unbound.allSatisfy(\.username) { settings.append("mqtt.use_username_as_clientid") }
        if login.listener.usesTLS {
            settings.append(names.usesUsernameAsClientID ? "mqtt.peer_cert_as_username" : "mqtt.peer_cert_as_clientid")
        }
        return settings
    }

    // MARK: Rules

    /// - Parameter rules: those of a file source.
    func warnings(_ source: SourceSettings, rules: AccessRules?) -> [ClientIDWarning] {
        switch source.options {
        case let file as FileSourceOptions:
            return warnings(rules?.rules ?? [], source: source.id, of: file.files.first ?? "the file source")
        case let database as PostgreSQLAuthorizer.Options:
            let isTrusting = !untrusted.isDisjoint(with: Template.placeholders(in: [database.query.query]))
            return isTrusting ? [warning(source.id, place: "the query of the postgresql source")] : []
        case let service as HTTPAuthorizer.Options:
            // A service that gets no verified name can only decide by the client id.
            let sent = service.http.placeholders
            let isTrusting =
                !untrusted.isDisjoint(with: sent) && sent.isDisjoint(with: [.username, .commonName, .subject])
            return isTrusting ? [warning(source.id, place: "the request of the http source")] : []
        default: return []
        }
    }

    func warnings(_ rules: BuiltInRules) -> [ClientIDWarning] {
        listeners.isEmpty ? [] : rules.subjects.flatMap { warnings(rules, for: $0) }
    }

    /// Of the stored rules of one subject.
    package func warnings(_ rules: BuiltInRules, for subject: BuiltInRules.Subject) -> [ClientIDWarning] {
        warnings(rules.rules(for: subject), for: subject)
    }

    /// Of rules that are not stored yet. An invalid one has none, since it cannot be stored.
    package func warnings(drafts: [JSONValue], for subject: BuiltInRules.Subject) -> [ClientIDWarning] {
        warnings(drafts.map { (try? AccessRule(SubmittedRule($0).stored)) ?? .denyingAll }, for: subject)
    }

    private func warnings(_ rules: [AccessRule], for subject: BuiltInRules.Subject) -> [ClientIDWarning] {
        let isByClientID = if case .clientID = subject { true } else { false }
        return warnings(
            rules, source: BuiltInSourceOptions.name, of: "the built-in rules for \(subject.name.bounded)",
            isByClientID: isByClientID)
    }

    private func warnings(_ rules: [AccessRule], source: String, of list: String, isByClientID: Bool = false)
        -> [ClientIDWarning]
    {
        guard !listeners.isEmpty else { return [] }
        return zip(1..., rules).compactMap { number, rule in
            guard rule.permission == .allow, isByClientID || !untrusted.isDisjoint(with: rule.placeholders) else {
                return nil
            }
            return warning(source, place: "rule \(number) of \(list)", rule: number)
        }
    }

    private func warning(_ source: String, place: String, rule: Int? = nil) -> ClientIDWarning {
        ClientIDWarning(
            source: source, place: place, rule: rule, listeners: listeners, needsLogin: needsLogin, settings: settings)
    }
}

extension AccessRule {
    /// The client's values that it compares.
    fileprivate var placeholders: [Template.Placeholder] {
        who.placeholders
            + topics.flatMap(\.levels).flatMap { level -> [Template.Placeholder] in
                if case .template(let template) = level { template.placeholders } else { [] }
            }
    }
}

extension AccessRule.Who {
    fileprivate var placeholders: [Template.Placeholder] {
        switch self {
        case .all: []
        case .username, .usernameMatches: [.username]
        case .clientID, .clientIDMatches: [.clientID]
        case .attribute(let name, _), .attributeMatches(let name, _): [.attribute(name)]
        case .addresses: [.peerHost]
        case .and(let parts), .or(let parts): parts.flatMap(\.placeholders)
        }
    }
}
