package import RuleEngine

/// A declaration, a validation or a transformation as administration shows it.
package struct CheckStatus: Sendable {
    /// `payload:orders`, `validation:orders` or `transformation:orders`.
    package let id: String
    package let name: String
    /// `declaration`, `validation` or `transformation`.
    package let kind: String
    package let topics: [String]
    package let onInvalid: PayloadDeclaration.InvalidAction
    package let declaration: PayloadDeclaration?
    package let totals: CheckTotals
    /// Changes when the totals start again at zero.
    package let instance: Int

    init(_ check: InstalledCheck) {
        id = check.id
        name = check.name
        kind = check.kind.description
        topics = check.filters
        onInvalid = check.onInvalid
        declaration = check.declaration
        totals = check.statistics.totals
        instance = check.statistics.instance
    }
}
