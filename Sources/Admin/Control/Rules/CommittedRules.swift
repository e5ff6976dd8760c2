import Broker
import RuleFiles

/// The committed objects that do not run on a node as they are written, with the reasons. Keys are `rule:<id>`,
/// `connector:<type>:<name>`, `source:<type>:<name>`, `payload:<name>` and the like, or an action's `<type>:<name>`.
struct IncompleteRules: Equatable {
    /// These cannot run.
    var failures: [String: String] = [:]
    /// These run with the earlier content of their `${file:…}` references, because the current content is missing or invalid.
    var outdated: [String: String] = [:]
    /// These rules run, but use what the tables or schemas lack.
    var missingColumns: [String: String] = [:]

    /// The reasons that concern a rule and its actions.
    func reasons(for rule: RuleStatus) -> [String] {
        let names = Set(rule.actions.map(\.name) + ["rule:\(rule.id)"])
        let all = failures.merging(outdated) { first, _ in first }.merging(missingColumns) { first, _ in first }
        return all.sorted { $0.key < $1.key }.filter { names.contains(Self.name($0.key)) }.map(\.value)
    }

    /// A rule calls its inline actions `<rule>~<n>`, without their type.
    private static func name(_ id: String) -> String {
        guard id.contains("~"), !id.hasPrefix("connector:") else { return id }
        return id.split(separator: ":").last.map(String.init) ?? id
    }
}

/// The committed rules as one node compiles them.
struct CommittedRules {
    var loaded: LoadedRules
    /// The content of the files that they refer to.
    var files: [String: [UInt8]]
    var incomplete: IncompleteRules
}
