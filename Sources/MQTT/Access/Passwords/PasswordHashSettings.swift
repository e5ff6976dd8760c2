package import ConfigSchema

/// How passwords are hashed. [EMQX password_hash_algorithm]
package struct PasswordHashSettings: Sendable {
    package enum Name: String, Sendable, CaseIterable { case plain, md5, sha, sha256, sha512, bcrypt, pbkdf2, scrypt }
    package enum MACFunction: String, Sendable, CaseIterable { case sha, sha256, sha512 }

    package var name: Name
    /// Whether the configuration names the algorithm.
    private var isNamed: Bool
    package var saltPosition: PasswordHash.SaltPosition
    package var function: MACFunction
    package var iterations: Int
    package var length: Int?
    package var bcryptCost: Int
    package var scryptRounds: Int
    package var scryptBlockSize: Int
    package var scryptParallelism: Int

    package init(in authenticator: KeySection, default defaultName: Name = .pbkdf2) {
        let keys = authenticator.group("password_hash_algorithm", doc: "How passwords are hashed.")
        let name = Field("name", FieldType<Name>.choice, default: defaultName, doc: "The algorithm.")
        self.name = keys.declare(name)
        isNamed = keys.isSet(name.name)
        saltPosition = keys.declare(
            Field(
                "salt_position", FieldType<PasswordHash.SaltPosition>.choice, default: .prefix,
                doc: "The position of the salt, for plain digests."
            ).only(when: name, is: "plain", "md5", "sha", "sha256", "sha512"))
        function = keys.declare(
            Field("mac_fun", FieldType<MACFunction>.choice, default: .sha256, doc: "The pbkdf2 digest.").only(
                when: name, is: "pbkdf2"))
        iterations = keys.declare(
            Field<Int>("iterations", .int(1...10_000_000), default: 10_000, doc: "pbkdf2 iterations.").only(
                when: name, is: "pbkdf2"))
        length = keys.declare(
            Field<Int?>("dk_length", .int(16...128), doc: "The pbkdf2 key length in bytes.").only(
                when: name, is: "pbkdf2"))
        bcryptCost = keys.declare(
            Field<Int>("salt_rounds", .int(4...16), default: 10, doc: "The bcrypt cost factor.").only(
                when: name, is: "bcrypt"))
        let rounds = Field("rounds", .int(2...(1 << 24)), default: 16_384, doc: "The scrypt parameter N.")
        scryptRounds = keys.declare(rounds.only(when: name, is: "scrypt"), emqx: .absent)
        let blockSize = Field("block_size", .int(1...64), default: 8, doc: "The scrypt parameter r.")
        scryptBlockSize = keys.declare(blockSize.only(when: name, is: "scrypt"), emqx: .absent)
        let parallelism = Field("parallelism", .int(1...64), default: 1, doc: "scrypt's p.")
        scryptParallelism = keys.declare(parallelism.only(when: name, is: "scrypt"), emqx: .absent)
        keys.check { values, context in
            let count = values[rounds]
            if values[name] == .scrypt, count & (count - 1) != 0 || count * values[blockSize] * 128 > 256 << 20 {
                context.report(
                    values.problem(
                        .outOfRange, "rounds must be a power of two for which scrypt needs at most 256 MB", at: rounds))
            }
        }
    }

    /// Of hashes that were made elsewhere: EMQX's default unless the configuration names the algorithm.
    var ofImports: PasswordHashSettings {
        var settings = self
        if !isNamed { settings.name = .sha256 }
        return settings
    }

    /// A hash and its salt as EMQX stores them.
    /// - Returns: nil if the hash is not of this algorithm.
    package func read(_ hash: String, salt: String) -> PasswordHash? {
        guard name == .plain else { return PasswordAlgorithm(self).imported(hash: hash, salt: salt) }
        let (text, salt) = (hash.bytes, salt.bytes)
        switch saltPosition {
        case .disable: return .plain(text)
        case .prefix: return text.starts(with: salt) ? .plain(Array(text.dropFirst(salt.count))) : nil
        case .suffix: return text.suffix(salt.count).elementsEqual(salt) ? .plain(text.dropLast(salt.count)) : nil
        }
    }
}

extension PasswordAlgorithm {
    package init(_ settings: PasswordHashSettings) {
        let position = settings.saltPosition
        let function = PasswordHash.Digest(rawValue: settings.function.rawValue) ?? .sha256
        switch settings.name {
        case .plain: self = .plain
        case .md5: self = .digest(.md5, position)
        case .sha: self = .digest(.sha, position)
        case .sha256: self = .digest(.sha256, position)
        case .sha512: self = .digest(.sha512, position)
        case .bcrypt: self = .bcrypt(cost: settings.bcryptCost)
        case .pbkdf2: self = .pbkdf2(function, rounds: settings.iterations, length: settings.length)
        case .scrypt:
            self = .scrypt(
                rounds: settings.scryptRounds, blockSize: settings.scryptBlockSize,
                parallelism: settings.scryptParallelism)
        }
    }
}
