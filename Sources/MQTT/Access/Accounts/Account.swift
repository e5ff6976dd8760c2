import Buffers
import Cryptography

/// What a user of the API may do.
package enum Role: String, Codable, Sendable, CaseIterable {
    case administrator
    /// Reads everything except payloads.
    case viewer
    /// Only publishes.
    case publisher
}

/// A dashboard user or an API key. Its JSON form is stored, so members may be added but not renamed.
package struct Account: Codable, Sendable, Equatable {
    package enum Kind: String, Codable, Sendable {
        case user, apiKey = "api_key"

        package var noun: String { self == .user ? "administrator" : "API key" }
    }

    package let kind: Kind
    package let name: String
    package var role: Role
    package var description: String
    /// Seconds since 1970, like ``expiresAt``.
    package let createdAt: Int64
    package var expiresAt: Int64?
    package var isEnabled = true
    /// The user name of an API key in HTTP Basic authentication.
    package private(set) var key: String?
    private var secretHash: String
    /// Signs a user's login tokens; replacing it ends them all.
    private(set) var tokenKey: String?
    /// The expiry times of tokens that were logged out, by token id.
    private(set) var revokedTokens: [String: Int64]?

    package static let passwordRounds = 100_000
    private static let maxRevokedTokens = 100

    package static func user(
        _ name: String, password: String, role: Role, description: String, now: Int64
    ) throws(AccessFailure) -> Account {
        var account = Account(
            kind: .user, name: name, role: role, description: description, createdAt: now, secretHash: "")
        account.setPassword(try hash(password: password))
        return account
    }

    /// The administrator of `dashboard.default_password`. As in EMQX, that password may be short.
    package static func firstAdministrator(_ name: String, password: String) throws(AccessFailure) -> Account {
        var account = Account(
            kind: .user, name: name, role: .administrator, description: "administrator", createdAt: unixSeconds(),
            secretHash: "")
        account.setPassword(try hash(unchecked: password))
        return account
    }

    /// - Parameter credentials: nil generates them.
    /// - Returns: also the secret, which cannot be recovered later.
    package static func apiKey(
        _ name: String, credentials: (key: String, secret: String)? = nil, role: Role, description: String, now: Int64
    ) -> (account: Account, secret: String) {
        let (key, secret) = credentials ?? (randomHex(bytes: 8), randomHex(bytes: 32))
        // A generated secret has 256 random bits, so it needs no slow hash.
        let hash = PasswordHash.digest(
            .sha256, salt: [], position: .disable, hash: PasswordHash.digest(.sha256, secret.bytes))
        let account = Account(
            kind: .apiKey, name: name, role: role, description: description, createdAt: now, key: key,
            secretHash: hash.text)
        return (account, secret)
    }

    /// An account of another broker, whose secret is known only by its hash.
    /// - Parameter key: nil for a user.
    package static func imported(
        _ name: String, key: String?, hash: PasswordHash, role: Role, description: String, createdAt: Int64
    ) -> Account {
        var account = Account(
            kind: key == nil ? .user : .apiKey, name: name, role: role, description: description, createdAt: createdAt,
            key: key, secretHash: hash.text)
        if key == nil { account.endTokens() }
        return account
    }

    /// Takes tens of milliseconds.
    package static func hash(password: String) throws(AccessFailure) -> PasswordHash {
        guard password.count >= 8, password.utf8.count <= 1024 else {
            throw AccessFailure("a password must have at least 8 characters and at most 1024 bytes")
        }
        return try hash(unchecked: password)
    }

    private static func hash(unchecked password: String) throws(AccessFailure) -> PasswordHash {
        guard let hash = PasswordAlgorithm.pbkdf2(.sha256, rounds: passwordRounds, length: nil).hash(password.bytes)
        else {
            throw AccessFailure("the password cannot be hashed")
        }
        return hash
    }

    /// Also ends the user's login tokens.
    package mutating func setPassword(_ hash: PasswordHash) {
        secretHash = hash.text
        endTokens()
    }

    package func accepts(secret: String) -> Bool { PasswordHash(text: secretHash)?.matches(secret.bytes) ?? false }

    /// Takes no slow hash for a password that was correct before.
    package func accepts(password: String, cache: VerifiedPasswords) -> Bool {
        PasswordHash(text: secretHash).map { cache.matches($0, password.bytes) } ?? false
    }

    package func isExpired(now: Int64) -> Bool { expiresAt.map { $0 <= now } ?? false }

    /// Beyond 100 revoked tokens that have not expired, all of the user's tokens end.
    package mutating func revoke(_ token: LoginToken, now: Int64) {
        var revoked = (revokedTokens ?? [:]).filter { $0.value > now }
        revoked[token.id] = token.expiresAt
        if revoked.count > Self.maxRevokedTokens { endTokens() } else { revokedTokens = revoked }
    }

    private mutating func endTokens() {
        tokenKey = Self.randomHex(bytes: 32)
        revokedTokens = nil
    }

    static func randomHex(bytes: Int) -> String { SecureRandom.bytes(count: bytes).hexadecimal }
}
