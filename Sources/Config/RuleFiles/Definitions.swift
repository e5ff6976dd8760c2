import Archive
import Buffers
package import ConfigSchema
package import Dispatcher
package import RowQueue
package import RuleEngine
package import Sinks
package import Windows

/// Where an object is defined; what the API tells who may not change it there.
package struct DefinitionOrigin: Sendable, Hashable, CustomStringConvertible {
    package let file: String
    package let line: Int

    package init(_ node: YAMLNode) {
        file = node.source.name
        line = node.start.line
    }

    package var description: String { "\(file):\(line)" }
}

/// What an expanded object says, for telling whether a reload changed it. Holds secrets: compared, never printed.
package struct DefinitionContent: Sendable, Hashable {
    private let text: String

    init(_ parts: String...) { text = parts.joined(separator: "\u{0}") }

    /// Equal contents have equal ones. [FNV-1a]
    package var number: UInt64 { text.fnv1a }

    /// ``number`` as 16 hexadecimal digits.
    package var hash: String { number.zeroPadded(to: 16, radix: 16) }
}

package struct ConnectorDefinition: Sendable {
    package let type: String
    package let name: String
    /// Read by the type's fields, such as `HTTPConnectorFields`.
    package let values: ConfigValues
    package let origin: DefinitionOrigin
    package let content: DefinitionContent

    package var id: String { "\(type):\(name)" }
}

package struct ActionDefinition: Sendable {
    package let sinkType: any SinkType
    /// Its name is as defined, or `<rule>~<n>` for one that stands inside a rule.
    package var configuration: SinkConfiguration
    /// There for types that have connectors.
    package let connector: ConnectorDefinition?
    /// The rule it stands in.
    package let owner: String?
    package let deadLetterTargets: [DeadLetterTarget]
    package let isEnabled: Bool
    package let origin: DefinitionOrigin
    /// Its connector's included: whoever runs it starts anew when either changed.
    package let content: DefinitionContent
    /// The `name` of one that stands inside a rule.
    package let inlineName: String?

    /// The same with references to variables and files in place of their values, so that all nodes agree on it.
    package var written: DefinitionContent {
        DefinitionContent(
            type, values.node.removing("connector").0.writtenJSON, connector?.values.node.writtenJSON ?? "")
    }

    /// Where it sends its rows, as written.
    package var writtenDestination: DefinitionContent {
        DefinitionContent(sinkType.destination(configuration))
    }

    package var writtenCredentials: DefinitionContent { DefinitionContent(sinkType.credentials(configuration)) }

    package var type: String { sinkType.name }
    package var name: String { configuration.name }
    package var id: String { "\(type):\(name)" }
    /// Read by the type's fields, such as `HTTPActionFields`.
    package var values: ConfigValues { configuration.values }
    package var version: RuleVersion { configuration.version }
    package var syntax: TemplateSyntax { configuration.syntax }

    /// Read by `ReplyFields`; nil unless it publishes its receiver's responses.
    var reply: ConfigValues? { ReplyFields.values(of: configuration, type: sinkType) }

    /// With masks for the secrets in its templates; nil if it is invalid then.
    package var masked: ActionDefinition? {
        guard let hidden = TemplateMask.masked(configuration, of: sinkType) else { return nil }
        var action = self
        action.configuration = hidden
        return action
    }

    /// The action's sink, ready to be started.
    /// - Parameter stores: whether the node has a WAL for buffered rows.
    package func sinkDefinition(dataDirectory: String, stores: Bool = true) throws(SinkFailure) -> SinkDefinition {
        try sinkDefinition(in: SinkEnvironment(dataDirectory: dataDirectory, hasStore: stores))
    }

    package func sinkDefinition(in environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        var definition = try sinkType.definition(configuration, environment)
        definition.deadLetterTargets = deadLetterTargets
        if definition.archiveKey == 0 { definition.unpack = { PackedRow.appendUnpacked($0, to: $1) } }
        return definition
    }
}

package struct SourceDefinition: Sendable {
    package let source: any MessageSource
    package let connectorID: String
    /// Its connector's included.
    package let content: DefinitionContent

    package var id: String { source.id }
}

/// One entry of a rule's `actions`.
package struct RuleActionUse: Sendable {
    package enum Kind: Sendable {
        /// The id of an `ActionDefinition`.
        case action(String)
        case republish(RepublishArguments)
        /// Lines on standard output.
        case console
    }

    package let kind: Kind
    /// The rows that the action gets; nil for all.
    package let when: RowCondition?
    /// What becomes of a row that it makes nothing of: its condition or a template raises.
    package let onError: RuleErrorHandling
    /// What metrics call it: the action's id, or `<rule>~<n>`.
    package let name: String
    package let node: YAMLNode

    package var writtenCondition: String? { node["when"]?.writtenJSON }
}

package struct RuleDefinition: Sendable {
    package let id: String
    /// As it may be shown, like the next.
    package let name: String
    package let description: String
    package let tags: [String]
    package let isEnabled: Bool
    package let sql: String
    /// The statement with its references to variables and files, where it holds values of these: for people.
    package let writtenSQL: String?
    package let compiled: CompiledRule
    package let actions: [RuleActionUse]
    /// How missing values are written in JSON output.
    package let undefinedAs: JSON.UndefinedEncoding
    /// How the payload enters JSON.
    package let payloadEncoding: PayloadEncoding
    /// How often a message may be republished, over all rules.
    package let maximumHops: Int
    /// Whether messages that it listens to need no subscriber.
    package let consumes: Bool
    package let onError: RuleErrorHandling
    /// What holds rows back on each node; nil when all pass, and for a stateful rule.
    package let gate: RowGateSettings?
    /// Nil for a rule without state in the session log.
    package let state: StatefulRule?
    /// The members of its rows, where they are known.
    let outputs: Set<String>?
    package let version: RuleVersion
    /// Its own scalars that hold templates, and those that name members of its rows.
    let references: (templates: [YAMLNode], members: [YAMLNode])
    /// As written; `RuleTestRunner` reads them.
    package let tests: [YAMLNode]
    /// With its defaults and the values of its references; without its actions and tests.
    let node: YAMLNode
    package let origin: DefinitionOrigin
    /// Without its tests.
    package let content: DefinitionContent
    /// Whether it stands for a managed archive whose triggers are all topic filters. Its SQL selects each message of these
    /// topics, and their drops if it listens to any. It rejects every access check that allowed.
    package let isTopicArchive: Bool
}

