package import ConfigSchema
package import JSONTree
import MySQL
import PostgreSQL
import Redis

/// A kind of authenticator. To add one, write its file and name it in ``AuthenticatorSettings/types``.
protocol AuthenticatorType: EntryType {
    static var mechanism: String { get }
    static var backend: String? { get }
    /// Whether its clients may bring access rules of their own.
    static var grantsRules: Bool { get }
    /// Set if it asks the built-in users.
    var builtInUsers: BuiltInUserOptions? { get }
    var verifiedNames: VerifiedNames { get }
    func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator
}

extension AuthenticatorType {
    static var backend: String? { nil }
    static var grantsRules: Bool { false }
    var builtInUsers: BuiltInUserOptions? { nil }

    /// As EMQX names it: `password_based:built_in_database`.
    static var id: String { mechanism + (backend.map { ":" + $0 } ?? "") }
}

/// An enabled entry of an `authentication` list.
package struct AuthenticatorSettings: EntrySettings {
    private static let types: [any AuthenticatorType.Type] = [
        PasswordAuthenticator.BuiltInOptions.self,
        PasswordAuthenticator.FileOptions.self,
        HTTPAuthenticator.Options.self,
        DatabaseAuthenticator<PostgreSQLServer>.Options.self,
        DatabaseAuthenticator<MySQLServer>.Options.self,
        DatabaseAuthenticator<RedisServer>.Options.self,
        ScramAuthenticator.Options.self,
        TokenAuthenticator.Options.self,
        CertificateAuthenticator.Options.self,
    ]

    let options: any AuthenticatorType
    package let shown: JSONValue

    package var id: String { type(of: options).id }
    var files: [String] { options.files }
    var grantsRules: Bool { type(of: options).grantsRules }
    package var builtInUsers: BuiltInUserOptions? { options.builtInUsers }

    init?(_ entry: VariantValues) {
        guard let settings = Self.variants[Self.index(of: entry.values.node)].read(entry) else { return nil }
        self = settings
    }

    private init(_ options: any AuthenticatorType, _ keys: KeySection) {
        self.options = options
        shown = keys.values.map { JSONValue(showing: $0.node) } ?? [:]
    }

    /// Declares a list of authenticators.
    package static func list(_ keys: KeySection, doc: String) -> [AuthenticatorSettings] {
        keys.declare("authentication", .list(fieldType), default: [], doc: doc).compactMap(Self.init)
    }

    /// Finds what would stop it at the start, without opening a connection.
    package func check(readFile: (String) -> [UInt8]?) throws { try options.check(readFile: readFile) }

    /// Of the ``variants``, in their order.
    package static var ids: [String] { types.map { $0.id } }

    static func id(of node: YAMLNode) -> String { types[index(of: node)].id }

    static let fieldType = Variant.type("an authenticator", among: variants) { variants[index(of: $0)] }

    package static let variants: [Variant<AuthenticatorSettings>] = types.map { type in
        let backends = types.filter { $0.mechanism == type.mechanism }.compactMap { $0.backend }
        return Variant(backends.count > 1 ? type.id.replacing(":", with: ", ") : type.mechanism) { keys in
            keys.accept(Field("mechanism", .choice(mechanisms), .required, doc: "The authentication mechanism."))
            if let first = backends.first {
                keys.accept(Field("backend", .choice(backends), default: first, doc: "Where credentials are checked."))
            }
            guard keys.declare("enable", .bool, default: true, doc: "Enables this authenticator.") else { return nil }
            keys.accept(UnsupportedField("precondition", accepts: ""))
            return AuthenticatorSettings(type.init(keys), keys)
        }
    }

    private static let mechanisms = types.reduce(into: [String]()) {
        if !$0.contains($1.mechanism) { $0.append($1.mechanism) }
    }

    /// An entry with an unknown mechanism or backend is checked as the nearest type, which reports that key.
    private static func index(of node: YAMLNode) -> Int {
        let mechanism = node["mechanism"]?.text?.lowercased()
        let backend = node["backend"]?.text?.lowercased()
        return types.firstIndex { $0.mechanism == mechanism && $0.backend == backend }
            ?? types.firstIndex { $0.mechanism == mechanism } ?? types.firstIndex {
                backend != nil && $0.backend == backend
            } ?? 0
    }
}

/// How an authenticator treats the built-in users.
package struct BuiltInUserOptions: Sendable {
    /// Of new passwords.
    let algorithm: PasswordAlgorithm
    /// Of imported hashes that do not name their algorithm; nil for SCRAM.
    package var importedHashes: PasswordHashSettings?
    /// A file with users that are added at the start, and what it holds.
    var bootstrap: (path: String, content: UserFile.Content)?
    var identifiesByClientID = false
}
