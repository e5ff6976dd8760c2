import Access
import ConfigSchema
import Logging

/// A JSON Web Token as password or user name. [EMQX authn: jwt]
final class TokenAuthenticator: Authenticator {
    struct Options: AuthenticatorType {
        static let mechanism = "jwt"
        static let grantsRules = true

        let token: TokenSettings

        init(_ keys: KeySection) { token = TokenSettings(keys) }

        var takesTokenAsUsername: Bool { token.place == .username }

        var files: [String] {
            let keySet = token.keySet.flatMap { $0.hasPrefix("http://") || $0.hasPrefix("https://") ? nil : $0 }
            let publicKey = token.publicKey.flatMap { $0.hasPrefix("-----BEGIN") ? nil : $0 }
            return [keySet, publicKey].compactMap { $0 } + token.tls.files
        }

        func check(readFile: (String) -> [UInt8]?) throws {
            for claim in token.claims { _ = try AccessTemplate(claim.value) }
            if token.keySet == nil { _ = try TokenKeySource(token, lines: LogThrottle(Logger(label: "check"))) }
        }

        func contentHash(readFile: (String) -> [UInt8]?) -> UInt64? {
            TokenKeySource.contentHash(token, readFile: readFile)
        }

        var verifiedNames: VerifiedNames {
            let claimed = AccessTemplate.placeholders(in: token.claims.map(\.value))
            return VerifiedNames(
                clientID: claimed.contains(.clientID),
                username: token.place == .username || token.bindsUsername || claimed.contains(.username),
                mayLackUsername: token.bindsUsername,
                setting: #"verify_claims: {sub: "${NAME}"}"#)
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator {
            var settings = token
            settings.tls = try resources.withFiles(token.tls)
            return try TokenAuthenticator(settings, lines: resources.lines)
        }
    }

    private let settings: TokenSettings
    private let source: TokenKeySource
    private let claims: [(name: String, value: AccessTemplate)]
    private let bindsUsername: Bool
    private let lines: LogThrottle

    private init(_ settings: TokenSettings, lines: LogThrottle) throws(AccessFailure) {
        self.settings = settings
        self.lines = lines
        bindsUsername = settings.bindsUsername
        var claims: [(name: String, value: AccessTemplate)] = []
        do throws(AccessRuleError) {
            for (name, value) in settings.claims { claims.append((name, try AccessTemplate(value))) }
        } catch { throw AccessFailure("verify_claims: \(error)") }
        self.claims = claims
        source = try TokenKeySource(settings, lines: lines)
    }

    var isRemote: Bool { source.isRemote }
    var takesTokens: Bool { true }
    func reload() throws(AccessFailure) -> Set<[UInt8]> {
        try source.reload()
        return []
    }
    var contentHash: UInt64? { source.contentHash }
    var problem: String? { source.health.current }
    var clientCertificateFile: String? { settings.keySet.flatMap(settings.tls.certificateFile(forURL:)) }
    func stop() { source.stop() }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        let text = settings.place == .password ? request.password : request.username?.bytes
        guard let text else {
            done(.ignore(sawCredentials: false))
            return
        }
        guard let token = JSONWebToken(text) else {
            done(.ignore(sawCredentials: true))
            return
        }
        source.withKeys(for: token) { [self] keys in done(keys.map { step(request, token, $0) } ?? .deny(.unavailable))
        }
    }

    private func step(_ request: AuthenticationRequest, _ token: JSONWebToken, _ keys: TokenKeySet)
        -> AuthenticationStep
    {
        // Another authenticator may have the key.
        guard keys.verifies(token) else { return .ignore(sawCredentials: true) }
        guard token.isInTime(now: unixSeconds()) else { return .deny(.expiredToken) }
        guard claimsHold(token, request) else { return .deny(.invalidToken) }
        do throws(AccessFailure) {
            var grant = try self.grant(token, username: request.username)
            guard bindsUsername, !request.isUsernameCertified else { return .allow(grant) }
            grant.owner = try token.subject
            grant.replacesUsername = true
            guard let username = request.username, !username.isEmpty else { return .allow(grant) }
            guard let subject = grant.owner else {
                lines.warning(
                    "A token has no sub, so its client's user name is dropped; add the claim, or set verify_sub: false.",
                    metadata: ["client.id": "\(request.clientID.escaped)"])
                grant.dropsUsername = true
                return .allow(grant)
            }
            guard username.bytes == subject.bytes else {
                lines.warning(
                    "A token's sub is not its client's user name; verify_sub: false accepts that.",
                    metadata: ["client.id": "\(request.clientID.escaped)", "token.sub": "\(subject.bounded)"])
                return .deny(.invalidToken)
            }
            return .allow(grant)
        } catch {
            lines.warning(
                "A correctly signed token has an invalid claim.",
                metadata: ["client.id": "\(request.clientID.escaped)", "error": "\(error.description.escaped)"])
            return .deny(.notAuthorized)
        }
    }

    private func grant(_ token: JSONWebToken, username: String?) throws(AccessFailure) -> Grant {
        var grant = try Grant(token.claims, aclName: settings.aclClaim)
        if let seconds = token.expiresAt {
            grant.expiry = try Expiry("exp", seconds: seconds, disconnects: settings.disconnectsAfterExpiry)
        }
        let isUsername = settings.place == .username
        grant.replacesUsername = isUsername && !settings.keepsUsername
        grant.owner = isUsername || username == nil ? try token.subject : username
        // The next token must get the session too.
        if isUsername, settings.keepsUsername, grant.owner == nil { grant.owner = "" }
        return grant
    }

    private func claimsHold(_ token: JSONWebToken, _ request: AuthenticationRequest) -> Bool {
        let client = ClientAccess(
            clientID: request.clientID, username: request.username, peerHost: request.peerHost,
            certificate: request.certificate, attributes: request.attributes)
        return claims.allSatisfy { name, value in
            guard let expected = value.render(client) else { return false }
            switch token.claims[name] {
            case .string(let text): return text.bytes == expected
            case .integer(let number): return "\(number)".bytes == expected
            case .boolean(let flag): return "\(flag)".bytes == expected
            case .array(let items): return items.contains { $0.string?.bytes == expected }
            default: return false
            }
        }
    }
}
