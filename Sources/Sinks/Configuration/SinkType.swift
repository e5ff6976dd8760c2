package import Archive
package import Buffers
package import ConfigSchema
package import Dispatcher
package import Problems
package import RowQueue
package import RuleEngine

/// An action of a rule file, read by its type's fields.
package struct SinkConfiguration: Sendable {
    package let name: String
    package let values: ConfigValues
    /// Present if and only if the action has a ``SinkType/connectorReference(in:)``.
    package let connector: ConfigValues?
    package let syntax: TemplateSyntax
    /// What variables and files brought into the rule files.
    package let secrets: SecretValues

    package init(
        name: String, values: ConfigValues, connector: ConfigValues?, syntax: TemplateSyntax, secrets: SecretValues
    ) {
        self.name = name
        self.values = values
        self.connector = connector
        self.syntax = syntax
        self.secrets = secrets
    }

    package var version: RuleVersion { syntax.version }

    /// For types that have a connector.
    var requiredConnector: ConfigValues {
        guard let connector else { preconditionFailure("The loader passes no action without its connector.") }
        return connector
    }
}

/// What the node offers its sinks.
package struct SinkEnvironment: Sendable {
    /// Activates an alarm, or with nil ends it.
    package typealias AlarmSetter = @Sendable (AlarmID, Problem?) -> Void

    /// Absolute. Relative paths are below it.
    package let dataDirectory: String
    /// Whether the node has a WAL for buffered rows and dead letters.
    package let hasStore: Bool
    package let archives: ArchiveStore
    package let coverage: CoverageBook
    package var nodeName = ""
    /// Has the clock of the rows' timestamps.
    package var runtime: any Runtime = SystemRuntime()
    /// Of a message that the node accepts. A buffer without `max_bytes` holds two such rows at least.
    package var largestRowBytes = 0
    package var setAlarm: AlarmSetter = { _, _ in }
    /// Of the rule set. A sink whose renderer redacts is made again when they change.
    package var payloads = PayloadCatalog.empty
    /// The node's ``MQTTSessions``; nil for a probe.
    package var mqttSessions: (any Sendable)?

    package init(dataDirectory: String, hasStore: Bool = true) {
        self.dataDirectory = dataDirectory
        self.hasStore = hasStore
        archives = ArchiveStore(dataDirectory: dataDirectory)
        coverage = CoverageBook(archives)
    }
}

/// A template that is expected to give JSON.
package struct ExpectedJSON {
    package let node: YAMLNode
    /// Completes "this is not JSON; …".
    package let reason: String
    /// Whether an unescaped value inside a string earns a warning.
    package let requiresEscaping: Bool

    package init(_ node: YAMLNode, because reason: String, requiresEscaping: Bool = false) {
        self.node = node
        self.reason = reason
        self.requiresEscaping = requiresEscaping
    }

    /// Nil unless the text starts like a JSON object.
    package init?(guessing node: YAMLNode?) {
        guard let node, let text = node.text, text.first == "{",
            text.dropFirst().drop(while: { " \n\t".contains($0) }).first == "\""
        else { return nil }
        self.init(node, because: "it begins like JSON")
    }
}

/// A kind of server that actions name: a key below `connectors`.
package struct ConnectorType: Sendable {
    package let name: String
    package let aliases: [String]
    /// Includes ``DeliveryFields/enable``.
    package let fields: FieldSet
}

/// Where an action names its connector.
package struct ConnectorReference {
    package let type: String
    package let node: YAMLNode
    /// False if the action works without it, and so stays enabled when the connector is disabled.
    package let isEssential: Bool
}

/// How the dashboard presents a type. Its forms follow from the fields and their `FieldTraits`.
package struct SinkLabel: Sendable {
    package let title: String
    /// One sentence.
    package let summary: String
    /// The alias that a new inline action is written with, if not the type's name.
    package let inlineName: String?
    /// Whether it is among the choices for a new action.
    package let isOffered: Bool

    package init(_ title: String, _ summary: String, inlineName: String? = nil, isOffered: Bool = true) {
        self.title = title
        self.summary = summary
        self.inlineName = inlineName
        self.isOffered = isOffered
    }
}

