import ConfigSchema
import Sinks

/// Finds objects that nothing uses, and files that two objects use.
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

    /// - Parameters:
    ///   - objects: the connectors, actions and sources.
    ///   - used: the ids of the actions and sources that are named, as ``RawObject/id`` has them.
    static func unused(_ objects: [RawObject], used: Set<String>) -> [ConfigProblem] {
        let connected = Set(objects.compactMap(connectorReference).map { "\($0.type):\($0.node.text ?? "")" })
        return objects.filter { $0.owner == nil && !($0.kind == .connector ? connected : used).contains($0.id) }.map {
            let user = $0.kind == .connector ? "action" : "rule"
            return $0.key.problem(
                .unusedDefinition, "no \(user) uses the \($0.kind.rawValue) \"\($0.type):\($0.name)\"",
                severity: .warning)
        }
    }

    private static func connectorReference(of object: RawObject) -> ConnectorReference? {
        switch object.kind {
        case .action: SinkRegistry.type(named: object.type)?.connectorReference(in: object.node)
        case .source: SourceRegistry.type(named: object.type)?.connectorReference(in: object.node)
        default: nil
        }
    }
}
