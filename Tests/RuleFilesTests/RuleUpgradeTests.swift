import ConfigSchema
import RuleEngine
import RuleFiles
import RuleTools
import Testing

struct RuleUpgradeTests {
    private func upgrade(_ text: String, name: String = "r.yaml") throws -> RuleUpgrade {
        let sources = [SourceFile(name: name, text: text)]
        let options = RuleFileLoader.LoadOptions(environment: Environment(variables: [:]))
        let loaded = RuleFileLoader.load(sources, options)
        try #require(loaded.isValid, "\(problems(loaded))")
        return RuleUpgrade(sources, loaded, options: options)
    }

    private func rewritten(_ text: String, name: String = "r.yaml") throws -> String {
        let upgrade = try upgrade(text, name: name)
        #expect(upgrade.isValid, "\(upgrade.remarks) \(problems(upgrade.after.loaded))")
        return String(decoding: upgrade.after.sources[0].bytes, as: UTF8.self)
    }

    private static let payload = #"{a: 1, s: x, n: null, list: [1, 2, 3], o: {k: 7}, rows: [{v: 1}, {v: 2}]}"#

    @Test(arguments: [
        ("SELECT payload.a, payload.o.k, qos", "SELECT payload.a AS payload.a, payload.o.k AS payload.o.k, qos"),
        ("SELECT payload.list[2], qos", "SELECT payload.list[2] AS payload.list[2], qos"),
        ("SELECT payload.list[1..2]", "SELECT payload.list[1..2] AS payload.list"),
        ("SELECT payload.a, payload.a + 1 AS b", "SELECT payload.a AS payload.a, payload.a + 1 AS b"),
        ("SELECT 1 + 1, upper(topic), 'k'", #"SELECT 1 + 1, upper(topic) AS "_v_2", 'k' AS "k""#),
        ("SELECT 1 + 2 + 'a' + payload.a AS x", "SELECT 1 + 2 || 'a' || payload.a AS x"),
        ("SELECT lower(topic) AS t, t + qos AS x", "SELECT lower(topic) AS t, t || qos AS x"),
        ("SELECT 'it''s' AS x, '''a' AS y", "SELECT 'it''''s' AS x, 'a' AS y"),
        ("SELECT 1--1 AS x", "SELECT 1- -1 AS x"),
        ("SELECT is_null(payload.n) AS x", "SELECT NOT exists(payload.n) AS x"),
        ("SELECT is_null(payload.z) = true AS x", "SELECT (NOT exists(payload.z)) = true AS x"),
        ("SELECT is_not_null(payload.n) AS x", "SELECT exists(payload.n) AS x"),
        (
            "SELECT CASE WHEN NOT is_null(payload.n) THEN 1 END AS x",
            "SELECT CASE WHEN exists(payload.n) THEN 1 END AS x"
        ),
        ("SELECT payload.z = undefined AS x", "SELECT payload.z IS NULL AS x"),
        ("SELECT null() = payload.z AS x", "SELECT payload.z IS NULL AS x"),
        ("SELECT payload.n != 'null' AS x", "SELECT payload.n IS NOT NULL AS x"),
        ("SELECT coalesce([null(), payload.z, 3]) AS x", "SELECT coalesce([NULL, payload.z, 3]) AS x"),
        ("SELECT coalesce(payload.z, 1) AS z, is_null(z) AS x", "SELECT coalesce(payload.z, 1) AS z, is_null(z) AS x"),
        (
            "SELECT substr('abc', 1) AS x, substr('abc', qos, 2) AS y",
            "SELECT substr('abc', 2) AS x, substr('abc', qos + 1, 2) AS y"
        ),
        ("SELECT payload != 'null' AS x", "SELECT payload != 'null' AS x"),
        ("SELECT log(100) AS x", "SELECT ln(100) AS x"),
        ("FOREACH payload.rows AS r DO r.v, qos", "FOREACH payload.rows AS r DO r.v AS r.v, qos"),
        ("SELECT *, payload.a", "SELECT *, json_decode(payload) AS payload, payload.a AS payload.a"),
        ("FOREACH payload.rows", "FOREACH payload.rows AS payload.rows, payload.rows"),
        ("FOREACH payload.rows DO item.v AS v", "FOREACH payload.rows DO item.v AS v"),
    ])
    func `a rewritten statement gives the same rows`(before: String, after: String) throws {
        let upgrade = try upgrade(
            """
            rules:
              r:
                sql: |-
                  \(before) FROM "t"
                tests: [{input: {topic: t, username: u, payload: \(Self.payload)}, expect: {matched: true}}]
            """)
        #expect(
            upgrade.after.loaded.definition.rule("r")?.sql == after + " FROM \"t\"", "\(problems(upgrade.after.loaded))"
        )
        let comparison = VersionComparison(upgrade, maxShown: 10)
        #expect(comparison.tests == 1 && comparison.differences.isEmpty && comparison.failedTests.isEmpty)
    }

