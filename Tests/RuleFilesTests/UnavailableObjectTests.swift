import RuleFiles
import Testing

struct UnavailableObjectTests {
    @Test(arguments: [
        (#"SELECT ${env:N} AS n FROM "a/+", "b""#, ["a/+", "b"]),
        (#"SELECT * FROM "site/${env:N}/temp""#, ["site/#"]),
        (#"SELECT * FROM "x${env:N}", "b""#, ["#", "b"]),
        (#"SELECT * FROM ${env:N}"#, ["#"]),
        (#"SELECT ${env:N} AS n FROM "$events/client_connected""#, []),
    ])
    func `a rule that cannot be compiled covers all topics that it may read`(sql: String, topics: [String]) {
        let loaded = load("version: 1\nrules:\n  r:\n    sql: |\n      \(sql)\n")
        #expect(loaded.unavailable.rules.map(\.topics) == [topics])
    }

    @Test func `a disabled rule keeps no messages`() {
        let loaded = load("version: 1\nrules:\n  r: {enable: false, sql: 'SELECT ${env:N} AS n FROM \"t\"'}\n")
        #expect(loaded.unavailable.rules.isEmpty)
    }

    @Test func `an action has the same hashes with and without its variable`() throws {
        let text = """
            version: 1
            rules:
              r:
                sql: SELECT * FROM "t"
                actions:
                  - webhook: {url: "http://127.0.0.1:1/a", headers: {x-token: "${env:TOKEN}"}}
            """
        let running = try #require(load(text, env: ["TOKEN": "t"]).definition.actions.first)
        let loaded = load(text)
        let unavailable = try #require(loaded.unavailable.actions.first)
        #expect(loaded.definition.rules.map(\.id) == ["r"])
        #expect(unavailable.written == running.written)
        #expect(unavailable.writtenTarget?.destination == running.writtenDestination)
        #expect(loaded.cause(of: unavailable.id).contains("TOKEN"))
    }
}
