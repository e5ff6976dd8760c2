import Buffers

/// Whether the rows of a disk buffer go to the shared log.
package enum ReplicationPolicy: String, Sendable, CaseIterable {
    /// Yes, and to the node's own WAL while the shared log refuses writes.
    case auto
    /// Yes, and a QoS 1 or 2 message is refused while the shared log refuses writes.
    case always
    case never
}

/// What is stored of an action, so that its queue finds it again after an edit. It holds no secret.
package struct ActionIdentity: Sendable, Equatable {
    /// `http:alerts`, or `http:rule~1` for an inline action.
    package var id: String
    /// Of a named action, or an inline action's `name`.
    package var name: String?
    /// The rule that it is written in, or those that use it.
    package var rules: [String] = []
    /// The hashes of those rules' SQL, by which a renamed rule is recognised.
    package var statements: [UInt64] = []
    /// The hash of all its keys. Like the next two, it covers references to variables and not their values, so all nodes agree.
    /// 0 if only the id is known.
    package var definition: UInt64 = 0
    /// The hash of its URL or path; 0 if the node cannot read it.
    package var destination: UInt64 = 0
    /// The hash of what may select an account there: its authentication and headers.
    package var credentials: UInt64 = 0
    /// The hash of its keys with this node's values.
    package var content: UInt64 = 0
    /// The hash of its URL's scheme, host and port.
    package var origin: UInt64 = 0
    /// Its URL, with secrets masked.
    package var shownURL = ""
    package var isEnabled = true
    /// Whether its type can have rows in the shared log, and whether its new rows go there.
    package var isShareable = false
    package var replicates = false
    /// The generation of the rules that last changed its rule or its own entry; equal on all nodes.
    package var rank: UInt64 = 1
    /// The node cannot run it, and only queues its rows. This is not stored. [ADR-0065]
    package var isUnavailable = false

    package init(id: String) { self.id = id }

    var type: Substring { id.prefix { $0 != ":" } }
    var isInline: Bool { id.contains("~") }
    /// Of an inline action, in its rule.
    var position: Substring { id.drop { $0 != "~" } }
    /// The rule of an inline action.
    var owner: Substring? { id.lastIndex(of: "~").map { id[..<$0].dropFirst(type.count + 1) } }

    func stream(in cluster: UInt64) -> StreamName { StreamName(scope: cluster, rank: max(1, rank), action: id) }
    /// Versions up to 0.2 named an action's stream in the shared log by the hash of its definition.
    var streamNamedByDefinition: StreamName { StreamName(scope: content, rank: 0, action: id) }

    func hasSameDefinition(as other: ActionIdentity) -> Bool { id == other.id && content == other.content }

    func append(to buffer: OutputBuffer) {
        for text in [id, name ?? "", shownURL] { buffer.append(counted: text) }
        buffer.append(list: rules) { buffer.append(counted: $0) }
        buffer.append(list: statements) { buffer.append(littleEndian: $0) }
        for number in [definition, destination, credentials, content, origin, rank] {
            buffer.append(littleEndian: number)
        }
        for flag in [isEnabled, isShareable, replicates] { buffer.append(flag: flag) }
    }

    init(_ input: inout StoredReader) {
        id = input.text()
        let written = input.text()
        name = written.isEmpty ? nil : written
        shownURL = input.text()
        rules = input.list { $0.text() }
        statements = input.list { $0.integer() }
        for number in [\Self.definition, \.destination, \.credentials, \.content, \.origin, \.rank] {
            self[keyPath: number] = input.integer()
        }
        for flag in [\Self.isEnabled, \.isShareable, \.replicates] { self[keyPath: flag] = input.flag() }
    }
}

/// The actions of one rule set, as one node has loaded them.
package struct RuleManifest: Sendable, Equatable {
    /// 0 outside a cluster.
    package var clusterID: UInt64 = 0
    package var generation: UInt64 = 0
    /// Milliseconds since 1970.
    package var time: Int64 = 0
    package var actions: [ActionIdentity] = []
    /// The ids of named actions that cannot be loaded on this node, and `rule:<id>` for rules that lack inline actions here.
    package var incomplete: Set<String> = []

    package init() {}

    /// Whether the action may exist although it is not listed.
    func mayLack(_ action: ActionIdentity) -> Bool { incomplete.contains(Self.name(ofIncomplete: action)) }

    /// What the shared catalog follows. Only the nodes that can run an action describe it there.
    var shared: RuleManifest {
        var shared = self
        shared.incomplete.formUnion(actions.filter(\.isUnavailable).map(Self.name(ofIncomplete:)))
        shared.actions.removeAll { !$0.isShareable || $0.isUnavailable }
        return shared
    }

    private static func name(ofIncomplete action: ActionIdentity) -> String {
        action.owner.map { "rule:\($0)" } ?? action.id
    }

    func append(to buffer: OutputBuffer) {
        for number in [clusterID, generation, UInt64(bitPattern: time)] { buffer.append(littleEndian: number) }
        buffer.append(list: actions) { $0.append(to: buffer) }
        buffer.append(list: incomplete.sorted()) { buffer.append(counted: $0) }
    }

    init(_ input: inout StoredReader) {
        clusterID = input.integer()
        generation = input.integer()
        time = input.integer()
        actions = input.list { ActionIdentity(&$0) }
        incomplete = Set(input.list { $0.text() })
    }
}
