import ConfigSchema
import RuleEngine
import RuleTools
import Testing

@testable import RuleFiles

struct TransformationTests {
    private static let input = """
        {topic: t/1, clientid: c1, qos: 1, client_attrs: {site: north}, user_properties: {a.b: c},
         payload: {n: 7, s: 文本, none: null, o: {k: 1}, list: [1, 2], 温度: 21.5}}
        """.replacing("\n", with: "")

    /// - Parameter entries: flow mappings without their braces.
    private func file(_ entries: String..., version: Int = 2, before: String = "") -> String {
        let items = entries.enumerated().map { index, entry in
            let action = entry.contains("failure_action") ? "" : "failure_action: drop, "
            return "    - {name: t\(index + 1), topics: 't/#', \(action)\(entry)}\n"
        }
        return "version: \(version)\n\(before)message_transformation:\n  transformations:\n" + items.joined()
    }

    private func test(_ expect: String, input: String = input) -> String {
        "tests: [{input: \(input), expect: \(expect)}]"
    }

    private func set(_ key: String, _ value: String) -> String { "operations: [{key: \(key), value: \"\(value)\"}]" }

    /// Without a test's place.
    private func outcome(_ text: String) -> [String] {
        let results = RuleTestRunner.run(sources([text]))
        #expect(!results.isEmpty)
        return results.flatMap(\.failures).map(\.message)
    }

