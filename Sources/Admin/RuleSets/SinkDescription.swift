import Broker
import RuleFiles
import Sinks

/// What the active rules say about a sink. It holds no secret.
package struct SinkDescription: Sendable {
    package let type: String
    package let name: String
    /// `file:line`.
    package let origin: String
    package var isEnabled = true
    /// The rule that it is written in.
    package var owner: String?
    /// The `name` of an inline action.
    package var alias: String?
    package var url: String?
    package var retention: String?
    /// The rules that use it, and the topics of their FROM.
    package var rules: [String] = []
    package var topics: [String] = []
    /// Such an action gets no new rows, and still sends those that are queued.
    package var isInDisabledRule = false

    package var id: String { "\(type):\(name)" }

    /// Includes the actions that are disabled or cannot run. Sorted by id.
    static func all(in loaded: LoadedRules) -> [SinkDescription] {
        let actions =
            loaded.definition.actions.map(SinkDescription.init) + loaded.unavailable.actions.map(SinkDescription.init)
        var sinks = Dictionary(actions.map { ($0.id, $0) }) { first, _ in first }
        for rule in loaded.definition.rules {
            for use in rule.actions {
                switch use.kind {
                case .republish: break
                case .action(let id): sinks[id]?.add(rule)
                case .console:
                    var console = SinkDescription(
                        type: "console", name: use.name, origin: rule.origin.description, owner: rule.id)
                    console.add(rule)
                    sinks[console.id] = console
                }
            }
        }
        return sinks.sorted { $0.key < $1.key }.map { _, sink in
            var sink = sink
            sink.topics = Set(sink.topics).sorted()
            return sink
        }
    }

    private mutating func add(_ rule: RuleDefinition) {
        guard rules.last != rule.id else { return }
        rules.append(rule.id)
        if owner == rule.id { isInDisabledRule = !rule.isEnabled }
        // A statement that holds values of variables or files may have a secret in a topic.
        if rule.writtenSQL == nil { topics += rule.compiled.topicNames }
    }
}

extension SinkDescription {
    private init(_ action: UnavailableAction) {
        self.init(
            type: action.sinkType.name, name: action.name, origin: action.origin.description,
            isEnabled: action.isEnabled, owner: action.owner, alias: action.inlineName)
    }

    private init(_ action: ActionDefinition) {
        self.init(
            type: action.type, name: action.name, origin: action.origin.description, isEnabled: action.isEnabled,
            owner: action.owner, alias: action.inlineName, url: action.sinkType.maskedURL(action.configuration),
            retention: action.sinkType.retention(action.configuration))
    }
}
