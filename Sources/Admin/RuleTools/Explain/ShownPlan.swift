package import RuleEngine

/// A rule's plan without the names that a secret has filled in. Outside of single quotes, a secret is read as a column or a path.
package struct ShownPlan: Sendable, Encodable {
    private enum CodingKeys: CodingKey { case filters, events, columns, paths, formats, folded, steps, impureFunctions }

    package let filters: [String]
    package let events: [String]
    package let columns: [String]
    package let paths: [String]
    package let formats: [String]?
    package let folded: [RulePlan.Folded]
    package let steps: [RulePlan.Step]
    package let impureFunctions: [String]
    /// See ``RulePlan/text``.
    let text: String

    init(_ rule: CompiledRule) {
        let plan = rule.plan
        let written = rule.text(0..<rule.options.text(with: rule.sql).utf8.count)
        func shown(_ name: String) -> String {
            let parts = name.split { ".[]'\"".contains($0) }
            return rule.options.secrets.isEmpty || parts.allSatisfy { written.contains($0) } ? name : "******"
        }
        filters = plan.filters
        events = plan.events
        columns = plan.columns.map(shown).sorted()
        paths = plan.paths.map(shown)
        formats = plan.formats
        folded = plan.folded
        steps = plan.steps
        impureFunctions = plan.impureFunctions
        func list(_ names: [String]) -> String { ": \(names.joined(separator: ", "))\n" }
        text = plan.text.replacing(list(plan.columns), with: list(columns))
            .replacing(list(plan.paths), with: list(paths))
    }
}