    @Test(arguments: [
        ("clientid", "c1"), ("username", "''"), ("payload.none", "null"), ("concat('a', payload.none)", "a"),
        ("timestamp", "1767225600000"),
        ("payload.温度", "21.5"), ("payload.o", "{k: 1}"), ("client_attrs.site", "north"), ("user_property.a.b", "c"),
        ("true", "true"), ("+5", "5"), ("'a b'", "a b"), ("[qos, retain]", "[1, false]"),
        ("concat([topic, '/', payload.n, payload.s])", "t/1/7文本"), ("nth(3, tokens(topic, '/'))", "''"),
        ("nth('2', tokens(topic, '/'))", "'1'"), ("coalesce(payload.x, payload.none, 'd')", "d"),
        ("coalesce([payload.x, payload.list])", "[1, 2]"), ("coalesce(tokens(topic, '/'))", "t"),
        ("iif(num_gt(payload.n, 6.5), 'hot', 'cold')", "hot"), ("iif(payload.x, 1, 2)", "2"),
        ("is_empty(payload.x)", "true"), ("not(str_lt('a', 'b'))", "false"), ("str_eq(payload.n, '7')", "true"),
        ("any_to_str(payload.n)", "'7'"), ("int2hexstr(255)", "FF"), ("hash_to_range(clientid, 1, 1000)", "515"),
        ("map_to_range(clientid, 0, 6)", "4"), ("map_to_range(payload.n, 10, 14)", "12"), ("rand_int(1)", "1"),
        ("strlen(rand_str(9))", "9"), ("json_encode(payload.o)", #"'{"k":1}'"#), ("json_decode('[1]')", "[1]"),
        ("maps.get('x', payload.o, 0)", "0"), ("maps.put('j', 2, payload.o)", "{k: 1, j: 2}"),
        ("maps.with(['n', 'x'], payload)", "{n: 7}"), ("maps.remove('k', payload.o)", "{}"),
        ("maps.merge(payload.o, maps.new())", "{k: 1}"), ("lists.member(2, payload.list)", "true"),
        ("format_date('millisecond', '+08:00', '%H:%M', timestamp)", "'08:00'"),
    ])
    func `an expression's value`(expression: String, value: String) {
        let operations = """
            operations: [{key: payload.v, value: "\(expression)"}, {key: payload, value: "maps.with(['v'], payload)"}]
            """
        #expect(outcome(file("\(operations), \(test("{published: {payload: {v: \(value)}}}"))")) == [])
    }

    @Test(arguments: [
        ("topic", "concat([client_attrs.site, '/', topic])", "{topic: north/t/1}"), ("qos", "'2'", "{qos: 2}"),
        ("qos", "payload.o.k", "{qos: 1}"), ("retain", "true", "{retain: true}"),
        ("user_property.n", "payload.n", "{user_properties: {n: '7', a.b: c}}"),
        ("payload", "payload.o", "{payload: {k: 1}}"), ("payload", "concat([qos, '!'])", "{payload: '1!'}"),
        ("payload", "timestamp", "{payload: '1767225600000'}"),
        ("payload", "maps.with(['n'], payload)", "{payload: {n: 7}}"),
    ])
    func `what an operation sets`(key: String, value: String, published: String) {
        #expect(outcome(file("\(set(key, value)), \(test("{published: \(published)}"))")) == [])
    }

    @Test(arguments: [
        ("topic", "payload.x", "cannot set topic: payload.x has no value"),
        ("topic", "payload.o", "cannot set topic: the value is of the type object, not text"),
        ("topic", "username", "the new topic is empty or has a wildcard"),
        ("topic", "'a/+'", "the new topic is empty or has a wildcard"),
        ("topic", "'$SYS/a'", "the new topic begins with $"),
        ("topic", "'$delayed/5/a'", "the new topic begins with $"),
        ("topic", "hexstr2bin('ff')", "cannot set topic: the value is too long, is not UTF-8, or has a null character"),
        ("user_property.a", "pad('', 70000)", "cannot set user_property.a: the value is too long"),
        ("qos", "payload.n", "cannot set qos: the value is not 0, 1 or 2"),
        ("retain", "payload.n", "cannot set retain: the value is neither true nor false"),
        ("payload.n.x", "1", "cannot set payload.n.x: its parent is of the type integer, not an object"),
        ("payload.x", "int(payload.s)", "cannot set payload.x: int fails for its arguments (string)"),
        ("payload", "json_decode(payload)", "the payload is not encoded; set payload_encoder"),
    ])
    func `a failure names its operation and quotes no value`(key: String, value: String, reason: String) {
        let found = outcome(file("\(set(key, value)), \(test("{passes: [false]}"))"))
        #expect(found.count == 1 && found[0].contains("the transformation t1 has failed: \(reason)"), "\(found)")
    }

    @Test(arguments: [
        ("username", nil as String?), ("upper(clientid)", nil), ("client_attrs.site", nil),
        ("coalesce(username, 'guest')", nil), ("maps.get('site', client_attrs)", nil),
        ("client_attrs.floor", "first"), ("replace(username, '/', '_')", "ann_lab"),
        ("nth(2, tokens(clientid, '/'))", "7"),
    ])
    func `a slash in a name adds no level to the topic`(name: String, level: String?) {
        let input =
            "{topic: t/1, username: ann/lab, clientid: c/7, client_attrs: {site: a/b, floor: first}, payload: {}}"
        let expect = level.map { "{published: {topic: u/\($0)/t/1}}" } ?? "{error: transformation_failed}"
        let operations = set("topic", "concat(['u/', \(name), '/', topic])")
        #expect(outcome(file("\(operations), \(test(expect, input: input))")) == [])
    }

    @Test func `a value that doubles with each operation ends at the limit`() {
        let operations = Array(repeating: "{key: payload.a, value: '[payload, payload]'}", count: 200)
        let entry = "operations: [\(operations.joined(separator: ", "))], \(test("{error: transformation_failed}"))"
        #expect(outcome(file(entry)) == [])
    }

    @Test func `ignore undoes only the failed transformation, and all match the original topic`() {
        let failing = "operations: [{key: qos, value: '0'}, {key: topic, value: payload.x}], failure_action: ignore"
        let expect = "{error: transformation_failed, published: {topic: out/t/1/last, qos: 1}}"
        let text = file(
            set("topic", "concat('out/', topic)"), failing, "\(set("topic", "concat(topic, '/last')")), \(test(expect))"
        )
        #expect(outcome(text) == [])
    }

    @Test func `a payload may stay decoded between transformations`() {
        let first = "payload_decoder: {type: json}, payload_encoder: {type: none}, \(set("payload", "payload.o"))"
        let second = "payload_decoder: {type: none}, payload_encoder: {type: cbor}, \(set("payload.j", "2"))"
        let text = file(
            "\(first), \(test("{published: {payload: {k: 1}}}"))",
            "\(second), \(test("{published: {payload: {hex: a2616a02616b01}}}"))")
        #expect(outcome(text) == [])
    }

    @Test func `an ignored failure keeps the changes to a payload that it should have encoded`() {
        let first = "payload_decoder: {type: json}, payload_encoder: {type: none}, \(set("payload.by", "clientid"))"
        let second = "payload_encoder: {type: json}, \(set("payload.x", "payload.missing")), failure_action: ignore"
        let check = test(
            "{error: transformation_failed, published: {payload: {by: test}}}", input: "{payload: {by: boss}}")
        #expect(outcome(file(first, "\(second), \(check)")) == [])
    }

    @Test func `a payload that is only read keeps its bytes`() {
        let check = test(
            #"{published: {topic: '1', payload: '{ "b": 1.50, "a": 1 }'}}"#,
            input: #"{payload: '{ "b": 1.50, "a": 1 }'}"#)
        #expect(outcome(file("\(set("topic", "payload.a")), \(check)")) == [])
    }

    @Test func `a deletion of a retained message follows the topic, and stays empty`() {
        let operations = "operations: [{key: payload.a, value: qos}, {key: topic, value: \"concat('out/', topic)\"}]"
        let check = test(
            "{published: {topic: out/t/1, payload: '', retain: true}}", input: "{topic: t/1, retain: true}")
        #expect(outcome(file("\(operations), \(check)")) == [])
    }

    @Test func `a deletion gets its flag and its user properties, but no topic from its payload`() {
        let input = "{topic: t/1, retain: true, user_properties: {who: admin, what: forged}}"
        let operations = """
            operations: [{key: user_property.who, value: clientid}, {key: user_property.what, value: payload.a}, \
            {key: retain, value: false}]
            """
        let check = test("{published: {retain: false, user_properties: {who: test, what: ''}}}", input: input)
        #expect(outcome(file("\(operations), \(check)")) == [])
        let failing = test("{error: transformation_failed}", input: input)
        #expect(outcome(file("\(set("topic", "coalesce(payload.site, 'unknown')")), \(failing)")) == [])
    }

    @Test func `protobuf is read by its schema or by the topic's declaration`() {
        let schema = """
            schema_registry:
              schemas:
                s: {type: protobuf, source: 'syntax = "proto3"; message M { int32 n = 1; string by = 2; int32 zero = 3; }'}

            """
        let operations = "operations: [{key: payload.by, value: clientid}, {key: qos, value: payload.zero}]"
        let check = test(
            "{published: {qos: 0, payload: {n: 7, by: test, zero: 0}}}", input: "{topic: t/1, qos: 1, payload: {n: 7}}")
        let declared = schema + "payloads: {p: {topics: 't/#', schema: s}}\n"
        #expect(outcome(file("\(operations), \(check)", before: declared)) == [])
        let codecs = "payload_decoder: {type: protobuf, schema: s, message_type: M}, payload_encoder: {type: json}"
        #expect(outcome(file("\(codecs), \(operations), \(check)", before: schema)) == [])
    }

    @Test func `a rule's test gives it the result`() {
        let rule = """
            rules:
              r:
                sql: SELECT payload.by AS sender FROM "out"
                tests:
                  - {input: {topic: t/1, payload: {}}, expect: {output: {sender: test}}}
                  - {input: {topic: out, payload: {by: x}}, expect: {output: {sender: x}}}

            """
        let operations = "operations: [{key: payload.by, value: clientid}, {key: topic, value: \"'out'\"}]"
        #expect(outcome(file(operations, before: rule)) == [])
    }

    @Test func `a test that expects another result fails`() {
        #expect(
            outcome(file("\(set("qos", "0")), \(test("{published: {qos: 1}}"))")) == ["message 1.qos is 0, expected 1"])
        let elsewhere = test("{published: []}", input: "{topic: u}")
        #expect(outcome(file("\(set("qos", "0")), \(elsewhere)")) == ["each input must be a message on t/#"])
    }

    @Test(arguments: [
        ("operations: [{key: clientid, value: qos}]", "a transformation cannot set \"clientid\""),
        ("operations: [{key: payload..a, value: qos}]", "a transformation cannot set \"payload..a\""),
        ("operations: [{key: topic, value: clientId}]", "\"clientId\" is not a variable"),
        ("operations: [{key: topic, value: 'a/b'}]", "expected the end before \"/b\""),
        ("operations: [{key: topic, value: '${clientid}'}]", "expected a variable, a function or a 'quoted' text"),
        ("operations: [{key: topic, value: 'lowr(topic)'}]", "\"lowr\" is not a function; did you mean `lower`?"),
        ("operations: [{key: topic, value: 'iif(topic)'}]", "iif does not take 1 argument"),
        ("operations: [{key: topic, value: 'kv_store_get(topic)'}]", "\"kv_store_get\" is not a function"),
        ("payload_decoder: {type: avro, schema: s}", "avro is not supported"),
        ("payload_encoder: {type: protobuf, schema: s}", "the schema \"s\" is not defined"),
        ("payload_decoder: {type: json}", "the payload stays decoded"),
    ])
    func `a mistake is found when the file loads`(entry: String, message: String) {
        let found = problems(load(file(entry)))
        #expect(found.count == 1 && found[0].hasPrefix("r1.yaml:4:") && found[0].contains(message), "\(found)")
    }

    @Test func `version 1 has EMQX's booleans and nulls, and only warns of an unknown variable`() {
        let operations = "operations: [{key: payload.ok, value: true}, {key: payload.n, value: payload.n}]"
        let check = test("{published: {payload: {ok: 'true', n: ''}}}", input: "{payload: {n: null}}")
        #expect(outcome(file("\(operations), \(check)", version: 1)) == [])
        let loaded = load(file(set("topic", "missing.name"), version: 1))
        #expect(loaded.isValid && problems(loaded).count == 1)
    }

    @Test func `without its schema, a committed transformation fails its messages`() throws {
        let files = sources([file("payload_decoder: {type: protobuf, schema: gone}, payload_encoder: {type: json}")])
        let set = RuleFileSet(sources: files, accepted: ["transformation:t1"], isFromAPI: true)
        let loaded = RuleFileLoader.load([set], RuleFileLoader.LoadOptions(environment: Environment(variables: [:])))
        #expect(Array(loaded.broken.keys) == ["transformation:t1"])
        let trial = try #require(TransformationTrial(of: "t1", in: loaded.definition))
        let input = try #require(YAMLParser.parse(SourceFile(name: "input", text: "{topic: t}")).documents.first)
        let failure = #expect(throws: TransformationTrial.Failure.self) {
            try trial.dryRun(input, in: EvaluationContext(node: "n"))
        }
        #expect(failure?.description.hasSuffix("the schema or its message type no longer exists") == true)
    }

    @Test func `the files decide the order, whichever node owns a transformation`() {
        let line = ["z", "b", "m"].map { "{name: \($0), topics: t, failure_action: drop}" }.joined(separator: ", ")
        let text = "message_transformation: {transformations: [\(line)]}"
        let sets = [("/b/r.yaml", ["z", "m"]), ("/a/r.yaml", ["b"])].map { path, owned in
            RuleFileSet(
                sources: [SourceFile(name: path, text: text)], accepted: Set(owned.map { "transformation:\($0)" }))
        }
        let loaded = RuleFileLoader.load(sets, RuleFileLoader.LoadOptions(environment: Environment(variables: [:])))
        #expect(loaded.definition.transformations.map(\.name) == ["z", "b", "m"])
        let swapped = file("", "").replacing("t1", with: "t0").replacing("t2", with: "t1").replacing("t0", with: "t2")
        #expect(load(swapped).definition.hash != load(file("", "")).definition.hash)
    }
}
