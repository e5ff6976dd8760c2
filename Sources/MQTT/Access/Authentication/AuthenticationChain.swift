package enum AuthenticationOutcome: Sendable {
    case allowed(ClientAccess)
    case refused(AuthenticationRefusal)
}

/// The authenticators in their order: the first that does not ignore the client decides; whom all ignore is refused.
package final class AuthenticationChain: Sendable {
    let links: [AuthenticatorLink]
    let pool: WorkPool
    private let names: ClientNames

    init(_ links: [AuthenticatorLink], pool: WorkPool, names: ClientNames = ClientNames()) {
        self.names = names
        self.links = links
        self.pool = pool
    }

    /// - Parameter done: called once, on any thread.
    package func authenticate(
        _ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationOutcome) -> Void
    ) {
        ask(0, request, sawCredentials: false, done)
    }

    /// Begins an enhanced authentication. [MQTT5 §4.12]
    /// - Parameter request: what CONNECT says; a user name in it has to be the one that is proved.
    /// - Returns: nil when no authenticator knows the method.
    package func exchange(method: String, _ request: AuthenticationRequest) -> AuthenticationExchange? {
        for case let scram as ScramAuthenticator in links.map(\.instance) where scram.digest.mechanism == method {
            return AuthenticationExchange(scram, request, pool: pool)
        }
        return nil
    }

    private func isTokenLogin(_ request: AuthenticationRequest) -> Bool {
        let count = links.count { $0.instance.takesTokens }
        let texts = [request.username, request.password.map { String(decoding: $0, as: UTF8.self) }].compactMap { $0 }
        return count == links.count || count > 0 && texts.contains(where: JSONWebToken.isPart)
    }

    private func ask(
        _ index: Int, _ request: AuthenticationRequest, sawCredentials: Bool,
        _ done: @escaping @Sendable (AuthenticationOutcome) -> Void
    ) {
        let isTaken = pool.submit(for: request.peerHost) { [self] in
            askHere(index, request, sawCredentials: sawCredentials, done)
        }
        if !isTaken { done(.refused(.busy)) }
    }

    private func askHere(
        _ index: Int, _ request: AuthenticationRequest, sawCredentials: Bool,
        _ done: @escaping @Sendable (AuthenticationOutcome) -> Void
    ) {
        guard index < links.count else {
            done(.refused(!sawCredentials ? .noCredentials : isTokenLogin(request) ? .invalidToken : .unknownUser))
            return
        }
        let authenticator = links[index].instance
        authenticator.authenticate(request) { [self] step in
            switch step {
            case .ignore(let saw):
                links[index].counts.count(nil)
                let saw = sawCredentials || saw
                if authenticator.isRemote {
                    ask(index + 1, request, sawCredentials: saw, done)
                } else {
                    askHere(index + 1, request, sawCredentials: saw, done)
                }
            case .deny(let refusal):
                links[index].counts.count(false)
                done(.refused(refusal))
            case .allow(let grant):
                links[index].counts.count(true)
                let username = grant.replacesUsername ? grant.owner : request.username
                var attributes = request.attributes
                if grant.dropsUsername {
                    for case .attribute(let name) in names.derived(from: .username) { attributes[name] = nil }
                }
                // Tokens that name nobody are one nobody's.
                let owner = grant.owner ?? (grant.replacesUsername ? "" : request.username)
                done(
                    .allowed(
                        ClientAccess(
                            clientID: request.clientID, username: username, peerHost: request.peerHost,
                            listenerID: request.listenerID, certificate: request.certificate,
                            isSuperuser: grant.isSuperuser, isLocalUser: grant.isLocalUser, ownRules: grant.rules,
                            expiry: grant.expiry,
                            owner: owner, attributes: attributes.overridden(by: grant.attributes))))
            }
        }
    }
}
