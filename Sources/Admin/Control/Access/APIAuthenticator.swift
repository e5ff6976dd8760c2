package import Access
import ConfigSchema
import Glibc
import NodeConfig
import Synchronization

/// Turns the credentials of an HTTP request into a ``Caller``. Any thread.
package final class APIAuthenticator: Sendable {
    package enum Failure: Error {
        case badPassword, badKey, badToken, expiredToken, badSetupToken
        case tooManyAttempts
    }

    /// Checked for an unknown user, so that the time of a login does not tell which users exist.
    private static let decoy = PasswordHash.pbkdf2(
        .sha256, rounds: Account.passwordRounds, salt: [0], key: .init(repeating: 0, count: 32))

    private let settings: APISettings
    private let accounts: AccountTable
    private let audit: AuditLog
    private let keys: Mutex<[APIKeyFile.Key]>
    private let attempts = Mutex(AttemptLimiter())
    /// Chosen by the hash of the address. Password hashes are slow, so keys and tokens do not wait for them.
    private let passwordLocks = InlineArray<64, Mutex<Void>> { _ in Mutex(()) }
    private let secretLock = Mutex(())
    private let verifiedPasswords = VerifiedPasswords(capacity: 1024)
    private let setupToken = Mutex<SetupToken?>(nil)

    init(_ settings: APISettings, accounts: AccountTable, audit: AuditLog) throws(ControlError) {
        self.settings = settings
        self.accounts = accounts
        self.audit = audit
        keys = Mutex(try Self.readKeys(settings.keyFile))
    }

    var fileKeys: [APIKeyFile.Key] { keys.withLock { $0 } }

    /// Whether anybody can use the API.
    package var hasAccounts: Bool { !accounts.isEmpty || !fileKeys.isEmpty }

    func reloadKeyFile() -> [String] {
        do throws(ControlError) {
            let read = try Self.readKeys(settings.keyFile)
            keys.withLock { $0 = read }
            return []
        } catch { return [error.message] }
    }

    /// Blocks for the password hash.
    package func logIn(_ name: String, password: String, from address: String) throws(Failure) -> (
        token: String, role: Role
    ) {
        do throws(Failure) {
            return try logIn(verify(name, password: password, from: address), from: address)
        } catch {
            // Only for users that exist, so that unauthenticated clients cannot fill the audit log with made-up names.
            if error == .badPassword, accounts.find(.user, name) != nil {
                audit.record("login", name, by: .anonymous(from: address), failure: ControlError(.unauthenticated, ""))
            }
            throw error
        }
    }

    /// For a user whose password is known to be right.
    func logIn(_ account: Account, from address: String) throws(Failure) -> (token: String, role: Role) {
        guard
            let token = LoginToken.issue(for: account, expiresAt: Self.now + settings.tokenLifetime.components.seconds)
        else { throw .badPassword }
        audit.record("login", account.name, by: caller(account, from: address), failure: nil)
        return (token, account.role)
    }

    /// Whether no administrator user exists.
    package var needsSetup: Bool { !accounts.hasAdministrator }

    /// Replaces this node's token for creating the first administrator.
    /// - Returns: nil if an administrator user exists.
    package func issueSetupToken() -> String? {
        let token = SetupToken(for: accounts)
        setupToken.withLock { $0 = token }
        return token?.text
    }

    func verify(setupToken text: String, from address: String) throws(Failure) {
        // Without a valid token there is nothing to guess, and unauthenticated clients must not fill the audit log.
        guard let token = setupToken.withLock({ $0 }), token.isValid else { throw .badSetupToken }
        guard try attempt([("setup \(address)", 10)], under: secretLock, { token.accepts(text) }) else {
            audit.record("setup", "", by: .anonymous(from: address), failure: ControlError(.unauthenticated, ""))
            throw .badSetupToken
        }
    }

    /// Blocks for the password hash.
    package func verify(_ name: String, password: String, from address: String) throws(Failure) -> Account {
        let limits = [
            (key: "user \(address) \(name.utf8.prefix(128).map { $0 })", max: 5), (key: "address \(address)", max: 30),
        ]
        let account = accounts.find(.user, name)
        let isCorrect = try attempt(limits, under: passwordLocks[address.hashValue & 63]) {
            account?.accepts(password: password, cache: verifiedPasswords) ?? Self.decoy.matches(Array(password.utf8))
        }
        guard isCorrect, let account else { throw .badPassword }
        return account
    }

    /// Checks a secret, and counts only a wrong one. Attempts with the same limits take turns, so that parallel guesses
    /// cannot exceed them.
    private func attempt(_ limits: [AttemptLimiter.Limit], under lock: borrowing Mutex<Void>, _ check: () -> Bool)
        throws(Failure) -> Bool
    {
        let isCorrect: Bool? = lock.withLock { _ in
            guard attempts.withLock({ $0.allows(limits, now: .now) }) else { return nil }
            if check() { return true }
            attempts.withLock { $0.countFailure(limits, now: .now) }
            return false
        }
        guard let isCorrect else { throw .tooManyAttempts }
        return isCorrect
    }

    package func caller(token: String, from address: String) throws(Failure) -> (caller: Caller, token: LoginToken) {
        do throws(LoginToken.Failure) {
            let (token, account) = try LoginToken.verify(token, in: accounts, now: Self.now)
            return (caller(account, from: address), token)
        } catch { throw error == .expired ? .expiredToken : .badToken }
    }

    package func caller(key: String, secret: String, from address: String) throws(Failure) -> Caller {
        guard let account = fileKeys.first(where: { $0.account.key == key })?.account ?? accounts.find(apiKey: key)
        else {
            throw .badKey
        }
        // A secret from a file may be weak.
        guard try attempt([("key \(address) \(key)", 20)], under: secretLock, { account.accepts(secret: secret) }),
            account.isEnabled, !account.isExpired(now: Self.now)
        else { throw .badKey }
        return caller(account, from: address)
    }

    private func caller(_ account: Account, from address: String) -> Caller {
        Caller(
            kind: account.kind == .user ? .user : .apiKey, name: account.name, address: address, role: account.role,
            hasHostAccess: settings.allowsHostAccess && account.role == .administrator)
    }

    private static var now: Int64 { Int64(time(nil)) }

    private static func readKeys(_ path: String?) throws(ControlError) -> [APIKeyFile.Key] {
        guard let path else { return [] }
        let bytes: [UInt8]
        do throws(FileReading.Failure) {
            bytes = try FileReading.contents(ofFile: path, limit: APIKeyFile.maxBytes)
        } catch {
            throw ControlError(.rejected, "api_key.bootstrap_file: cannot read \(path): \(error)")
        }
        do throws(AccessFailure) { return try APIKeyFile.parse(bytes, path: path, now: now) } catch {
            throw ControlError(.rejected, "\(error)")
        }
    }
}
