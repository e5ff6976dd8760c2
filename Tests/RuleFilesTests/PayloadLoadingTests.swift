import Archive
import Buffers
import ConfigSchema
import RuleEngine
import RuleFiles
import Testing

@Suite struct `Schemas, payload declarations and validations in rule files` {
    private static let schemas = """
        schema_registry:
          schemas:
            vehicle:
              type: protobuf
              source: |
                syntax = "proto3";
                package fleet;
                import "units.proto";
                message State { string vin = 1; units.Charge battery = 2; }
                message Command { string name = 1; }
            units:
              type: protobuf
              source: 'syntax = "proto3"; package units; message Charge { uint32 level = 1; }'
            order: {type: json, source: {type: object, properties: {id: {const: "${env:KEPT}"}}}}
        """
    private static let options = RuleFileLoader.LoadOptions(environment: Environment(variables: [:]))

    private func errors(_ loaded: LoadedRules) -> [String] {
        loaded.problems.filter { $0.severity == .error }.map(\.headline)
    }

    /// A set in which all objects count but `except`.
    private func set(_ texts: String..., except: Set<String> = []) -> RuleFileSet {
        let files = sources(texts)
        return RuleFileSet(sources: files, accepted: Set(RuleIndex.entries(files).map(\.id)).subtracting(except))
    }

    @Test func `a declaration takes its format and its only message from the schema`() {
        let loaded = load(
            Self.schemas,
            """
            vars: {site: berlin}
            payloads:
              cars: {topics: ["${var:site}/+", "${var:site}/+"], schema: vehicle, message: State}
              charge: {topics: charge, schema: units}
              orders: {topics: orders, format: cbor, schema: order, on_invalid: reject}
            """)
        #expect(errors(loaded) == [])
        let declarations = loaded.definition.payloads.declarations
        #expect(declarations.map(\.topics) == [["berlin/+"], ["charge"], ["orders"]])
        #expect(declarations.map(\.format) == [.protobuf, .protobuf, .cbor])
        #expect(declarations.map(\.messageName) == ["fleet.State", "units.Charge", nil])
        #expect(declarations.map(\.onInvalid) == [.pass, .pass, .reject])
    }

