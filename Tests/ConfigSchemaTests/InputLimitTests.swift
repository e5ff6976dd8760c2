import ConfigSchema
import Testing

struct InputLimitTests {
    @Test func `aliases may add only so many bytes`() {
        var limits = YAMLLimits()
        limits.expandedBytes = 20
        #expect(Parsed("[&a 0123456789, *a, *a]", limits: limits).problems == [])
        #expect(
            Parsed("[&a 0123456789, &b [*a], *b, *b]", limits: limits).problems == [
                "t.yaml:1:30: error YAML004: aliases expand to more than 20 bytes; use fewer aliases, or anchor a smaller value"
            ])
    }

    @Test func `the depth of an aliased value counts where the alias stands`() {
        var limits = YAMLLimits()
        limits.depth = 4
        #expect(Parsed("[&a [[1]], *a]", limits: limits).problems == [])
        #expect(Parsed("[&a [[1]], [*a]]", limits: limits).result.problems.map(\.code) == [.limit])
    }

    @Test func `suggestions stop when their budget is spent`() {
        let budget = SuggestionBudget()
        #expect(budget.nearest(to: "anchr", among: ["anchor"]) == "anchor")
        for _ in 0..<1000 { _ = budget.nearest(to: "a", among: [String]()) }
        #expect(budget.nearest(to: "anchr", among: ["anchor"]) == nil)
    }

    @Test func `a report lists 100 problems of each severity and counts the rest`() {
        let source = SourceFile(name: "t.yaml", text: "a")
        let warning = ConfigProblem(.badValue, "w", severity: .warning, in: source, at: place(1, 1))
        let error = ConfigProblem(.badValue, "e", in: source, at: place(1, 1))
        let shown = (Array(repeating: warning, count: 250) + [error]).truncated()
        #expect(shown.count == 102 && shown.hasErrors)
        #expect(shown[100].message.hasPrefix("150 more warning"))
        #expect(shown.truncated().map(\.headline) == shown.map(\.headline))
    }

    @Test func `offsets and positions agree along long lines of wide characters`() {
        let line = String(repeating: "aé中😀", count: 60)
        let source = SourceFile(name: "t.yaml", text: "\(line)\r\n\(line)")
        var offset = line.utf8.count + 2
        for (index, scalar) in line.unicodeScalars.enumerated() {
            #expect(source.position(ofByte: offset) == place(2, index + 1))
            #expect(source.byteOffset(of: place(2, index + 1)) == offset)
            offset += UTF8.width(scalar)
        }
        #expect(source.byteOffset(of: place(1, 999)) == line.utf8.count)
    }
}
