package import ConfigSchema
package import JSONTree

/// A kind of authenticator. To add one, write its file and name it in the ``AccessCatalogue``.
package protocol AuthenticatorType: EntryType {
    static var mechanism: String { get }
    static var backend: String? { get }
    /// Whether its clients may bring access rules of their own.
    static var grantsRules: Bool { get }
    /// Set if it asks the built-in users.
    var builtInUsers: BuiltInUserOptions? { get }
    var verifiedNames: VerifiedNames { get }
    /// Whether a client's user name may be a secret.
    var takesTokenAsUsername: Bool { get }
    func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator
}

extension AuthenticatorType {
    package static var backend: String? { nil }
    package static var grantsRules: Bool { false }
    package var builtInUsers: BuiltInUserOptions? { nil }
    package var takesTokenAsUsername: Bool { false }

    /// As EMQX names it: `password_based:built_in_database`.
    static var id: String { mechanism + (backend.map { ":" + $0 } ?? "") }
}

/// An enabled entry of an `authentication` list.
package struct AuthenticatorSettings: EntrySettings {
    let options: any AuthenticatorType
    package let shown: JSONValue
    package let effective: JSONValue

    package init(_ options: any AuthenticatorType, shown: JSONValue, effective: JSONValue) {
        self.options = options
        self.shown = shown
        self.effective = effective
    }

    package var id: String { type(of: options).id }
    package var files: [String] { options.files }
    var grantsRules: Bool { type(of: options).grantsRules }
    package var builtInUsers: BuiltInUserOptions? { options.builtInUsers }

    /// Finds what would stop it at the start, without opening a connection.
    package func check(readFile: (String) -> [UInt8]?) throws { try options.check(readFile: readFile) }
}

extension EntryTypes<AuthenticatorSettings> {
    init(_ types: [any AuthenticatorType.Type]) {
        let mechanisms = types.reduce(into: [String]()) { if !$0.contains($1.mechanism) { $0.append($1.mechanism) } }
        let variants = types.map { type in
            let backends = types.filter { $0.mechanism == type.mechanism }.compactMap { $0.backend }
            let title = backends.count > 1 ? type.id.replacing(":", with: ", ") : type.mechanism
            return Variant<any AuthenticatorType>(title) { keys in
                keys.accept(Field("mechanism", .choice(mechanisms), .required, doc: "The authentication mechanism."))
                if let first = backends.first {
                    keys.accept(
                        Field("backend", .choice(backends), default: first, doc: "Where credentials are checked."))
                }
                guard keys.declare("enable", .bool, default: true, doc: "Enables this authenticator.") else {
                    return nil
                }
                keys.accept(UnsupportedField("precondition", accepts: ""))
                return type.init(keys)
            }
        }
        // An entry with an unknown mechanism or backend is checked as the nearest type, which reports that key.
        self.init("an authenticator", ids: types.map { $0.id }, variants: variants) { node in
            let mechanism = node["mechanism"]?.text?.lowercased()
            let backend = node["backend"]?.text?.lowercased()
            let exact = types.firstIndex { $0.mechanism == mechanism && $0.backend == backend }
            let byMechanism = types.firstIndex { $0.mechanism == mechanism }
            return exact ?? byMechanism ?? types.firstIndex { backend != nil && $0.backend == backend } ?? 0
        }
    }

    /// Declares a list of authenticators.
    package func list(_ keys: KeySection, doc: String) -> [AuthenticatorSettings] {
        keys.declare("authentication", .list(fieldType), default: [], doc: doc).compactMap(settings)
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
