import ConfigSchema
package import RuleEngine

/// Reads a validation or a transformation, which act on a message before rules and subscribers get it.
protocol StageReader {
    /// - Parameter isRestricted: see `LoadOptions.isRestricted`.
    init(
        _ entry: YAMLEntry, _ version: RuleVersion, _ variables: SharedVariables, _ dependencies: RuleDependencies,
        isRestricted: Bool)

    var problems: [ConfigProblem] { get }
}

package struct TransformationDefinition: Sendable {
    package let transformation: MessageTransformation
    package let isEnabled: Bool
    /// Transformations run in the order of their places.
    let origin: DefinitionOrigin
    var isFromAPI = false

    /// Nodes that have the same files may each own some of their objects, so the owners do not decide the order.
    static func isOrdered(_ first: Self, before second: Self) -> Bool {
        (first.isFromAPI ? 1 : 0, first.origin.file, first.origin.line)
            < (second.isFromAPI ? 1 : 0, second.origin.file, second.origin.line)
    }
}