    @Test(arguments: [
        ("{topics: t, schema: vehicel}", "did you mean \"vehicle\"?"),
        ("{topics: t, schema: vehicle, message: Stat}", "did you mean \"fleet.State\"?"),
        ("{topics: t, schema: vehicle}", "needs the key \"message\""),
        ("{topics: t, format: cbro}", "did you mean \"cbor\"?"),
        ("{topics: t, format: avro}", "avro is not supported"),
        ("{topics: t}", "needs the key \"format\""),
        ("{topics: t, format: protobuf}", "needs the key \"schema\""),
        ("{topics: t, format: cbor, schema: units}", "needs a schema of type json"),
        ("{topics: t, format: sparkplug, schema: units}", "built in"),
        ("{topics: t, schema: order, message: M}", "only protobuf"),
        ("{topics: [], format: cbor}", "1 to 1000 topic filters"),
        ("{topics: 'a/#/b', format: cbor}", "not a valid topic filter"),
        ("{topics: $share/g/t, format: cbor}", "begins with $share/"),
        ("{topics: '${env:T}', format: cbor}", "the same on every node"),
        ("{topics: '${var:host}', format: cbor}", "the same on every node"),
    ])
    func `a wrong declaration is one error on its line`(declaration: String, expected: String) {
        let loaded = load(Self.schemas, "vars: {host: '${node:host}'}\npayloads: {p: \(declaration)}", env: ["T": "t"])
        let found = errors(loaded)
        #expect(
            found.count == 1 && found.allSatisfy { $0.hasPrefix("r2.yaml:2:") && $0.contains(expected) }, "\(found)")
        #expect(Array(loaded.broken.keys) == ["payload:p"])
    }

    @Test(arguments: [
        ("type: protobuf\n      source: |\n        syntax = \"proto3\";\n        message M { Nope a = 1; }", "7:21"),
        ("type: protobuf\n      source: |\n        syntax = \"proto3\";\n        import \"no.proto\";", "7:16"),
        ("type: json\n      source: |\n        {\"type\": \"object\",\n         \"required\": 3}", "7:10"),
        ("type: json\n      source:\n        type: object\n        required: 3", "7:9"),
        ("type: json\n      file: order.json", "5:13"),
    ])
    func `a schema's error is at its place in the rule file`(keys: String, place: String) {
        let found = errors(load("schema_registry:\n  schemas:\n    s:\n      \(keys)\n"))
        #expect(found.count == 1 && found.allSatisfy { $0.hasPrefix("r1.yaml:\(place): error FILE004") }, "\(found)")
    }

    @Test func `a keyword without effect is a warning`() {
        let loaded = load("schema_registry: {schemas: {s: {type: json, source: {then: false}}}}")
        #expect(loaded.problems.map { $0.headline.hasPrefix("r1.yaml:1:54: warning FILE004") } == [true])
        #expect(loaded.definition.payloads.schemas["s"] != nil)
    }

    @Test func `only the rules that need a broken schema are broken with it`() {
        let loaded = load(
            """
            schema_registry: {schemas: {s: {type: protobuf, source: "message {"}}}
            payloads: {p: {topics: "car/#", schema: s}}
            rules:
              reads: {sql: SELECT payload.a FROM "car/1"}
              names: {sql: "SELECT schema_decode('s', payload, 'M') AS m FROM \\"t\\""}
              forwards: {sql: SELECT payload FROM "car/1"}
              elsewhere: {sql: SELECT payload.a FROM "t"}
            """)
        #expect(loaded.broken.keys.sorted() == ["payload:p", "rule:names", "rule:reads", "schema:s"])
        #expect(loaded.definition.rules.map(\.id) == ["forwards", "elsewhere"])
        #expect(errors(loaded).allSatisfy { $0.contains("FILE004") })
    }

    @Test func `a rule's hash changes with the schemas and declarations that it may use`() {
        let rest = """
            payloads: {p: {topics: "car/#", schema: units}}
            rules:
              meets: {sql: SELECT payload.level FROM "car/1"}
              names: {sql: "SELECT schema_check('units', payload) AS ok FROM \\"t\\""}
              computes: {sql: "SELECT schema_check(username, payload) AS ok FROM \\"t\\""}
              other: {sql: "SELECT schema_check('order', payload) AS ok FROM \\"t\\""}
              plain: {sql: SELECT payload.a FROM "t"}
            """
        let before = load(Self.schemas, rest).definition
        let after = load(Self.schemas.replacing("uint32", with: "sint32"), rest).definition
        let changed = before.rules.filter { after.rule($0.id)?.content != $0.content }
        #expect(changed.map(\.id) == ["meets", "names", "computes"])
        let alone = load("rules: {plain: {sql: SELECT payload.a FROM \"t\"}}").definition
        #expect(alone.rules.first?.content == before.rule("plain")?.content)
    }

    @Test func `an unchanged schema is compiled once`() throws {
        let text = "payloads: {p: {topics: t, schema: order}}"
        let first = try #require(load(Self.schemas, text).definition.payloads.declarations.first?.validator)
        #expect(load(Self.schemas, text).definition.payloads.declarations.first?.validator === first)
    }

    @Test(arguments: [("a/#", "a", true), ("a/+/c", "+/b/#", true), ("a/b", "a/bc", false), ("#", "$SYS/a", false)])
    func `declarations that can match one topic are an error`(first: String, second: String, overlap: Bool) {
        let found = errors(
            load(
                "payloads: {a: {topics: '\(first)', format: cbor}}",
                "payloads: {b: {topics: '\(second)', format: json}}")
        )
        #expect(found.map { $0.contains("of the payload declaration \"a\" (r1.yaml:1)") } == (overlap ? [true] : []))
    }

    @Test func `of two sets' overlapping declarations, the one that rejects stays in any order`() {
        let sets = [
            set("payloads: {a: {topics: 't/#', format: cbor}}"),
            set("payloads: {b: {topics: t/1, format: json, on_invalid: reject}}"),
        ]
        for order in [sets, sets.reversed()] {
            let loaded = RuleFileLoader.load(order, Self.options)
            #expect(loaded.definition.payloads.declarations.map(\.name) == ["b"])
            #expect(Array(loaded.broken.keys) == ["payload:a"])
        }
    }

    @Test(arguments: ["*", "payload AS raw"])
    func `redaction withholds the payloads of a declaration that has lost an overlap`(fields: String) throws {
        let sets = [
            set("payloads: {a: {topics: 't/#', format: sparkplug}}"),
            set("payloads: {b: {topics: t/1, format: json, on_invalid: reject}}"),
        ]
        let resources = RuleFileLoader.load(sets, Self.options).definition.resources
        let sql = "SELECT \(fields) FROM \"t/#\""
        let rule = try #require(
            CompiledRule.compile(sql: sql, id: "r", options: CompileOptions(resources: resources)).rule)
        let redaction = Redaction(members: ["password"], userProperties: [], payloads: resources.payloads)
        for (topic, isStored) in [("t/1", true), ("t/2", false)] {
            let context = EvaluationContext(node: "n")
            let rows = RowList()
            let event = DictionaryEvent([
                ("topic", .string(Array(topic.utf8))), ("payload", .string(Array("hunter2".utf8))),
            ])
            _ = rule.evaluate(event, in: context, rows: rows)
            try #require(rows.count == 1)
            let output = OutputBuffer()
            _ = try ArchiveRowWriter.append(rows[0], at: 1, redaction: redaction, to: output, arena: context.arena)
            #expect(String(decoding: output.bytes, as: UTF8.self).contains("hunter2") == isStored)
            withExtendedLifetime((event, rule, output)) {}
        }
    }

    @Test func `another owner's version of a schema takes no declaration or validation away`() {
        let users = """
            payloads: {p: {topics: t, schema: units, message: Charge, on_invalid: reject}}
            schema_validation:
              validations:
                - {name: v, topics: u, strategy: all_pass, failure_action: drop,
                   checks: [{type: protobuf, schema: units, message_type: Charge}]}
            """
        let other = "schema_registry: {schemas: {units: {type: json, source: {type: object}}}}"
        let loaded = RuleFileLoader.load(
            [set(Self.schemas, users, except: ["schema:units"]), set(other)], Self.options)
        #expect(loaded.broken.isEmpty)
        #expect(loaded.definition.payloads.declarations.map(\.messageName) == ["units.Charge"])
        #expect(loaded.definition.validations.map(\.name) == ["v"])
    }

    @Test(arguments: [
        ("sql: SELECT payload.gone AS a FROM \"t\"", "SQL114"),
        ("sql: SELECT clientid FROM \"t\"\n    sustained: {when: payload.gone > 1, for: 1m}", "SQL114"),
        ("sql: SELECT * FROM \"t\"\n    actions: [{republish: {topic: u, payload: '${payload.gone}'}}]", "SQL114"),
        ("sql: SELECT schema_decode('units', payload, 'Gone') AS a FROM \"t\"", "SQL113"),
        ("sql: SELECT schema_decode('gone', payload) AS a FROM \"t\"", "SQL113"),
    ])
    func `a rule runs with a warning if another owner's schema lacks what it uses`(keys: String, code: String) {
        let declaration = "payloads: {p: {topics: t, schema: units}}"
        let rule = "version: 1\nrules:\n  r:\n    \(keys)\n"
        #expect(errors(load(Self.schemas, declaration, rule)).map { $0.contains(code) } == [true])
        let loaded = RuleFileLoader.load([set(Self.schemas, declaration), set(rule)], Self.options)
        #expect(loaded.definition.rules.map(\.id) == ["r"] && loaded.broken.isEmpty)
        #expect(loaded.missingColumns["rule:r"]?.map { $0.headline.contains("warning \(code)") } == [true])
    }

    @Test func `validations keep their order, and a disabled one is left out`() {
        let loaded = load(
            Self.schemas,
            """
            schema_validation:
              validations:
                - name: z
                  tags: [a]
                  topics: 'say/"hi"/#'
                  strategy: any_pass
                  failure_action: ignore
                  log_failure: {level: warning}
                  checks: [{type: sql, sql: "SELECT payload.a AS a WHERE a > 1"}, {type: json, schema: order}]
                - {name: off, enable: false, topics: t, strategy: all_pass, failure_action: drop,
                   checks: [{type: sql, sql: SELECT topic}]}
                - {name: a, topics: "#", strategy: all_pass, failure_action: drop, checks: [{type: sql, sql: SELECT topic}]}
            """)
        #expect(problems(loaded) == [])
        #expect(loaded.definition.validations.map(\.name) == ["z", "a"])
        #expect(loaded.definition.validations.map(\.onInvalid) == [.pass, .reject])
    }

    @Test(arguments: [
        ("{type: sql, sql: SELECT a FROM \"t\"}", "5:37: error SQL011: a check has no FROM"),
        ("{type: sql, sql: FOREACH payload.a}", "5:28: error SQL011: a check is a SELECT"),
        ("{type: sql, sql: SELECT qos WHERE uper(topic) = 'T'}", "5:45: error SQL101"),
        ("{type: sql, sql: SELECT lag(qos) AS q}", "has no windows or state"),
        ("{type: sql}", "needs the key \"sql\""),
        ("{type: avro, schema: order}", "avro is not supported"),
        ("{type: json, schema: units}", "needs a schema of type json"),
    ])
    func `a wrong check is located`(check: String, expected: String) {
        let text = """
            schema_validation:
              validations:
                - {name: v, topics: t, strategy: all_pass, failure_action: drop,
                   checks: [
                      \(check)]}
            """
        let loaded = load(Self.schemas, text)
        #expect(errors(loaded).map { $0.contains(expected) } == [true], "\(errors(loaded))")
        #expect(Array(loaded.broken.keys) == ["validation:v"])
    }
}
