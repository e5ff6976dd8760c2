import ConfigSchema

/// Built-in users that prove who they are by SCRAM, in AUTH packets. Clients without an Authentication Method are not its
/// concern. [EMQX authentication: scram]
final class ScramAuthenticator: Authenticator {
    struct Options: AuthenticatorType {
        static let mechanism = "scram"
        static let backend: String? = "built_in_database"

        private let digest: ScramDigest
        private let iterations: Int

        init(_ keys: KeySection) {
            let algorithm = keys.declare(
                "algorithm", FieldType<String>.choice("sha256", "sha512").with(.prominent), default: "sha256",
                doc: "The hash function; the Authentication Method is SCRAM-SHA-256 or SCRAM-SHA-512.")
            digest = algorithm == "sha256" ? .sha256 : .sha512
            iterations = keys.declare(
                "iteration_count", .int(defaultIterations...10_000_000), default: defaultIterations,
                doc: "Iterations for hashing new users' passwords.")
        }

        var builtInUsers: BuiltInUserOptions? { BuiltInUserOptions(algorithm: .scram(digest, iterations: iterations)) }

        func make(_ resources: AccessResources) -> any Authenticator {
            ScramAuthenticator(digest: digest, iterations: iterations, users: resources.users)
        }
    }

    /// Of RFC 7677, and EMQX's.
    static let defaultIterations = 4096

    let digest: ScramDigest
    private let users: UserStore
    private let iterations: Int

    init(digest: ScramDigest, iterations: Int, users: UserStore) {
        self.digest = digest
        self.iterations = iterations
        self.users = users
    }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        done(.ignore(sawCredentials: false))
    }

    /// The credentials of a user; of one that there is not, or that has none for this digest, such that nobody can tell.
    func credentials(of username: String) -> ScramExchange.Credentials {
        if let user = users.find(username), case .scram(let verifier) = user.hash, verifier.digest == digest {
            return .init(verifier: verifier, isSuperuser: user.isSuperuser, isDecoy: false)
        }
        // The same salt each time that somebody asks.
        let salt = Array(digest.hmac(users.decoyKey, username.bytes).prefix(PasswordAlgorithm.saltLength))
        let key = digest.hmac(users.decoyKey, [0] + username.bytes)
        // As the users have it who were there before the number was changed, or were imported.
        var iterations = iterations
        if case .scram(let verifier) = users.decoy(for: username), verifier.digest == digest {
            iterations = verifier.iterations
        }
        return .init(
            verifier: ScramVerifier(
                digest: digest, iterations: iterations, salt: salt, storedKey: key, serverKey: key),
            isSuperuser: false, isDecoy: true)
    }
}
