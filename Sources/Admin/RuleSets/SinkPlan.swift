import Broker
import Dispatcher
import RowQueue
import RuleEngine
import RuleFiles
import Sinks

/// The actions of a rule set, as the row queues and the sinks' runtime take them. [ADR-0037]
struct SinkPlan {
    struct Entry {
        var identity: ActionIdentity
        /// What rules call it.
        let key: String
        /// Nil for the console.
        let action: ActionDefinition?
        let definition: Result<SinkDefinition, SinkFailure>

        /// Its renderer then depends on the topics' formats too.
        var redacts: Bool { (try? definition.get())?.renderer.redacts == true }
    }

    private(set) var entries: [Entry] = []
    private(set) var manifest = RuleManifest()

    /// - Parameter earlier: spares compiling the unchanged actions again.
    init(
        _ loaded: LoadedRules, generation: ActiveRules.Generation, environment: SinkEnvironment,
        reusing earlier: SinkPlan?
    ) {
        var environment = environment
        environment.payloads = loaded.definition.payloads
        let known = Dictionary((earlier?.entries ?? []).map { ($0.identity.id, $0) }) { first, _ in first }
        var users: [String: [RuleDefinition]] = [:]
        var conditions: [String: String] = [:]
        for rule in loaded.definition.rules {
            for use in rule.actions {
                if case .action(let id) = use.kind {
                    users[id, default: []].append(rule)
                    conditions[id] = use.writtenCondition
                } else if case .console = use.kind {
                    entries.append(Self.entry(console: use.name, in: rule.id))
                }
            }
        }
        for action in loaded.definition.actions {
            var entry =
                known[action.id].flatMap { $0.action?.content == action.content && !$0.redacts ? $0 : nil }
                ?? Self.entry(action, environment)
            let rules = users[action.id] ?? []
            entry.identity.name = action.owner == nil ? action.name : action.inlineName
            entry.identity.rules = action.owner.map { [$0] } ?? rules.map(\.id)
            entry.identity.statements = rules.map { stableHash(text: $0.writtenSQL ?? $0.sql) }
            let condition = action.owner == nil ? nil : conditions[action.id]
            entry.identity.definition = max(2, stableHash(text: condition ?? "", seed: action.written.number))
            entry.identity.destination = action.writtenDestination.number
            entry.identity.credentials = action.writtenCredentials.number
            entry.identity.rank =
                generation.objects[action.owner.map { "rule:\($0)" } ?? "action:\(action.id)"] ?? generation.number
            entries.append(entry)
        }
        manifest.clusterID = generation.clusterID
        manifest.generation = generation.number
        manifest.actions = entries.map(\.identity)
        manifest.incomplete = Set(
            loaded.broken.keys.map { id in
                id.lastIndex(of: "~").map { "rule:" + id[..<$0].split(separator: ":").suffix(1).joined() } ?? id
            })
    }

    /// By key, those of the enabled actions. An action without a definition does not start, which its installation reports.
    var definitions: [String: SinkDefinition] {
        var definitions: [String: SinkDefinition] = [:]
        for entry in entries where entry.identity.isEnabled {
            if case .success(let definition) = entry.definition { definitions[entry.key] = definition }
        }
        return definitions
    }

    var certificateUsers: [CertificateUser] {
        definitions.compactMap { id, definition in
            definition.clientCertificateFile.map { CertificateUser("sink:\(id)", .file($0)) }
        }
    }

    private static func entry(_ action: ActionDefinition, _ environment: SinkEnvironment) -> Entry {
        let definition = Result { () throws(SinkFailure) in try action.sinkDefinition(in: environment) }
        var identity = ActionIdentity(id: action.id)
        identity.content = action.content.number
        identity.isEnabled = action.isEnabled
        identity.shownURL = action.sinkType.maskedURL(action.configuration) ?? ""
        if case .success(let definition) = definition { definition.describe(in: &identity) }
        var entry = Entry(identity: identity, key: action.id, action: action, definition: definition)
        for declaration in environment.payloads.declarations where entry.redacts && declaration.codec != nil {
            entry.identity.content = stableHash(text: declaration.contentHash, seed: entry.identity.content)
        }
        return entry
    }

    private static func entry(console name: String, in rule: String) -> Entry {
        let definition = SinkDefinition.console(name)
        var identity = ActionIdentity(id: definition.id)
        identity.rules = [rule]
        identity.definition = 2
        return Entry(identity: identity, key: name, action: nil, definition: .success(definition))
    }
}
