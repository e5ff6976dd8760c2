import Access
import ConfigSchema
import Glibc
import JSONTree
import NodeConfig

/// The access control that a node has, or would start with.
struct AccessSurvey {
    let logins: [ListenerLogin]
    let identityWarnings: [IdentityWarning]
    let gaps: [AccessGap]
    /// See ``DoctorFacts/Installation/restrictsAccess``.
    let restrictsAccess: Bool?
    private let environment: Environment
    private let sources: [(id: String, definition: JSONValue)]

    private static let builtInSource = "built_in_database"

    init(_ control: AccessControl) {
        environment = .process()
        logins = control.logins
        identityWarnings = control.identityWarnings()
        gaps = control.gaps
        sources = control.editor(of: .authorization).entries.filter(\.isEnabled).map { ($0.id, $0.definition) }
        let hasRules = control.rules.count > 0
        restrictsAccess =
            control.authorizationChain.settings.deniesUnmatched || control.settings.grantsRules
            || sources.contains { $0.id != Self.builtInSource || hasRules }
    }

    /// Blocks on the files of the data directory.
    init(_ configuration: BrokerConfiguration, environment: Environment) {
        self.environment = environment
        let (settings, directory) = (configuration.access, configuration.node.dataDirectory)
        let stored = StoredAccessControl(settings, dataDirectory: directory) { FileReading.bytes(ofFile: $0) }
        logins = stored.logins
        identityWarnings = stored.identityWarnings
        gaps = stored.gaps
        sources = settings.authorization.sources.map { ($0.id, $0.shown) }
        let restricts =
            settings.authorization.deniesUnmatched || settings.grantsRules
            || sources.contains { $0.id != Self.builtInSource }
        // The API may have stored sources and rules.
        let mayHaveMore = !sources.isEmpty || access(directory + "/chains.json", F_OK) == 0 || errno != ENOENT
        restrictsAccess = restricts ? true : mayHaveMore ? nil : false
    }

    /// The authenticators that are asked and the enabled sources, with their references resolved and without their secrets.
    var entries: [(user: String, definition: YAMLNode)] {
        let authenticators = logins.flatMap(\.authenticators).map { ("authentication:\($0.id)", $0.shown) }
        var seen: Set<String> = []
        return (authenticators + sources.map { ("authorization:\($0.id)", $0.definition) }).compactMap { user, shown in
            guard seen.insert(shown.text).inserted,
                let node = YAMLParser.parse(SourceFile(name: user, text: shown.text)).documents.first
            else { return nil }
            // The configuration's diagnostics have these.
            var problems: [ConfigProblem] = []
            return (user, Interpolator(environment: environment).resolve(node, &problems))
        }
    }
}
