import ConfigSchema
import RuleFiles
import Testing

struct FoldedCommentTests {
    private func rule(sql: String) -> LoadedRules {
        load(
            "vars: {topic: \"a/long/topic\"}\nrules:\n  r:\n    sql: "
                + sql.replacing("\n", with: "\n      ").replacing("\r\n", with: "\r\n      ") + "\n")
    }

    @Test(arguments: [
        (">- # note\nSELECT * FROM t -- hot\nWHERE qos = 1", "SELECT * FROM t -- hot\nWHERE qos = 1"),
        ("SELECT *\nFROM t -- it's 热\nWHERE qos = 1", "SELECT * FROM t -- it's 热\nWHERE qos = 1"),
        ("SELECT * FROM t -- hot\r\nWHERE qos = 1", "SELECT * FROM t -- hot\nWHERE qos = 1"),
        ("'SELECT ''a'' AS a FROM t -- hot\nWHERE qos = 1'", "SELECT 'a' AS a FROM t -- hot\nWHERE qos = 1"),
        ("\"SELECT\\t* FROM \\\"\\u70ed\\\" -- hot\nWHERE qos = 1\"", "SELECT\t* FROM \"热\" -- hot\nWHERE qos = 1"),
        (
            ">-\n-- one\nSELECT * FROM \"${var:topic}\" -- two\nWHERE qos = 1",
            "-- one\nSELECT * FROM \"a/long/topic\" -- two\nWHERE qos = 1"
        ),
        (">-\nSELECT * FROM t WHERE qos = 1 -- hot\nAND qos < 2", "SELECT * FROM t WHERE qos = 1 -- hot\nAND qos < 2"),
    ])
    func `a comment ends with its line in every style that folds`(written: String, sql: String) {
        let loaded = rule(sql: written)
        #expect(loaded.definition.rules.first?.sql == sql)
        #expect(loaded.problems.map(\.code) == [.foldedComment])
        #expect(loaded.isValid)
    }

    @Test(arguments: [
        ">\nSELECT * FROM t\nWHERE qos = 1 -- hot", ">\nSELECT '--' AS a\nFROM t", ">\nSELECT 1--1 AS a\nFROM t",
        ">\nSELECT * FROM t -- hot\n\nWHERE qos = 1", "|\nSELECT * FROM t -- hot\nWHERE qos = 1",
    ])
    func `dashes that swallow nothing change nothing`(written: String) {
        let loaded = rule(sql: written)
        #expect(loaded.isValid && !loaded.problems.contains { $0.code == .foldedComment })
    }

    @Test func `a comment that a formatter wrapped stays one comment, with a warning`() {
        let loaded = rule(sql: "SELECT * FROM t -- every message of\nthe plant, unfiltered")
        #expect(loaded.definition.rules.first?.sql == "SELECT * FROM t -- every message of the plant, unfiltered")
        #expect(loaded.problems.map(\.code) == [.foldedComment])
    }

    @Test func `a comment in the condition of an action ends with its line`() {
        let loaded = load(
            """
            rules:
              r:
                sql: SELECT qos FROM t
                actions:
                  - console: {}
                    when: >-
                      qos > 0 -- not fire and forget
                      AND qos < 2
            """)
        #expect(
            loaded.definition.rules.first?.actions.first?.when?.text == "qos > 0 -- not fire and forget\nAND qos < 2")
    }
}
