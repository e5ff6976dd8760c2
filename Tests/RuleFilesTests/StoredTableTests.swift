import ConfigSchema
import Testing

@testable import RuleFiles

struct StoredTableTests {
    private func sources(_ csv: String, encoding: String) throws -> [SourceFile] {
        let source = SourceFile(name: "t.yaml", text: "tables: {t: {file: t.csv, key: 编号, encoding: \(encoding)}}")
        let entry = try #require(RuleDocuments([source])[.table].first)
        let attachment = Attachment(kind: .table, owner: entry, partPrefix: "t#", paths: []) {
            .success(Array(csv.utf8))
        }
        return [source] + AttachedData.parts(of: attachment)
    }

    /// The key's title is found only if the file is read as UTF-8.
    @Test(arguments: [
        ("编号\r\n北京\r\n", "gbk", "looks like UTF-8"), ("编号\né\n", "windows-1252", "looks like UTF-8"),
        ("\u{FEFF}编号\na\n\u{FEFF}a\n", "utf-8", "stray byte order mark"), ("编号\na\n\u{1A}", "utf-8", "Ctrl-Z"),
    ])
    func `a table that an earlier release has stored loads, while the same file of a user is refused`(
        csv: String, encoding: String, cause: String
    ) throws {
        let sources = try sources(csv, encoding: encoding)
        var options = RuleFileLoader.LoadOptions(environment: Environment(variables: [:]))
        let committed = RuleFileLoader.load([RuleFileSet(sources: sources, accepted: ["table:t"])], options)
        let given = RuleFileLoader.load(sources, options)
        #expect(given.definition.tables.isEmpty && given.problems.contains { $0.message.contains(cause) })
        options.storedFiles = Set(sources.map(\.name))
        // The committed table is used last, so that it is in the cache during the other loads.
        for stored in [RuleFileLoader.load(sources, options), committed] {
            #expect(!stored.problems.hasErrors && stored.definition.tables["t"] != nil)
        }
    }

    @Test func `a valid table is in memory once for the user's file and its stored copy`() throws {
        let sources = try sources("\u{FEFF}编号\n上海\n", encoding: "gbk")
        let options = RuleFileLoader.LoadOptions(environment: Environment(variables: [:]))
        let given = try #require(RuleFileLoader.load(sources, options).definition.tables["t"])
        let committed = RuleFileLoader.load([RuleFileSet(sources: sources, accepted: ["table:t"])], options)
        #expect(committed.definition.tables["t"]?.table === given.table)
    }
}
