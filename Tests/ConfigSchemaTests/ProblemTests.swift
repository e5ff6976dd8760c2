import ConfigSchema
import Testing

struct ProblemTests {
    private func rendered(_ text: String, line: Int, column: Int, length: Int, colours: Bool = false) -> [String] {
        let source = SourceFile(name: "rules/alert.yaml", text: text)
        let problem = ConfigProblem(
            ProblemCode("SQL003"), "unknown function \"uper\"", hint: "did you mean \"upper\"?", in: source,
            at: place(line, column), length: length)
        return ProblemRenderer(colours: colours).render(problem).split(separator: "\n").map(String.init)
    }

    @Test func `a problem shows its line with a caret`() {
        let text = String(repeating: "\n", count: 13) + "      SELECT uper(payload.name) AS name\n"
        #expect(
            rendered(text, line: 14, column: 14, length: 4) == [
                "rules/alert.yaml:14:14: error SQL003: unknown function \"uper\"; did you mean \"upper\"?",
                "   14 |       SELECT uper(payload.name) AS name",
                "      |              ^~~~",
            ])
    }

    @Test func `the caret stands right behind wide, combining and tab characters`() {
        #expect(rendered("日本 x\n", line: 1, column: 4, length: 1)[2] == "      |      ^")
        #expect(rendered("e\u{301} x\n", line: 1, column: 4, length: 1)[2] == "      |   ^")
        #expect(rendered("\t\tx y\n", line: 1, column: 5, length: 1)[2] == "      | \t\t  ^")
        #expect(rendered("x 日本\n", line: 1, column: 3, length: 2)[2] == "      |   ^~~~")
    }

    @Test func `the mark ends with the line`() {
        #expect(rendered("abc\n", line: 1, column: 3, length: 50)[2] == "      |   ^")
        #expect(rendered("abc\n", line: 1, column: 4, length: 1)[2] == "      |    ^")
    }

    @Test func `a long line is shown around the caret`() {
        let lines = rendered(
            String(repeating: "a", count: 500) + "X" + String(repeating: "b", count: 500), line: 1, column: 501,
            length: 1)
        let caret = lines[2].firstIndex(of: "^").map { lines[2].distance(from: lines[2].startIndex, to: $0) }
        #expect(caret.map { Array(lines[1])[$0] } == "X")
        #expect(lines[1].count < 180)
    }

    @Test(arguments: [
        (#"url: "http://u:canary@h/ok?a=1&token=canary" X"#, #"url: "http://u:******@h/ok?a=1&token=******" X"#),
        ("url: http://u:ca/na#ry-canary@h X", "url: http://u:******@h X"),
        ("url: http://${env:USER}:canary@h X", "url: http://${env:USER}:******@h X"),
        ("{password: a long canary, port: X}", "{password: ******, port: X}"),
        (#"{"Authorization":"Bearer \",canary","port":X}"#, #"{"Authorization":******,"port":X}"#),
        ("password:can,ary # X", "password:****** # X"),
        (#"password: "canary${env:X}canary""#, #"password: "******${env:X}******""#),
        ("{token: ${env:A}canary, port: X}", "{token: ${env:A}******, port: X}"),
        ("token: ${env:X:-canary}", "token: ${env:X:-******}"),
        ("{token: ${env:A, password: canary} X", "{token: ******, password: ******} X"),
        ("url: http://u:canary${env:X}@h", "url: http://u:******${env:X}@h"),
        (#"authorization: "Bearer ${X}""#, #"authorization: "Bearer ${X}""#),
        (#"{key: id, token: "${env:TOKEN}", auth: {a: X}}"#, #"{key: id, token: "${env:TOKEN}", auth: {a: X}}"#),
    ])
    func `an excerpt masks secrets and keeps its caret`(line: String, shown: String) {
        let lines = rendered(line, line: 1, column: line.prefix { $0 != "X" }.count + 1, length: 1)
        #expect(lines[1] == "    1 | \(shown)")
        let padding = String(repeating: " ", count: shown.prefix { $0 != "X" }.count)
        #expect(lines[2] == "      | \(padding)^")
    }

    @Test(arguments: [
        ("password: |\n  canary", "  ******"),
        ("- token: >-\n    a: b\n\n    c: canary${env:A}", "    ******${env:A}"),
        ("  password: |\ncanary", "******"),
        ("password:\r\n  canary", "  ******"),
        ("password: \"long\n  canary\"", "  ******"),
        ("keyfile: |\n-----BEGIN EC PRIVATE KEY-----\nAAAA\ncanary", "******"),
        ("password: |\n  canary\nport: 1", "port: 1"),
        ("password: |\n  canary\nsql: |\n  SELECT 1", "  SELECT 1"),
        ("password: canary\n  port: 1", "  port: 1"),
        ("password: canary\nport 1", "port 1"),
        ("auth:\n  type: oauth", "  type: oauth"),
        ("authorization:\n  no_match deny", "  no_match deny"),
    ])
    func `a line is masked if it continues a secret`(text: String, shown: String) {
        let last = text.utf8.count { $0 == 0x0A } + 1
        #expect(rendered(text, line: last, column: 1, length: 1)[1] == "    \(last) | \(shown)")
    }

    @Test func `a secret that begins before the window of a long line is masked`() {
        let line = "{token: " + String(repeating: "canary", count: 100) + ", port: X}"
        #expect(rendered(line, line: 1, column: line.count - 1, length: 1)[1] == "    1 | …******, port: X}")
    }

    @Test func `a file cannot drive the terminal`() {
        #expect(!rendered("\u{1B}[31mred\n", line: 1, column: 1, length: 1).joined().contains("\u{1B}"))
    }

    @Test func `colours come only when asked for`() {
        #expect(
            rendered("abc\n", line: 1, column: 1, length: 1, colours: true)[0].contains("\u{1B}[1;31merror\u{1B}[0m"))
    }

    @Test(arguments: [
        ("max_retry", "max_retries"), ("uper", "upper"), ("listners", "listeners"),
        ("max-packet-size", "max_packet_size"),
        ("MAX_INFLIGHT", "max_inflight"), ("tpye", "type"), ("urls", "url"),
    ])
    func `a slip of the pen is recognised`(_ word: String, _ expected: String) {
        let words = ["max_retries", "upper", "listeners", "max_packet_size", "max_inflight", "type", "url", "enable"]
        #expect(didYouMean(word, words) == expected)
    }

    @Test(arguments: ["zzz", "q", "password", ""])
    func `another word is not taken for a slip`(_ word: String) {
        #expect(didYouMean(word, ["max_retries", "url", "x", "ab"]) == nil)
    }
}
