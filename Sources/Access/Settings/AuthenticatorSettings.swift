package import ConfigSchema

package enum AuthenticatorSettings: Sendable {
    package enum UserID: String, Sendable, CaseIterable { case username, clientid }
    package enum ScramAlgorithm: String, Sendable, CaseIterable { case sha256, sha512 }

    /// Of RFC 7677, and EMQX's.
    package static let scramIterations = 4096

    case builtIn(userID: UserID, hash: PasswordHashSettings, bootstrapFile: String?, bootstrapHashes: Bool)
    case passwordFile(path: String, userID: UserID, hash: PasswordHashSettings)
    case scram(ScramAlgorithm, iterations: Int)
    case token(TokenSettings)
    case http(HTTPAccessSettings)
    case certificate

    /// As EMQX names it: `password_based:built_in_database`.
    package var id: String {
        switch self {
        case .builtIn: "password_based:built_in_database"
        case .passwordFile: "password_based:file"
        case .scram: "scram:built_in_database"
        case .token: "jwt"
        case .http: "password_based:http"
        case .certificate: "client_certificate"
        }
    }

}

extension AuthenticatorSettings {
    private typealias Kind = Variant<AuthenticatorSettings>

    static let entryType = Kind.type("an authenticator", among: variants) { variant(of: $0) }
    package static let variants = [builtInKind, fileKind, httpKind, scramKind, tokenKind, certificateKind]

    /// An entry with an unknown mechanism is checked by its backend alone.
    static func variant(of node: YAMLNode) -> Variant<AuthenticatorSettings> {
        switch (node["mechanism"]?.text?.lowercased(), node["backend"]?.text?.lowercased()) {
        case ("scram", _): scramKind
        case ("jwt", _): tokenKind
        case ("client_certificate", _): certificateKind
        case (_, "file"): fileKind
        case (_, "http"): httpKind
        default: builtInKind
        }
    }

    private static let mechanism = Field(
        "mechanism", .choice("password_based", "scram", "jwt", "client_certificate"), .required,
        doc: "How clients prove it.")
    private static let backend = Field(
        "backend", .choice("built_in_database", "file", "http"), default: "built_in_database",
        doc: "Who knows the passwords.")

    /// Declares the keys that every authenticator has, before its own.
    private static func kind(
        _ title: String, hasBackend: Bool = true, _ declare: @escaping @Sendable (KeySection) -> AuthenticatorSettings
    ) -> Variant<AuthenticatorSettings> {
        Kind(title) { keys in
            keys.accept(mechanism)
            if hasBackend { keys.accept(backend) }
            return keys.declare("enable", .bool, default: true, doc: "Whether it is asked.") ? declare(keys) : nil
        }
    }

    private static let builtInKind = kind("password_based, built_in_database") { keys in
        .builtIn(
            userID: declareUserID(keys), hash: PasswordHashSettings(in: keys),
            bootstrapFile: keys.declare(
                "bootstrap_file", .nonEmptyString, doc: "CSV or JSON with users that are added at the start."),
            bootstrapHashes: keys.declare(
                "bootstrap_type", .choice("plain", "hash"), default: "plain", doc: "What the file holds.") == "hash")
    }

    private static let fileKind = kind("password_based, file") { keys in
        let (userID, hash) = (declareUserID(keys), PasswordHashSettings(in: keys))
        return .passwordFile(
            path: keys.declare(
                "path", .nonEmptyString, .required, emqx: .absent,
                doc: "mosquitto_passwd's format, or EMQX's CSV or JSON."), userID: userID, hash: hash)
    }

    private static let httpKind = kind("password_based, http") { .http(HTTPAccessSettings($0)) }

    private static let scramKind = kind("scram") { keys in
        keys.check { values, context in
            if values[backend] != "built_in_database" {
                context.report(
                    values.problem(.badValue, "mechanism scram has the backend built_in_database alone", at: backend))
            }
        }
        return .scram(
            keys.declare(
                "algorithm", FieldType<ScramAlgorithm>.choice, default: .sha256,
                doc: "The hash function; the Authentication Method is SCRAM-SHA-256 or SCRAM-SHA-512."),
            iterations: keys.declare(
                "iteration_count", .int(AuthenticatorSettings.scramIterations...10_000_000),
                default: AuthenticatorSettings.scramIterations, doc: "Of new users' passwords."))
    }

    private static let tokenKind = kind("jwt", hasBackend: false) { .token(TokenSettings($0)) }
    private static let certificateKind = kind("client_certificate", hasBackend: false) { _ in .certificate }

    private static func declareUserID(_ keys: KeySection) -> UserID {
        keys.declare("user_id_type", FieldType<UserID>.choice, default: .username, doc: "What a password belongs to.")
    }
}

/// How passwords are hashed. [EMQX password_hash_algorithm]
package struct PasswordHashSettings: Sendable {
    package enum Name: String, Sendable, CaseIterable { case plain, md5, sha, sha256, sha512, bcrypt, pbkdf2, scrypt }
    package enum SaltPosition: String, Sendable, CaseIterable { case prefix, suffix, disable }
    package enum MACFunction: String, Sendable, CaseIterable { case sha, sha256, sha512 }

    package var name: Name
    /// Whether the configuration says the name, or nothing of it.
    package var isNamed: Bool
    package var saltPosition: SaltPosition
    package var function: MACFunction
    package var iterations: Int
    package var length: Int?
    package var bcryptCost: Int
    package var scryptRounds: Int
    package var scryptBlockSize: Int
    package var scryptParallelism: Int

    /// The defaults.
    package static let defaults = PasswordHashSettings(in: KeySection())

    init(in authenticator: KeySection) {
        let keys = authenticator.group("password_hash_algorithm", doc: "How passwords are hashed.")
        let name = Field("name", FieldType<Name>.choice, default: .pbkdf2, doc: "The algorithm.")
        self.name = keys.declare(name)
        isNamed = keys.isSet(name.name)
        saltPosition = keys.declare(
            "salt_position", FieldType<SaltPosition>.choice, default: .prefix,
            doc: "Of plain digests: where the salt stands.")
        function = keys.declare("mac_fun", FieldType<MACFunction>.choice, default: .sha256, doc: "Of pbkdf2.")
        iterations = keys.declare("iterations", .int(1...10_000_000), default: 10_000, doc: "Of pbkdf2.")
        length = keys.declare("dk_length", .int(16...128), doc: "Of pbkdf2: bytes of the key.")
        bcryptCost = keys.declare("salt_rounds", .int(4...16), default: 10, doc: "Of bcrypt: its cost.")
        let rounds = Field("rounds", .int(2...(1 << 24)), default: 16_384, doc: "Of scrypt: N.")
        scryptRounds = keys.declare(rounds, emqx: .absent)
        let blockSize = Field("block_size", .int(1...64), default: 8, doc: "Of scrypt: r.")
        scryptBlockSize = keys.declare(blockSize, emqx: .absent)
        scryptParallelism = keys.declare("parallelism", .int(1...64), default: 1, emqx: .absent, doc: "Of scrypt: p.")
        keys.check { values, context in
            let count = values[rounds]
            if values[name] == .scrypt, count & (count - 1) != 0 || count * values[blockSize] * 128 > 256 << 20 {
                context.report(
                    values.problem(
                        .outOfRange, "rounds takes a power of two with which scrypt needs at most 256 MB", at: rounds))
            }
        }
    }
}
