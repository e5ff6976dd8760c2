import Buffers
import ConfigSchema
import RuleEngine

/// The tables, schemas and payload declarations of a rule set, and which of them a statement depends on.
struct RuleDependencies {
    /// The SQL of a rule or a check.
    struct User {
        var texts: [String]
        /// `silent.table`.
        var watchedTable: String?
        /// Nil if the statement has errors.
        var compiled: CompiledRule?
    }

    let tables: RuleTables
    let payloads: RulePayloads
    let resources: RuleResources

    init(_ tables: RuleTables, _ payloads: RulePayloads, toleratesSchemaChanges: Bool = false) {
        self.tables = tables
        self.payloads = payloads
        var resources = RuleResources(tables: tables.definitions.mapValues(\.table), payloads: payloads.catalog)
        let broken = Set(tables.broken.keys).union(payloads.schemas.broken.keys)
        resources.isTolerated = { broken.contains($0) }
        resources.toleratesSchemaChanges = toleratesSchemaChanges
        self.resources = resources
    }

    var problems: [ConfigProblem] { tables.problems + payloads.problems }

    /// By id.
    var broken: [String: [ConfigProblem]] {
        var broken = payloads.broken
        for (name, errors) in tables.broken { broken[ResourceKind.table.id(name)] = errors }
        return broken
    }

    /// Changes with all that the user depends on; empty if that is nothing. An unchanged rule stays installed with the
    /// resources that it was compiled with.
    func fingerprint(of user: User) -> String {
        let definitions = payloads.schemas.definitions
        let schemas = user.computesSchemaName ? definitions.keys.sorted() : user.schemas(among: definitions.keys)
        let hashes =
            user.tables(among: tables.definitions.keys).compactMap { tables.definitions[$0]?.content.hash }
            + schemas.compactMap { name in definitions[name].map { "\(name):\($0.content.hash)" } }
            + (user.compiled.map { $0.declarations.map(\.contentHash) + $0.brokenFilters } ?? [])
        return hashes.map { " \($0)" }.joined()
    }

    /// The errors of the tables, schemas and declarations that the user needs.
    func errors(of user: User) -> [ConfigProblem] {
        let brokenSchemas = payloads.schemas.broken
        return user.tables(among: tables.broken.keys).flatMap { tables.broken[$0] ?? [] }
            + user.schemas(among: brokenSchemas.keys).flatMap { brokenSchemas[$0] ?? [] }
            + (user.compiled.map(payloads.errors(ofDeclarationsReadBy:)) ?? [])
    }
}

extension RuleDependencies.User {
    init(_ rule: PreparedRule, _ compiled: CompiledRule?) {
        let nodes = [rule.node["sql"]] + StateReader.expressions(of: rule.node) + rule.items.map(\.when)
        self.init(
            texts: nodes.compactMap { $0?.text }, watchedTable: rule.node["silent"]?["table"]?.text, compiled: compiled)
    }

    fileprivate func tables(among names: some Sequence<String>) -> [String] {
        names.filter { name in name == watchedTable || texts.contains { $0.hasSubstring("'\(name)'") } }.sorted()
    }

    fileprivate func schemas(among names: some Sequence<String>) -> [String] {
        let texts = schemaTexts
        return names.filter { name in texts.contains { $0.hasSubstring("'\(name)'") } }.sorted()
    }

    /// Whether a call of a `schema_` function may name any schema.
    fileprivate var computesSchemaName: Bool {
        schemaTexts.contains { $0.contains(#/(?i)schema_(?:decode|encode|check)(?!\s*\(\s*'[\w-]*'\s*[,)])/#) }
    }

    private var schemaTexts: [String] { texts.filter { $0.lowercased().hasSubstring("schema_") } }
}
