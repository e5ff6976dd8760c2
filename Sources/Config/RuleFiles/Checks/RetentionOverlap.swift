import ConfigSchema

/// `${field}` in a path matches any text, so retention by age or size would also delete other actions' files in that folder.
enum RetentionOverlap {
    static func problems(in actions: [ActionDefinition]) -> [ConfigProblem] {
        let writers = actions.compactMap { action in
            action.sinkType.outputPath(action.configuration).map { (action: action, node: $0) }
        }
        return writers.compactMap { action, node in
            guard let path = node.text, let field = path.firstRange(of: "${"),
                let retention = action.configuration.values.node["retention"],
                retention["max_age"] != nil || retention["max_bytes"] != nil,
                let other = writers.first(where: {
                    $0.action.id != action.id && $0.node.text?.hasPrefix(path[..<field.lowerBound]) == true
                })
            else { return nil }
            return node.problem(
                .conflict, "this action's retention could delete the files of \(other.action.id)",
                hint: "give it a folder of its own")
        }
    }
}
