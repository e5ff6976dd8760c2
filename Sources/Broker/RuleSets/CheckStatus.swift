package import RuleEngine

/// A declaration or a validation as administration shows it.
package struct CheckStatus: Sendable {
    /// `payload:orders` or `validation:orders`.
    package let id: String
    package let name: String
    /// `declaration` or `validation`.
    package let kind: String
    package let topics: [String]
    package let onInvalid: PayloadDeclaration.InvalidAction
    /// Nil for a validation.
    package let declaration: PayloadDeclaration?
    package let totals: CheckTotals

    init(_ check: InstalledCheck) {
        id = check.id
        name = check.name
        kind = check.kind.description
        topics = check.filters
        onInvalid = check.onInvalid
        declaration = check.declaration
        totals = check.statistics.totals
    }
}
