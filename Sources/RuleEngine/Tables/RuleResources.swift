/// What a statement uses besides its event: tables, schemas, and the formats of topics.
package struct RuleResources: Sendable {
    /// By name.
    package var tables: [String: LookupTable]
    package var payloads: PayloadCatalog
    /// Names that are no error although they have no table or schema, as that of one with errors of its own.
    package var isTolerated: @Sendable (String) -> Bool = { _ in false }

    package init(tables: [String: LookupTable] = [:], payloads: PayloadCatalog = .empty) {
        self.tables = tables
        self.payloads = payloads
    }

    func table(namedBy argument: Expression) -> LookupTable? { Self.text(argument).flatMap { tables[$0] } }

    /// What is wrong with the arguments of a call of `lookup`.
    func problem(calling arguments: [Expression]) -> Diagnostic? {
        guard let first = arguments.first else { return nil }
        guard let name = Self.text(first) else {
            let problem = "a table name must be a string in single quotes"
            return Diagnostic(.unknownTable, first.span, problem, hint: "write lookup('devices', clientid)")
        }
        guard let table = tables[name] else {
            let hint =
                Suggestion.hint(for: name, among: tables.keys.sorted()) ?? "define it under `tables` in a rule file"
            return isTolerated(name)
                ? nil : Diagnostic(.unknownTable, first.span, "there is no table '\(name)'", hint: hint)
        }
        guard arguments.count > 2, let column = Self.text(arguments[2]), table.count > 0,
            !table.columns.contains(column),
            !isTolerated(name)
        else { return nil }
        return Diagnostic(
            .unknownTable, arguments[2].span, "the table '\(name)' has no column '\(column)'",
            hint: Suggestion.hint(for: column, among: table.columns)
                ?? "it has \(table.columns.joined(separator: ", "))")
    }

    private static func text(_ argument: Expression) -> String? {
        if case .literal(.string(let bytes)) = argument.kind { String(decoding: bytes, as: UTF8.self) } else { nil }
    }
}