/// All objects of a set of rule files, each checked and complete.
package struct RuleSetDefinition: Sendable {
    /// In the order of the files.
    package private(set) var rules: [RuleDefinition] = []
    package private(set) var connectors: [ConnectorDefinition] = []
    package private(set) var actions: [ActionDefinition] = []
    package internal(set) var sources: [SourceDefinition] = []
    /// By name.
    package internal(set) var tables: [String: TableDefinition] = [:]
    private(set) var schemas: [String: SchemaDefinition] = [:]
    package private(set) var payloads = PayloadCatalog.empty
    /// The enabled ones, in the order of the files.
    package internal(set) var validations: [PayloadValidation] = []
    /// In the order in which they run, with the disabled ones.
    package internal(set) var transformationDefinitions: [TransformationDefinition] = []
    /// By id, the index of the first object that has it.
    private var ruleIndex: [String: Int] = [:]
    private var connectorIndex: [String: Int] = [:]
    private var actionIndex: [String: Int] = [:]

    package init() {}

    package var resources: RuleResources { RuleResources(tables: tables.mapValues(\.table), payloads: payloads) }

    /// The enabled ones, in the order in which they run.
    package var transformations: [MessageTransformation] {
        transformationDefinitions.filter(\.isEnabled).map(\.transformation)
    }

    package func rule(_ id: String) -> RuleDefinition? { ruleIndex[id].map { rules[$0] } }
    package func action(_ id: String) -> ActionDefinition? { actionIndex[id].map { actions[$0] } }
    package func connector(_ id: String) -> ConnectorDefinition? { connectorIndex[id].map { connectors[$0] } }

    /// By id, the content hashes of the schemas, the payload declarations, and the enabled validations and transformations.
    package var payloadObjects: [String: String] {
        var hashes: [String: String] = [:]
        for (name, schema) in schemas { hashes[ResourceKind.schema.id(name)] = schema.content.hash }
        for entry in payloads.declarations { hashes[ResourceKind.payload.id(entry.name)] = entry.contentHash }
        for entry in validations { hashes[ResourceKind.validation.id(entry.name)] = entry.contentHash }
        var previous = ""
        for entry in transformations {
            hashes[ResourceKind.transformation.id(entry.name)] = entry.contentHash + previous
            previous = entry.name
        }
        return hashes
    }

    mutating func use(_ read: RulePayloads) {
        schemas = read.schemas.definitions
        payloads = read.catalog
    }

    mutating func add(_ rule: RuleDefinition) { Self.add(rule, rule.id, &rules, &ruleIndex) }
    package mutating func add(_ action: ActionDefinition) { Self.add(action, action.id, &actions, &actionIndex) }
    mutating func add(_ connector: ConnectorDefinition) {
        Self.add(connector, connector.id, &connectors, &connectorIndex)
    }

    private static func add<Object>(
        _ object: Object, _ id: String, _ list: inout [Object], _ index: inout [String: Int]
    ) {
        if index[id] == nil { index[id] = list.count }
        list.append(object)
    }

    /// The same for the same objects, wherever they stand.
    package var hash: String {
        let lines =
            connectors.map { "c \($0.id) \($0.content.hash)" } + actions.map { "a \($0.id) \($0.content.hash)" }
            + rules.map { "r \($0.id) \($0.content.hash)" } + tables.map { "t \($0) \($1.content.hash)" }
            + sources.map { "s \($0.id) \($0.content.hash)" }
        return DefinitionContent((lines + payloadObjects.map { "\($0) \($1)" }).sorted().joined(separator: "\n")).hash
    }
}

/// What loading comes to. Nothing of it may go live when a problem is an error.
package struct LoadedRules: Sendable {
    /// With the variables of the files, and the secrets that their references have brought in.
    package internal(set) var interpolator: Interpolator?
    /// The objects that are right.
    package var definition = RuleSetDefinition()
    /// By file and place.
    package internal(set) var problems: [ConfigProblem] = []
    /// The errors of objects that are not in the definition, by the action's id, or else as in ``RuleIndexEntry/id``.
    package internal(set) var broken: [String: [ConfigProblem]] = [:]
    /// The actions, rules and sources among them.
    package internal(set) var unavailable = UnavailableObjects()
    /// By `rule:<id>`, the findings of enabled rules that use what the tables or schemas lack.
    package internal(set) var missingColumns: [String: [ConfigProblem]] = [:]
    package internal(set) var warnings = RuleWarnings()
    /// Values under every test's input.
    package internal(set) var testDefaults: YAMLNode?
    package internal(set) var files: [String] = []

    package var isValid: Bool { !problems.hasErrors }

    /// Of the schemas, declarations, validations and transformations that are missing from the definition.
    package var payloadErrors: [ConfigProblem] {
        let ids = broken.keys.filter(RuleIndex.isAboutPayloads(id:))
        // A declaration inherits the errors of its schema.
        return ids.sorted().flatMap { broken[$0] ?? [] }.uniqued { $0.headline }
    }
}
