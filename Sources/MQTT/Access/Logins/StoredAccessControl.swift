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
        self.readFile = readFile
        let path = dataDirectory + "/" + ChainTable.fileName
        if let bytes = readFile(path) {
            definitions = ChainDefinitions(JSONValue(bytes))
        } else if access(path, R_OK) != 0, errno == EACCES {
            definitions = nil
        } else if let seed = settings.seed.chains {
            definitions = ChainDefinitions(readFile(seed).flatMap { JSONValue($0) })
        } else {
            definitions = ChainDefinitions()
        }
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
        let sources = (definitions ?? ChainDefinitions()).merged(.authorization, with: settings.authorization.sources) {
            try? settings.catalogue.sources.read($0.definition).settings
        }
        let check = IdentityCheck(settings.names, logins: logins)
        return check.mountpointWarnings
            + sources.flatMap { source -> [IdentityWarning] in
                guard source.options is BuiltInSourceOptions else {
                    return check.warnings(
                        source, rules: try? (source.options as? FileSourceOptions)?.read { readFile($0) })
                }
                return builtInRules.map(check.warnings) ?? []
            }
    }

    private var builtInRules: BuiltInRules? {
        let paths = [dataDirectory + "/" + BuiltInRules.fileName, settings.seed.accessRules].compactMap { $0 }
        return paths.lazy.compactMap { path in readFile(path).map { (path, $0) } }.first.flatMap { path, bytes in
            try? BuiltInRules(path: nil, content: (path, bytes))
        }
    }
}
