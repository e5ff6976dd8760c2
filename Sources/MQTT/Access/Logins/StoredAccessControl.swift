import ConfigSchema
import Glibc
import JSONTree

/// The access control that a node would start with: its configuration, and what the API has stored in its data
/// directory. It starts nothing and writes nothing.
package struct StoredAccessControl {
    private let settings: AccessSettings
    private let dataDirectory: String
    private let readFile: (String) -> [UInt8]?
    /// Nil if they cannot be read.
    private let definitions: ChainDefinitions?

    /// - Parameter readFile: returns nil for a file that cannot be read.
    package init(_ settings: AccessSettings, dataDirectory: String, readFile: @escaping (String) -> [UInt8]?) {
        self.settings = settings
        self.dataDirectory = dataDirectory
        // The tables report a file that is not text when the node opens them.
        let readFile = { (path: String) in readFile(path).map { (try? TextDecoding.utf8($0)) ?? $0 } }
        self.readFile = readFile
        let path = dataDirectory + "/" + ChainTable.fileName
        if let bytes = readFile(path) {
            definitions = ChainDefinitions(JSONValue(bytes))
        } else if access(path, R_OK) != 0, errno == EACCES {
            definitions = nil
        } else {
            var seed: ChainDefinitions? = ChainDefinitions()
            if let file = settings.seed.chains {
                seed = ChainDefinitions(readFile(file).flatMap { JSONValue($0) }, isSeed: true)
            }
            let getsRules =
                settings.seed.accessRules != nil && readFile(dataDirectory + "/" + BuiltInRules.fileName) == nil
            definitions = seed?.planted(settings.authorization, withRules: getsRules)
        }
    }

    /// Reads the node's own files.
    init(_ settings: AccessSettings, definitions: ChainDefinitions) {
        self.settings = settings
        self.definitions = definitions
        dataDirectory = ""
        readFile = { try? SecretFile.read($0) }
    }

    /// Whether the API has created authenticators here, even if they were deleted since, or whether that is unknown.
    package var mayUseAPIAuthenticators: Bool { definitions.map { $0.entries[.authentication] != nil } ?? true }

    package var logins: [ListenerLogin] {
        let configured: [AuthenticatorSettings?] = settings.authenticators
        guard let definitions else { return settings.logins(chain: configured + [nil], stored: ChainDefinitions()) }
        let chain = definitions.merged(.authentication, with: configured) { entry -> AuthenticatorSettings?? in
            do throws(AccessFailure) {
                return try settings.catalogue.authenticators.read(entry.definition).settings.map { .some($0) }
            } catch { return .some(nil) }
        }
        return settings.logins(chain: chain, stored: definitions)
    }

    /// A source that cannot be read grants nothing, so it has no warning; starting the node reports it.
    package var identityWarnings: [IdentityWarning] {
        let check = IdentityCheck(settings.names, logins: logins)
        return check.mountpointWarnings
            + sources.flatMap { source -> [IdentityWarning] in
                guard source.options is BuiltInSourceOptions else { return warnings(of: source, check) }
                return builtInRules.map(check.warnings) ?? []
            }
    }

    package var gaps: [AccessGap] {
        guard let definitions else { return [] }
        return AccessGap.all(in: definitions, settings.authorization, hasRules: (builtInRules?.count ?? 0) > 0)
    }

    /// The warnings about the configuration's own sources that are errors.
    package var identityErrors: [IdentityWarning] { identityErrors(in: settings.authorization.sources) }

    /// Returns the identity errors of all sources and of the built-in rules.
    func identityErrors(with rules: BuiltInRules) -> [IdentityWarning] {
        guard !settings.allowsUnverifiedNames else { return [] }
        return identityErrors(in: sources) + IdentityCheck(settings.names, logins: logins).warnings(rules)
    }

    /// A remote source's rules are unknown, so it is assumed to grant access unless `no_match` is `allow`. Local-only
    /// listeners are ignored for it.
    private func identityErrors(in sources: [SourceSettings]) -> [IdentityWarning] {
        guard !settings.allowsUnverifiedNames else { return [] }
        let mayOnlyDeny = settings.authorization.noMatch == .allow || definitions?.settings?["no_match"] == "allow"
        let logins = self.logins
        return sources.flatMap { source -> [IdentityWarning] in
            let counted = source.options.lookup == nil ? logins : mayOnlyDeny ? [] : logins.filter { !$0.isLocalOnly }
            return warnings(of: source, IdentityCheck(settings.names, logins: counted))
        }
    }

    private var sources: [SourceSettings] {
        (definitions ?? ChainDefinitions()).merged(.authorization, with: settings.authorization.sources) {
            try? settings.catalogue.sources.read($0.definition).settings
        }
    }

    private func warnings(of source: SourceSettings, _ check: IdentityCheck) -> [IdentityWarning] {
        check.warnings(source, rules: try? (source.options as? FileSourceOptions)?.read { readFile($0) })
    }

    private var builtInRules: BuiltInRules? {
        let paths = [dataDirectory + "/" + BuiltInRules.fileName, settings.seed.accessRules].compactMap { $0 }
        return paths.lazy.compactMap { path in readFile(path).map { (path, $0) } }.first.flatMap { path, bytes in
            try? BuiltInRules(path: nil, content: (path, bytes))
        }
    }
}
