/// A name that clients choose freely on some listeners, because no login there verifies it.
struct UnboundName: Sendable {
    let name: IdentityWarning.Name
    let listeners: [String]
    /// Whether one of those requires no login at all.
    let needsLogin: Bool
    /// Whether their logins verify the client's other name.
    let isOtherBound: Bool
    /// Each binds the name.
    let settings: [String]
    /// The name, and the attributes that are computed from it.
    let placeholders: Set<AccessTemplate.Placeholder>

    /// Nil if every listener binds it. A listener that is open only to this machine does not count for the user name,
    /// which its first authenticator will verify.
    init?(_ name: IdentityWarning.Name, _ names: ClientNames, logins: [ListenerLogin]) {
        let unbound = logins.filter { (name == .clientID || !$0.isLocalOnly) && !Self.binds(name, $0, names) }
        guard !unbound.isEmpty else { return nil }
        self.name = name
        listeners = unbound.map(\.listener.id)
        needsLogin = unbound.contains { $0.state == .open }
        isOtherBound = unbound.allSatisfy { $0.isLocalOnly || Self.binds(name.other, $0, names) }
        settings = unbound.flatMap { Self.settings(binding: name, $0, names) }.reduce(into: []) {
            if !$0.contains($1) { $0.append($1) }
        }
        placeholders = names.derived(from: name.placeholder)
    }

    private static func binds(_ name: IdentityWarning.Name, _ login: ListenerLogin, _ names: ClientNames) -> Bool {
        // A user name replaces even a certificate's client id.
        let isCertified =
            name == .username || names.usesUsernameAsClientID
            ? names.usesCertificateAsUsername : names.usesCertificateAsClientID
        if isCertified, login.listener.usesTLS { return true }
        return login.state != .open && login.authenticators.allSatisfy { binds(name, $0.options.verifiedNames, names) }
    }

    private static func binds(_ name: IdentityWarning.Name, _ verified: VerifiedNames, _ names: ClientNames) -> Bool {
        verified.contains(name)
            || names.usesUsernameAsClientID && verified.contains(name.other) && !verified.mayLackUsername
    }

    private static func settings(binding name: IdentityWarning.Name, _ login: ListenerLogin, _ names: ClientNames)
        -> [String]
    {
        let unbound =
            login.state == .open
            ? [PasswordAuthenticator.UserID.username.verifiedNames]
            : login.authenticators.map(\.options.verifiedNames).filter { !binds(name, $0, names) }
        var settings = unbound.compactMap { $0.setting?.replacing("NAME", with: name.rawValue) }
        if unbound.allSatisfy({ $0.contains(name.other) && !$0.mayLackUsername }) {
            settings.append("mqtt.use_username_as_clientid")
        }
        if login.listener.usesTLS {
            settings.append("mqtt.peer_cert_as_" + (names.usesUsernameAsClientID ? .username : name).rawValue)
        }
        return settings
    }
}
