import ConfigSchema
package import RuleEngine
import TableFiles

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

    /// - Parameters:
    ///   - given: they take the place of the documents' tables of the same name.
    ///   - storedFiles: see ``RuleFileLoader/LoadOptions/storedFiles``.
    init(_ documents: RuleDocuments, given: [String: TableDefinition], storedFiles: Set<String>) {
        definitions = given
        for entry in documents[.table] where given[entry.name] == nil {
            var context = ReadContext(path: ResourceKind.table.path + [entry.name])
            let (parts, isStored) = (
                documents.parts(of: .table, entry.name), storedFiles.contains(entry.key.source.name)
            )
            definitions[entry.name] = Self.read(entry, parts, isStored: isStored, &context)
            problems += context.problems
            if definitions[entry.name] == nil { broken[entry.name] = context.problems.filter { $0.severity == .error } }
        }
    }

    private static func read(_ entry: YAMLEntry, _ parts: [YAMLNode], isStored: Bool, _ context: inout ReadContext)
        -> TableDefinition?
    {
        guard let values = TableFields.all.read(entry.value, &context), context.errorCount == 0 else { return nil }
        let content = DefinitionContent(entry.value.canonicalJSON, AttachedData.fingerprint(parts))
        func definition(asStored: Bool) throws(TableReader.Refusal) -> TableDefinition {
            let key = asStored ? DefinitionContent(content.hash, "stored") : content
            let table = try cache.object(for: key) { () throws(TableReader.Refusal) in
                try Self.table(entry.name, values, parts: parts, asStored: asStored)
            }
            return TableDefinition(table: table, content: content)
        }
        // A table that is valid as a user's file means the same when it is stored, so both share one copy. Any other has
        // a key of its own in the cache, where a user's file cannot find it.
        do throws(TableReader.Refusal) {
            if isStored, let shared = try? definition(asStored: false) { return shared }
            return try definition(asStored: isStored)
        } catch {
            context.report(error.problem)
            return nil
        }
    }

    /// - Parameter parts: see ``AttachedData``.
    private static func table(_ name: String, _ values: ConfigValues, parts: [YAMLNode], asStored: Bool)
        throws(TableReader.Refusal)
        -> LookupTable
    {
        let reader = TableReader(name, values)
        guard let file = values.node(TableFields.file), let path = AttachedPath.path(file) else {
            return try reader.read(list: values.node(TableFields.rows) ?? values.node)
        }
        guard !parts.isEmpty else {
            let reason = "it was not sent with the rule file; use sluice rules apply, or write the rows inline"
            throw reader.refusal(file, "its file \(path) cannot be read: \(reason)")
        }
        let bytes: [UInt8]
        do { bytes = try AttachedData.contents(parts, of: .table) } catch {
            throw reader.refusal(file, "its file \(path) cannot be read: \(error.reason)")
        }
        let isYAML = RuleFileFinder.extensions.contains { path.lowercased().hasSuffix(".\($0)") }
        return try isYAML
            ? reader.read(yaml: bytes, at: path, namedBy: file) : reader.read(csv: bytes, at: path, asStored: asStored)
    }
}
