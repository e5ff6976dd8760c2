import Buffers
import ConfigSchema
package import RuleEngine
import Synchronization

package struct TableDefinition: Sendable {
    package let table: LookupTable
    /// With its file's.
    package let content: DefinitionContent
}

/// The tables that the rules of a set of files can use.
struct RuleTables {
    private struct Cached {
        weak var table: LookupTable?
    }

    /// By content, the tables that are in use. Every change of any rule loads all files, and a large table takes a while.
    private static let cache = Mutex<[DefinitionContent: Cached]>([:])

    private(set) var definitions: [String: TableDefinition]
    /// By name, the errors of the tables that cannot be read.
    private(set) var broken: [String: [ConfigProblem]] = [:]
    private(set) var problems: [ConfigProblem] = []

    /// - Parameter given: they take the place of the documents' tables of the same name.
    init(_ documents: RuleDocuments, given: [String: TableDefinition]) {
        definitions = given
        for entry in documents.tables where given[entry.name] == nil {
            var context = ReadContext(path: ["tables", entry.name])
            definitions[entry.name] = Self.read(entry, documents.tableData[entry.name] ?? [], &context)
            problems += context.problems
            if definitions[entry.name] == nil { broken[entry.name] = context.problems.filter { $0.severity == .error } }
        }
    }

    var resources: RuleResources {
        var tables = RuleResources(tables: definitions.mapValues(\.table))
        tables.isTolerated = { [names = Set(broken.keys)] in names.contains($0) }
        return tables
    }

    /// What a table says, with its file.
    static func content(of entry: YAMLEntry, _ parts: [YAMLNode]) -> DefinitionContent {
        DefinitionContent(entry.value.canonicalJSON, TableData.fingerprint(parts))
    }

    /// In the order of their names.
    func used(by rule: PreparedRule) -> [TableDefinition] {
        names(in: rule, among: definitions.keys).compactMap { definitions[$0] }
    }

    /// The errors of the tables that a rule needs.
    func errors(of rule: PreparedRule) -> [ConfigProblem] {
        names(in: rule, among: broken.keys).flatMap { broken[$0] ?? [] }
    }

    private func names(in rule: PreparedRule, among names: some Sequence<String>) -> [String] {
        let nodes = [rule.node["sql"]] + StateReader.expressions(of: rule.node) + rule.items.map(\.when)
        let texts = nodes.compactMap { $0?.text }
        let watched = rule.node["silent"]?["table"]?.text
        return names.filter { name in name == watched || texts.contains { $0.hasSubstring("'\(name)'") } }.sorted()
    }

    private static func read(_ entry: YAMLEntry, _ parts: [YAMLNode], _ context: inout ReadContext) -> TableDefinition?
    {
        guard let values = TableFields.all.read(entry.value, &context), context.errorCount == 0 else { return nil }
        let content = content(of: entry, parts)
        if let known = cache.withLock({ $0[content]?.table }) { return TableDefinition(table: known, content: content) }
        do throws(TableReader.Refusal) {
            let table = try TableReader(entry.name, values).read(parts: parts)
            cache.withLock { cache in
                cache = cache.filter { $0.value.table != nil }
                cache[content] = Cached(table: table)
            }
            return TableDefinition(table: table, content: content)
        } catch {
            context.report(error.problem)
            return nil
        }
    }
}