/// All that rule files need to know about a kind of sink. `rules test` renders rows with the definition's own renderer.
package protocol SinkType: Sendable {
    var name: String { get }
    var aliases: [String] { get }
    var label: SinkLabel { get }
    /// Whether a rule may define its action in place, under its name or an alias.
    var hasInlineForm: Bool { get }
    /// Nil if its actions need no connector. Includes ``DeliveryFields/enable``.
    var connectorFields: FieldSet? { get }
    /// Includes ``DeliveryFields/enable``, and ``DeliveryFields/connector`` if there are connector fields.
    var actionFields: FieldSet { get }
    /// The action's keys that hold a condition in rule SQL, each with the columns that it may use.
    var conditions: [(key: String, columns: Set<String>)] { get }
    /// The `parameters` of an action with which a connector alone is probed; nil if the type cannot be probed.
    var probeParameters: [String: String]? { get }
    /// The names that its placeholders may have.
    var placeholderNames: TemplateSyntax.Names { get }
    /// The `thread` of its definitions.
    var sharedThread: SinkDefinition.SharedThread? { get }
    /// The `responseClasses` of its definitions, unless they are those that all servers have.
    var responseClasses: [String]? { get }

    /// Nil if the action, as it is written, names none.
    func connectorReference(in action: YAMLNode) -> ConnectorReference?
    /// The values that hold templates, to be checked against what a rule selects.
    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?]
    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON?
    /// Errors, and what is legal but probably not meant, beyond what the fields check.
    func problems(_ action: SinkConfiguration) -> [ConfigProblem]
    /// Warnings about the files that it names on this machine, for `rules check`.
    func fileProblems(_ action: SinkConfiguration) -> [ConfigProblem]
    /// The path of a file that only one action may write.
    func exclusivePath(_ action: SinkConfiguration) -> YAMLNode?
    /// The path, or path template, of the files that the action writes.
    func outputPath(_ action: SinkConfiguration) -> YAMLNode?
    /// Where its rows go, as written. An edit that keeps it keeps the queue.
    func destination(_ action: SinkConfiguration) -> String
    /// What may select an account there, as written.
    func credentials(_ action: SinkConfiguration) -> String
    /// Where the action sends its requests, with placeholders as written and secrets masked.
    func maskedURL(_ action: SinkConfiguration) -> String?
    /// The limits on what the action keeps, as written.
    func retention(_ action: SinkConfiguration) -> String?
    /// For `rules explain`.
    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)])
    /// - Throws: what the fields alone cannot tell, such as a path that leaves its directory.
    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition
}

extension SinkType {
    package var aliases: [String] { [] }
    package var hasInlineForm: Bool { true }
    package var connectorFields: FieldSet? { nil }
    package var conditions: [(key: String, columns: Set<String>)] { [] }
    package var probeParameters: [String: String]? { nil }
    package var placeholderNames: TemplateSyntax.Names { .narrow }
    package var sharedThread: SinkDefinition.SharedThread? { nil }
    package var responseClasses: [String]? { nil }
    package func connectorReference(in action: YAMLNode) -> ConnectorReference? {
        guard connectorFields != nil, let node = action[DeliveryFields.connector.name] else { return nil }
        return ConnectorReference(type: name, node: node, isEssential: true)
    }
    package func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? { nil }
    package func problems(_ action: SinkConfiguration) -> [ConfigProblem] { [] }
    package func fileProblems(_ action: SinkConfiguration) -> [ConfigProblem] { [] }
    package func destination(_ action: SinkConfiguration) -> String { outputPath(action)?.writtenJSON ?? "" }
    package func credentials(_ action: SinkConfiguration) -> String { "" }
    package func maskedURL(_ action: SinkConfiguration) -> String? { nil }
    package func retention(_ action: SinkConfiguration) -> String? { nil }
    package func outputPath(_ action: SinkConfiguration) -> YAMLNode? { nil }
    package func exclusivePath(_ action: SinkConfiguration) -> YAMLNode? { nil }
}
