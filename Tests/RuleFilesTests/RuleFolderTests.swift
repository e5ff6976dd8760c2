import ConfigSchema
import Testing

@testable import RuleFiles

@Suite("Rule files that are written back") struct RuleFolderTests {
    private func paths(_ sources: [SourceFile], outsideExists: Bool = false) -> [String] {
        var folder = RuleFolder { _ in outsideExists }
        folder.add(sources)
        return folder.files.map(\.path)
    }

    private func table(at path: String) throws -> [SourceFile] {
        let source = SourceFile(name: "/etc/rules/t.yaml", text: "tables: {t: {file: \"\(path)\", key: id}}\n")
        let entry = try #require(RuleDocuments([source])[.table].first)
        let attachment = Attachment(kind: .table, owner: entry, partPrefix: "t#", paths: []) {
            .success(Array("id\na\n".utf8))
        }
        return [source] + AttachedData.parts(of: attachment)
    }

    @Test(arguments: [
        ("/etc/rules/a.yaml", "a.yaml"), ("../../a.yml", "a.yml"), ("..", "rules.yaml"), ("/", "rules.yaml"),
        ("x/.hidden.json", "hidden.json"), ("plain", "plain.yaml"), ("../\u{301}a.yaml", "\u{301}a.yaml"),
    ])
    func `A rule file lies directly in the folder, under a name that is loaded`(name: String, path: String) {
        #expect(paths([SourceFile(name: name, text: "version: 1\n")]) == [path])
    }

    @Test func `Different files with one name are numbered, and equal ones are written once`() {
        let sources = [("x/a.yaml", "# 1\n"), ("y/a.yaml", "# 2\n"), ("z/a.yaml", "# 1\n")]
        #expect(paths(sources.map { SourceFile(name: $0.0, text: $0.1) }) == ["a.yaml", "a-2.yaml"])
    }

    @Test func `A table's file comes before its rule file`() throws {
        #expect(try paths(table(at: "./data/t.csv")) == ["data/t.csv", "t.yaml"])
    }

    @Test(arguments: ["../t.csv", "/srv/t.csv", "a/../../t.csv"])
    func `A table's file outside the folder is never written`(path: String) throws {
        #expect(try paths(table(at: path)) == ["table-t-data-1.yaml", "t.yaml"])
        #expect(try paths(table(at: path), outsideExists: true) == ["t.yaml"])
    }

    @Test(arguments: [
        ("rules:\n  a:\n    sql: x\n  # kept\n  b: {sql: y}\n", "rules:\n  # kept\n  b: {sql: y}\n"),
        ("rules:\n  b: {sql: y}\n  a:\n\n    sql: x\n", "rules:\n  b: {sql: y}\n"),
        ("rules: {a: {sql: x}, b: {sql: z}}\n", #"{"rules":{"b":{"sql":"z"}}}"# + "\n"),
        ("rules:\n  a: &same {sql: x}\n  b: *same\n", #"{"rules":{"b":{"sql":"x"}}}"# + "\n"),
    ])
    func `An excerpt keeps the meaning of the rest, and its text if it can`(text: String, rest: String) {
        let excerpt = RuleFileExcerpt.removing(["rule:a"], from: SourceFile(name: "a.yaml", text: text))
        #expect(String(decoding: excerpt.bytes, as: UTF8.self) == rest)
    }

    @Test(arguments: [("1", nil), ("2", "rule:b")] as [(String, String?)])
    func `Equal variables are written once, and others must not change an object`(value: String, changed: String?) {
        var folder = RuleFolder { _ in false }
        folder.add([SourceFile(name: "a.yaml", text: "vars: {v: 1}\n")])
        folder.add([
            SourceFile(name: "v.yaml", text: "vars:\n  v: \(value)\n"),
            SourceFile(name: "b.yaml", text: "rules: {b: {sql: \"${var:v}\"}}\n"),
        ])
        #expect(folder.files.contains { $0.path == "v.yaml" } == (changed != nil))
        let written = folder.files.filter { $0.path != "v.yaml" }
        let sources = written.map { SourceFile(name: $0.path, bytes: $0.bytes) }
        #expect(folder.changedObject(of: written, in: sources) == changed)
    }
}
