import Broker
import ConfigSchema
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
        /// Nil for the console, and for an action that could not be loaded.
        let action: ActionDefinition?
        let definition: Result<SinkDefinition, SinkFailure>

        /// Its renderer then depends on the topics' formats too.
        var redacts: Bool { (try? definition.get())?.renderer.redacts == true }
    }

    private(set) var entries: [Entry] = []
    private(set) var manifest = RuleManifest()
    private let environment: SinkEnvironment

    /// - Parameter earlier: spares compiling the unchanged actions again.
    init(
        _ loaded: LoadedRules, generation: ActiveRules.Generation, environment: SinkEnvironment,
        reusing earlier: SinkPlan?
    ) {
        var environment = environment
        environment.payloads = loaded.definition.payloads
        self.environment = environment
        let reusable = (earlier?.entries ?? []).filter { !$0.identity.isUnavailable }
        let known = Dictionary(reusable.map { ($0.identity.id, $0) }) { first, _ in first }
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
        func describe(
            _ identity: inout ActionIdentity, name: String?, owner: String?, written: DefinitionContent
        ) {
            let rules = users[identity.id] ?? []
            identity.name = name
            identity.rules = owner.map { [$0] } ?? rules.map(\.id)
            identity.statements = rules.map { stableHash(text: $0.writtenSQL ?? $0.sql) }
            let condition = owner == nil ? nil : conditions[identity.id]
            identity.definition = max(2, stableHash(text: condition ?? "", seed: written.number))
            identity.rank =
                generation.objects[owner.map { "rule:\($0)" } ?? "action:\(identity.id)"] ?? generation.number
        }
        for action in loaded.definition.actions {
            var entry =
                known[action.id].flatMap { $0.action?.content == action.content && !$0.redacts ? $0 : nil }
                ?? Self.entry(action, environment)
            let name = action.owner == nil ? action.name : action.inlineName
            describe(&entry.identity, name: name, owner: action.owner, written: action.written)
            entry.identity.destination = action.writtenDestination.number
            entry.identity.credentials = action.writtenCredentials.number
            entries.append(entry)
        }
        for action in loaded.unavailable.actions {
            var identity = ActionIdentity(id: action.id)
            let name = action.owner == nil ? action.name : action.inlineName
            describe(&identity, name: name, owner: action.owner, written: action.written)
            identity.isEnabled = action.isEnabled
            if let target = action.writtenTarget {
                identity.destination = target.destination.number
                identity.credentials = target.credentials.number
            }
            let sink = SinkDefinition(
                unavailable: action.name, of: action.sinkType, action.node, because: loaded.cause(of: action.id),
                environment)
            entries.append(Self.entry(unavailable: sink, identity, nil))
        }
        manifest.clusterID = generation.clusterID
        manifest.generation = generation.number
        manifest.actions = entries.map(\.identity)
        manifest.incomplete = Set(loaded.broken.keys.filter { $0.hasPrefix("rule:") })
    }

    /// Has the node only queue the rows of an action whose sink cannot start.
    mutating func markUnavailable(_ action: ActionDefinition, at index: Int, because reason: String) {
        let sink = SinkDefinition(
            unavailable: action.name, of: action.sinkType, action.values.node, because: reason, environment)
        entries[index] = Self.entry(unavailable: sink, entries[index].identity, action)
        manifest.actions[index] = entries[index].identity
    }

    /// By key, those of the enabled actions.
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

    private static func entry(unavailable sink: SinkDefinition, _ identity: ActionIdentity, _ action: ActionDefinition?)
        -> Entry
    {
        var identity = identity
        sink.describe(in: &identity)
        // No runnable version has this hash, so the sender renders the rows.
        identity.content = stableHash(text: "unavailable \(sink.unavailability ?? "")", seed: identity.definition)
        return Entry(identity: identity, key: identity.id, action: action, definition: .success(sink))
    }

    private static func entry(console name: String, in rule: String) -> Entry {
        let definition = SinkDefinition.console(name)
        var identity = ActionIdentity(id: definition.id)
        identity.rules = [rule]
        identity.definition = 2
        return Entry(identity: identity, key: name, action: nil, definition: .success(definition))
    }
}
