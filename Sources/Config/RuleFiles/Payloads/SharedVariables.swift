import Buffers
import ConfigSchema

/// Replaces the references in declarations, validations and transformations. It takes only variables that are the same on
/// every node: a node that lacked a value would accept the messages that the others reject.
struct SharedVariables {
    private var interpolator = Interpolator(environment: Environment(variables: [:]) { _ in nil })
    /// The beginnings of the references whose values may differ between nodes.
    private var localReferences = ["${env:", "${file:", "${secret:", "${node:"]

    init(_ documents: RuleDocuments) {
        guard ResourceKind.allCases.contains(where: { $0.actsOnMessages && !documents[$0].isEmpty }) else { return }
        for entry in documents.variables {
            // The loader reports the problems of variables.
            var problems: [ConfigProblem] = []
            if isLocal(entry.value) {
                localReferences += ["${var:\(entry.name)}", "${var:\(entry.name):"]
            } else {
                interpolator.variables[entry.name] = interpolator.resolve(entry.value, &problems).text
            }
        }
    }

    /// Nil after a report.
    func resolve(_ node: YAMLNode, _ context: inout ReadContext) -> YAMLNode? {
        var problems = localScalars(in: node).map {
            $0.problem(
                .badValue, "\(context.pathText) must be the same on every node",
                hint: "it cannot use ${env:…}, ${file:…}, ${secret:…} or ${node:…}, also not through a variable")
        }
        let resolved = problems.isEmpty ? interpolator.resolve(node, &problems) : node
        problems.forEach { context.report($0) }
        return problems.hasErrors ? nil : resolved
    }

    private func isLocal(_ node: YAMLNode) -> Bool {
        guard let text = node.text, text.hasSubstring("${") else { return false }
        return localReferences.contains { text.hasSubstring($0) }
    }

    private func localScalars(in node: YAMLNode) -> [YAMLNode] {
        isLocal(node) ? [node] : (node.items ?? node.entries?.map(\.value) ?? []).flatMap(localScalars)
    }
}
