import Buffers

/// Changes to the messages of some topics, before anybody gets them: an entry of EMQX's
/// `message_transformation.transformations`. Immutable, and shared by all shards. [ADR-0072]
package final class MessageTransformation: Sendable {
    /// How a payload is decoded or encoded.
    package enum Format: Sendable {
        /// The payload stays as it is: bytes, or the value that an earlier transformation has left.
        case none
        /// That of the topic's declaration, or else JSON.
        case auto
        case json
        case binary(any PayloadCodec)
        /// Its schema has left another owner's files. Messages fail, since they must not pass unchanged.
        case unavailable

        func isSame(as other: Format) -> Bool {
            switch (self, other) {
            case (.none, .none), (.auto, .auto), (.json, .json): true
            case (.binary(let a), .binary(let b)): a === b
            default: false
            }
        }
    }

    /// What an operation sets.
    package enum Target: Sendable, Equatable {
        case topic, qos, retain
        case userProperty(String)
        /// The whole payload if there are no keys.
        case payload(keys: [String])

        /// Nil unless the text is an operation's `key`.
        package init?(key: String) {
            let path = VariformExpression.path(of: key)
            guard !path.contains(""), key.utf8.count <= 1024, !key.utf8.contains(0) else { return nil }
            switch (path[0], path.count) {
            case ("topic", 1): self = .topic
            case ("qos", 1): self = .qos
            case ("retain", 1): self = .retain
            case ("user_property", 2): self = .userProperty(path[1])
            case ("payload", ...32): self = .payload(keys: Array(path.dropFirst()))
            default: return nil
            }
        }
    }

    package struct Operation: Sendable {
        package let key: String
        package let target: Target
        package let value: VariformExpression

        package init(key: String, target: Target, value: VariformExpression) {
            self.key = key
            self.target = target
            self.value = value
        }
    }

    /// An operation in the form that the message path needs.
    struct Step: Sendable {
        enum Field { case topic, qos, retain, userProperty, payload }

        let field: Field
        /// The property's name, or the keys into the payload; an array of strings.
        let keys: Value
        let evaluate: Evaluator
        let readsPayload: Bool
        /// The columns with the client's names and attributes that it reads.
        let names: [Column]
    }

    package enum LogLevel: String, Sendable, CaseIterable { case error, warning, notice, info, debug, none }

    /// The names that an expression may read, besides their members.
    package static let variables = [
        "payload", "topic", "qos", "retain", "user_property", "clientid", "username", "client_attrs", "peername",
        "peerhost", "id", "node", "timestamp", "publish_received_at", "flags", "pub_props",
    ]

    package let name: String
    /// Valid topic filters.
    package let topics: [String]
    /// EMQX's `drop` is `reject`, and its `ignore` is `pass`.
    package let onFailure: PayloadDeclaration.InvalidAction
    package let logLevel: LogLevel
    package let decoder: Format
    package let encoder: Format
    package let operations: [Operation]
    /// Changes with the transformation and with its schemas.
    package let contentHash: String
    /// The payload's members and the user properties that it sets, and `payload` if it changes the format.
    package let contentKeys: String
    /// For ``Format/auto``.
    package let catalog: PayloadCatalog
    let steps: [Step]
    let setsPayload: Bool
    /// Owns the memory of the steps' keys.
    private let literals = LiteralPool()

    package init(
        name: String, topics: [String], onFailure: PayloadDeclaration.InvalidAction, logLevel: LogLevel = .info,
        decoder: Format, encoder: Format, operations: [Operation], catalog: PayloadCatalog, contentHash: String = ""
    ) throws(EvaluationError) {
        self.name = name
        self.topics = topics
        self.onFailure = onFailure
        self.logLevel = logLevel
        self.decoder = decoder
        self.encoder = encoder
        self.operations = operations
        self.catalog = catalog
        self.contentHash = contentHash
        let steps = try operations.map { [literals] operation throws(EvaluationError) in
            try Self.step(of: operation, literals)
        }
        self.steps = steps
        setsPayload = steps.contains { $0.field == .payload }
        let keys = zip(operations, steps).filter { $1.field == .payload || $1.field == .userProperty }.map(\.0.key)
        contentKeys = (keys + (decoder.isSame(as: encoder) ? [] : ["payload"])).uniqued()
            .joined(separator: ", ")
    }

    /// Whether its result may need other subscribers, rules or storage than the original.
    package var changesRouting: Bool { steps.contains { $0.field != .payload && $0.field != .userProperty } }

    private static func step(of operation: Operation, _ literals: LiteralPool) throws(EvaluationError) -> Step {
        let (field, keys): (Step.Field, [String]) =
            switch operation.target {
            case .topic: (.topic, [])
            case .qos: (.qos, [])
            case .retain: (.retain, [])
            case .userProperty(let name): (.userProperty, [name])
            case .payload(let keys): (.payload, keys)
            }
        let texts = try literals.value(.array(keys.map { .string(Array($0.utf8)) }))
        let columns = operation.value.variables.map { Column(VariformExpression.path(of: $0)[0]) }
        return Step(
            field: field, keys: texts, evaluate: operation.value.evaluate, readsPayload: columns.contains(.payload),
            names: [Column.clientid, .username, .clientAttrs].filter { columns.contains($0) })
    }
}
