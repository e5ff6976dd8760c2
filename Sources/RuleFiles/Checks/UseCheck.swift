import ConfigSchema
import Sinks

/// Finds objects that nothing uses, and files and client ids that two objects use.
enum UseCheck {
    /// Each file has one writer: of two actions with the same path one would wait for ever.
    static func sharedFiles(_ actions: [ActionDefinition]) -> [ConfigProblem] {
        var problems: [ConfigProblem] = []
        var writers: [String: String] = [:]
        for action in actions where action.isEnabled {
            guard let node = action.sinkType.exclusivePath(action.configuration), let path = node.text else { continue }
            guard let first = writers[path] else {
                writers[path] = action.id
                continue
            }
            problems.append(
                node.problem(
                    .conflict,
                    "\(first) already writes \"\(path)\", and a file has one writer: this action's rows stay queued",
                    severity: .warning,
                    hint:
                        "define the action once, under actions.file, and use it in both rules; or give it another path"
                ))
        }
        return problems
    }

    /// Two clients with one id take over each other's connection, and an action's clean start erases a source's session.
    static func sharedClientIDs(_ definition: RuleSetDefinition) -> [ConfigProblem] {
        let sources = definition.sources.map(\.source).filter(\.isEnabled).map {
            (broker: $0.connector.broker, id: $0.clientIDNode)
        }
        let actions = definition.actions.filter(\.isEnabled).compactMap { $0.sinkType.publication($0.configuration) }
        var used: Set<[String]> = []
        return (sources + actions.map { ($0.broker, $0.clientID) }).compactMap { broker, node in
            guard let node, !used.insert([broker, node.text ?? ""]).inserted else { return nil }
            return node.problem(
                .conflict, "another action or source has this client id on the same broker",
                hint: "give each its own client id")
        }
    }

    /// - Parameters:
    ///   - objects: the connectors, actions and sources.
    ///   - used: the ids of the actions and sources that are named, as ``RawObject/id`` has them.
    static func unused(_ objects: [RawObject], used: Set<String>) -> [ConfigProblem] {
        let connected = Set(
            objects.filter { $0.kind != .connector }.compactMap {
                SinkRegistry.type(named: $0.type)?.connectorReference(in: $0.node)
            }
            .map { "\($0.type):\($0.node.text ?? "")" })
        return objects.filter { $0.owner == nil && !($0.kind == .connector ? connected : used).contains($0.id) }.map {
            let user = $0.kind == .connector ? "action" : "rule"
            return $0.key.problem(
                .unusedDefinition, "no \(user) uses the \($0.kind.rawValue) \"\($0.type):\($0.name)\"",
                severity: .warning)
        }
    }
}
