package import JSONTree

/// Finds the rules that grant access by a client id or a user name while a client can connect under another's.
package struct IdentityCheck: Sendable {
    /// A mountpoint depends only on the logins of its own listener.
    let mountpointWarnings: [IdentityWarning]
    private let unbound: [UnboundName]

    init(_ names: ClientNames, logins: [ListenerLogin]) {
        unbound = IdentityWarning.Name.allCases.compactMap { UnboundName($0, names, logins: logins) }
        mountpointWarnings = logins.compactMap { login -> IdentityWarning? in
            guard let used = login.listener.mountpoint?.placeholders else { return nil }
            let unbound = IdentityWarning.Name.allCases.compactMap { UnboundName($0, names, logins: [login]) }
            return unbound.first { !$0.placeholders.isDisjoint(with: used) }.map {
                IdentityWarning($0, source: "mountpoint", place: "the mountpoint of \(login.listener.id)")
            }
        }
    }

    /// - Parameter rules: those of a file source.
    func warnings(_ source: SourceSettings, rules: AccessRules?) -> [IdentityWarning] {
        if let file = source.options as? FileSourceOptions {
            return warnings(rules?.rules ?? [], source: source.id, of: file.files.first ?? "the file source")
        }
        switch source.options.lookup {
        case .query(let key, let compared):
            return unbound.filter { !$0.placeholders.isDisjoint(with: compared) }.map {
                IdentityWarning($0, source: source.id, place: "the \(key) of the \(source.id) source")
            }
        case .request(let sent):
            // A service that gets no verified name can only decide by another.
            let names = Set([.clientID, .username, .commonName, .subject]).subtracting(unbound.map(\.name.placeholder))
            guard sent.isDisjoint(with: names) else { return [] }
            return unbound.filter { !$0.placeholders.isDisjoint(with: sent) }.map {
                IdentityWarning($0, source: source.id, place: "the request of the \(source.id) source")
            }
        case nil: return []
        }
    }

    func warnings(_ rules: BuiltInRules) -> [IdentityWarning] {
        unbound.isEmpty ? [] : rules.subjects.flatMap { warnings(rules, for: $0) }
    }

    /// Of the stored rules of one subject.
    package func warnings(_ rules: BuiltInRules, for subject: BuiltInRules.Subject) -> [IdentityWarning] {
        warnings(rules.rules(for: subject), for: subject)
    }

    /// Of rules that are not stored yet. An invalid one has none, since it cannot be stored.
    package func warnings(drafts: [JSONValue], for subject: BuiltInRules.Subject) -> [IdentityWarning] {
        warnings(drafts.map { (try? AccessRule(SubmittedRule($0).stored)) ?? .denyingAll }, for: subject)
    }

    private func warnings(_ rules: [AccessRule], for subject: BuiltInRules.Subject) -> [IdentityWarning] {
        let owner: IdentityWarning.Name? =
            switch subject {
            case .clientID: .clientID
            case .username: .username
            case .all: nil
            }
        return warnings(
            rules, source: BuiltInSourceOptions.name, of: "the built-in rules for \(subject.name.bounded)", owner: owner
        )
    }

    /// - Parameter owner: the name by which the whole list applies.
    private func warnings(_ rules: [AccessRule], source: String, of list: String, owner: IdentityWarning.Name? = nil)
        -> [IdentityWarning]
    {
        zip(1..., rules).compactMap { number, rule in
            guard rule.permission == .allow else { return nil }
            let trusted = unbound.first { $0.name == owner || !$0.placeholders.isDisjoint(with: rule.placeholders) }
            return trusted.map {
                IdentityWarning(
                    $0, source: source, place: "rule \(number) of \(list)", rule: number,
                    identity: "\(list) \(rule.comparedText)")
            }
        }
    }
}

extension AccessRule {
    /// The client's values that it compares.
    fileprivate var placeholders: [AccessTemplate.Placeholder] {
        who.placeholders
            + topics.flatMap(\.levels).flatMap { level -> [AccessTemplate.Placeholder] in
                if case .template(let template) = level { template.placeholders } else { [] }
            }
    }
}

extension AccessRule.Who {
    fileprivate var placeholders: [AccessTemplate.Placeholder] {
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
