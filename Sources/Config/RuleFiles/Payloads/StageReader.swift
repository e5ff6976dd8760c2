import ConfigSchema
import RuleEngine

/// Reads a validation or a transformation, which act on a message before rules and subscribers get it.
protocol StageReader {
    /// - Parameter isRestricted: see `LoadOptions.isRestricted`.
    init(
        _ entry: YAMLEntry, _ version: RuleVersion, _ variables: SharedVariables, _ dependencies: RuleDependencies,
        isRestricted: Bool)

    var problems: [ConfigProblem] { get }
}