    @Test func `comments, styles, anchors and references stay`() throws {
        let file = #"""
            # head
            vars: {limit: 5}
            x-shared: &shared SELECT payload.a FROM "s"
            rules:
              block:
                undefined_as: null   # why
                sql: |  # header
                  SELECT payload.a, -- first
                    payload.b
                  FROM "t" WHERE payload.a > ${var:limit}
                actions: [{console: {}, when: is_null(payload.b)}]
              folded:
                sql: >
                  SELECT payload.a
                  FROM "t"
              plain:
                sql: SELECT payload.a
                  FROM "t"
              flow: {sql: 'SELECT clientid + ''/'' AS id FROM "t"', undefined_as: null}
              one: {sql: *shared}
              two: {sql: *shared}

            """#
        let expected = #"""
            # head
            version: 2
            vars: {limit: 5}
            x-shared: &shared SELECT payload.a AS payload.a FROM "s"
            rules:
              block:
                # why
                sql: |  # header
                  SELECT payload.a AS payload.a, -- first
                    payload.b AS payload.b
                  FROM "t" WHERE payload.a > ${var:limit}
                actions: [{console: {}, when: NOT exists(payload.b)}]
              folded:
                sql: |
                  SELECT payload.a AS payload.a
                  FROM "t"
              plain:
                sql: |-
                  SELECT payload.a AS payload.a
                  FROM "t"
              flow: {sql: 'SELECT clientid || ''/'' AS id FROM "t"'}
              one: {sql: *shared}
              two: {sql: *shared}

            """#
        #expect(try rewritten(file) == expected)
        #expect(try rewritten(file.replacing("\n", with: "\r\n")) == expected.replacing("\n", with: "\r\n"))
        #expect(try upgrade(expected).files.isEmpty)
    }

    @Test func `a JSON file stays JSON`() throws {
        let rule = #""rules": {"r": {"sql": "SELECT payload.a%s FROM \"t\""}}}"#
        let expected = #"{"version": 2, "# + rule.replacing("%s", with: " AS payload.a")
        for head in ["{", #"{"version": 1, "#] {
            #expect(try rewritten(head + rule.replacing("%s", with: ""), name: "r.json") == expected)
        }
        let alert = #"{"version": 1, "rules": {"r": {"sql": "SELECT qos FROM t", "sustained": {"for": "1s"}}}}"#
        #expect(try rewritten(alert, name: "r.json").contains(#"{"condition": true, "for": "1s"}"#))
    }

    @Test func `only the documents of version 1 change`() throws {
        func document(_ id: String, _ alias: String = "") -> String {
            "rules: {\(id): {sql: SELECT payload.a\(alias) FROM t}}\n"
        }
        let middle = "---\nversion: 2\n" + document("b") + "---\n" + document("c")
        let result = try rewritten(document("a") + middle + "---\nversion: 1\n" + document("d"))
        let (first, last) = (document("a", " AS payload.a"), document("d", " AS payload.a"))
        #expect(result == "version: 2\n" + first + middle + "---\nversion: 2\n" + last)
    }

    @Test(arguments: [
        (
            "SELECT payload.t AS t FROM x WHERE t > 80", "sustained: {when: qos = 1, for: 1s, on_missing: ignore}",
            "SELECT payload.t AS t FROM x WHERE qos = 1", "sustained: {condition: t > 80, for: 1s}"
        ),
        (
            "SELECT payload.t AS t FROM x WHERE is_num(t) AND t > 80", "sustained: {for: 1s, clear: is_null(t)}",
            "SELECT payload.t AS t FROM x", "sustained: {condition: t > 80, for: 1s, clear: NOT exists(t)}"
        ),
        (
            "SELECT payload.t AS t FROM x WHERE t > 80", "sustained: {for: 1s, on_missing: cancel}",
            "SELECT payload.t AS t FROM x", #"sustained: {condition: "coalesce(t > 80, false)", for: 1s}"#
        ),
        (
            "SELECT qos FROM x WHERE qos > 0", "sustained: {for: 1s, on_missing: '${env:MODE:-cancel}'}",
            "SELECT qos FROM x", #"sustained: {condition: "coalesce(qos > 0, false)", for: 1s}"#
        ),
        (
            "SELECT qos FROM x", "sustained: {for: 1s, when: qos = 1}",
            "SELECT qos FROM x WHERE qos = 1", #"sustained: {condition: true, for: 1s}"#
        ),
        (
            "FOREACH payload.l AS e DO e.v AS v INCASE e.v > 1 OR e.w > 1 FROM x WHERE qos = 1",
            "sustained: {for: 1s, when: v < 9}",
            "FOREACH payload.l AS e DO e.v AS v INCASE e.v < 9 FROM x",
            "sustained: {condition: qos = 1 AND (e.v > 1 OR e.w > 1), for: 1s}"
        ),
        (
            "SELECT qos FROM x WHERE qos = 1 OR qos = 2", "silent: {for: 1s, when: payload.a = 1}",
            "SELECT qos FROM x WHERE (qos = 1 OR qos = 2) AND payload.a = 1", "silent: {for: 1s}"
        ),
        (
            "FOREACH payload.l AS e DO e.v AS v FROM x", "silent: {for: 1s, when: v > 1}",
            "FOREACH payload.l AS e DO e.v AS v INCASE e.v > 1 FROM x", "silent: {for: 1s}"
        ),
    ])
    func `an alert's clauses move`(sql: String, alert: String, newSQL: String, newAlert: String) throws {
        let result = try rewritten("version: 1\nrules:\n  r:\n    sql: \(sql)\n    \(alert)\n")
        #expect(result == "version: 2\nrules:\n  r:\n    sql: \(newSQL)\n    \(newAlert)\n")
    }

    @Test func `what is plain text without a version stays plain text`() throws {
        func file(_ body: String) -> String {
            """
            rules:
              r:
                description: "${a:-b}"
                sql: SELECT qos FROM t
                actions:
                  - republish: {topic: out, payload: "\(body)"}
                  - webhook: {url: "http://127.0.0.1:1", headers: {x-note: "\(body)"}}
                  - file: {path: "${date:%Y}.log"}
                tests: [{input: {topic: t}, expect: {matched: true}}]
            """
        }
        let original = file("${qos} ${a:-b} ${json:qos}")
        #expect(try rewritten(original) == "version: 2\n" + file("${qos} ${$}{a:-b} ${$}{json:qos}"))
        #expect(VersionComparison(try upgrade(original), maxShown: 1).differences.isEmpty)
        #expect(try rewritten("version: 1\n" + original) == "version: 2\n" + original)
    }

    @Test func `the checks of validations and the conditions of webhooks are rewritten`() throws {
        func file(_ version: Int, _ test: String) -> String {
            """
            version: \(version)
            webhooks:
              w: {trigger: t, url: "http://127.0.0.1:1", when: \(test)(username), success_when: \(test)(status)}
            schema_validation:
              validations:
                - name: v
                  topics: [t]
                  strategy: all_pass
                  failure_action: drop
                  checks: [{type: sql, sql: SELECT * WHERE \(test)(payload.a)}]
            """
        }
        #expect(try rewritten(file(1, "is_not_null")) == file(2, "exists"))
    }

    @Test(arguments: [
        ("SELECT payload.a + payload.b AS x FROM t", "note: payload.a + payload.b only adds numbers"),
        ("SELECT qos FROM t WHERE payload.a != undefined", "note: payload.a != undefined is never true"),
        ("SELECT base64_decode(payload) AS x FROM t", "note: JSON has base64_decode(payload) in Base64"),
        ("SELECT lag(qos) AS x FROM t WHERE qos > 0", "note: in version 2, WHERE also selects"),
        ("SELECT qos FROM t WHERE qos ${var:more}", "error: this SQL cannot be rewritten without the values"),
        ("SELECT ${var:part} AS x FROM t", "error: this SQL cannot be rewritten without the values"),
        ("SELECT qos FROM t WHERE payload.a != 'null'", "note: payload.a != 'null' becomes IS NOT NULL"),
        ("SELECT qos FROM t WHERE is_int(qos) AND qos > 0\n    sustained: {for: 1s}", "note: is_int(qos) stays"),
    ])
    func `what cannot be decided is told with its line`(sql: String, remark: String) throws {
        let upgrade = try upgrade(
            "version: 1\nvars: {more: '> 1', part: 'substr(topic, 2)'}\nrules:\n  r:\n    sql: \(sql)\n")
        #expect(upgrade.remarks.map { $0.description.hasPrefix("r.yaml:5: " + remark) } == [true], "\(upgrade.remarks)")
        #expect(upgrade.isValid == remark.hasPrefix("note"))
    }

    @Test func `actions whose queues could be confused need names first`() throws {
        func file(_ name: String) -> String {
            """
            rules:
              r:
                sql: SELECT username FROM t
                actions:
                  - {webhook: "http://127.0.0.1:1", when: is_null(username)\(name)}
                  - {webhook: "http://127.0.0.1:1", when: is_not_null(username)}
            """
        }
        #expect(try upgrade(file("")).remarks.map { $0.description.contains("give each a name") } == [true])
        #expect(try upgrade(file(", name: anonymous")).isValid)
    }

    @Test func `a transformation's sole true stays text`() throws {
        func file(_ version: Int, _ value: String) -> String {
            """
            version: \(version)
            message_transformation:
              transformations:
                - name: t
                  topics: t
                  failure_action: drop
                  operations:
                    - {key: payload.ok, value: \(value)}
                    - {key: retain, value: true}
            """
        }
        #expect(try rewritten(file(1, "true")) == file(2, #""'true'""#))
    }

    @Test func `a validation has the version of its file, also in its hash`() {
        func file(_ version: Int) -> String {
            """
            version: \(version)
            schema_validation:
              validations:
                - {name: v, topics: [t], strategy: all_pass, failure_action: drop,
                   checks: [{type: sql, sql: SELECT * WHERE payload.a IS NOT NULL}]}
            """
        }
        #expect(!load(file(1)).isValid && load(file(2)).isValid)
        #expect(RuleIndex.entries(sources([file(1)]))[0].hash != RuleIndex.entries(sources([file(2)]))[0].hash)
    }
}
