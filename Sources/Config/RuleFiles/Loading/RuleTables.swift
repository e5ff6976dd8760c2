import ConfigSchema
package import RuleEngine

package struct TableDefinition: Sendable {
    package let table: LookupTable
    /// With its file's.
    package let content: DefinitionContent
}

/// The tables that the rules of a set of files can use.
struct RuleTables {
    private static let cache = ContentCache<LookupTable>()

    private(set) var definitions: [String: TableDefinition]
    /// By name, the errors of the tables that cannot be read.
    private(set) var broken: [String: [ConfigProblem]] = [:]
    private(set) var problems: [ConfigProblem] = []

    /// - Parameter given: they take the place of the documents' tables of the same name.
    init(_ documents: RuleDocuments, given: [String: TableDefinition]) {
        definitions = given
        for entry in documents[.table] where given[entry.name] == nil {
            var context = ReadContext(path: ResourceKind.table.path + [entry.name])
            definitions[entry.name] = Self.read(entry, documents.parts(of: .table, entry.name), &context)
            problems += context.problems
            if definitions[entry.name] == nil { broken[entry.name] = context.problems.filter { $0.severity == .error } }
        }
    }

    private static func read(_ entry: YAMLEntry, _ parts: [YAMLNode], _ context: inout ReadContext) -> TableDefinition?
    {
        guard let values = TableFields.all.read(entry.value, &context), context.errorCount == 0 else { return nil }
        let content = DefinitionContent(entry.value.canonicalJSON, AttachedData.fingerprint(parts))
        do throws(TableReader.Refusal) {
            let table = try cache.object(for: content) { () throws(TableReader.Refusal) in
                try TableReader(entry.name, values).read(parts: parts)
            }
            return TableDefinition(table: table, content: content)
        } catch {
            context.report(error.problem)
            return nil
        }
    }
}
