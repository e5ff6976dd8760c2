import RuleEngine
import Testing

@Suite struct `JSON Schema faults` {
    private static let shapes = """
        {"oneOf": [
          {"properties": {"kind": {"const": "circle"}, "radius": {"type": "number"}}, "required": ["radius"]},
          {"properties": {"kind": {"const": "box"}, "width": {"minimum": 1}}, "required": ["width"]}]}
        """

    private static let cases: [(String, String, String)] = [
        (
            #"{"properties": {"items": {"items": {"properties": {"qty": {"minimum": 1}}}}}}"#,
            #"{"items": [{"qty": 1}, {"qty": 0}]}"#, "items[2].qty: must be at least 1"
        ),
        (#"{"properties": {"a": {"required": ["id", "to"]}}}"#, #"{"a": {"id": 1}}"#, "a.to: is required"),
        (#"{"additionalProperties": false}"#, #"{"pin": "secret"}"#, "pin: is not allowed"),
        (
            #"{"allOf": [{"properties": {"a": {}}}], "unevaluatedProperties": false}"#, #"{"a":1,"b":2}"#,
            "b: is not allowed"
        ),
        (#"{"type": ["string", "integer", "null"]}"#, "1.5", "must be a string, an integer or null"),
        (#"{"enum": ["on", "off"]}"#, #""secret""#, #"must be one of "off", "on""#),
        (#"{"maxLength": 1}"#, #""éé""#, "must have at most 1 character"),
        (#"{"pattern": "^a"}"#, #""secret""#, "must match the pattern ^a"),
        (#"{"uniqueItems": true}"#, #"[{"a": 1}, 2, {"a": 1.0}]"#, "[3]: must differ from item 1"),
        (#"{"propertyNames": {"maxLength": 2}}"#, #"{"abc": 1}"#, "abc: its name must have at most 2 characters"),
        (#"{"dependentRequired": {"a": ["b"]}}"#, #"{"a": 1}"#, #"b: is required where "a" is present"#),
        (#"{"minimum": 0, "exclusiveMinimum": true}"#, "0", "must be greater than 0"),
        (#"{"if": {"minimum": 10}, "then": {"multipleOf": 5}}"#, "11", "must be a multiple of 5"),
        (#"{"anyOf": [{"type": "string"}, {"type": "null"}]}"#, "1", "must be a string or null"),
        (#"{"anyOf": [{"type": "null"}, {"required": ["a"]}]}"#, "{}", "a: is required"),
        (
            #"{"anyOf": [{"required": ["a"]}, {"required": ["b"]}]}"#, "{}",
            "a: is required (in the closest alternative)"
        ),
        (#"{"oneOf": [{"const": 1}, {"const": 2}]}"#, "3", "must be one of 1, 2"),
        (#"{"oneOf": [{}, {"minimum": 1}]}"#, "3", "must match one alternative of `oneOf`, and matches both 1 and 2"),
        (shapes, #"{"kind": "box", "radius": 1, "width": 0}"#, "width: must be at least 1"),
        (shapes, #"{"kind": "secret"}"#, #"kind: must be one of "circle", "box""#),
    ]

    @Test(arguments: cases)
    func `a fault has the path and the keyword in words`(schema: String, payload: String, fault: String) throws {
        #expect(try JSONSchemaValidator.compiled(schema).verdict(on: payload) == fault)
    }

    private static let numbers: [(String, [String], [String])] = [
        (#"{"multipleOf": 0.01}"#, ["19.99", "-0.07", "1e300", "18446744073709551617"], ["19.999", "1e-300"]),
        (#"{"multipleOf": 0.1}"#, ["0.3", "1234567890123456.5"], ["0.30000000000000004"]),
        (#"{"multipleOf": 3}"#, ["3e22", "18446744073709551615", "-9.0"], ["1e22", "18446744073709551616"]),
        (#"{"multipleOf": 100000000000000000000}"#, ["0", "3e20", "200000000000000000000"], ["1e19", "5"]),
        (#"{"type": "integer"}"#, ["1.0", "1e30", "123456789012345678901234567890"], ["1.5"]),
        (#"{"maximum": 9007199254740992.0}"#, ["9007199254740992", "-99999999999999999999"], ["9007199254740993"]),
        (#"{"maximum": 18446744073709551615}"#, ["18446744073709551615", "0.5"], ["18446744073709551616", "2e19"]),
        (#"{"minimum": -18446744073709551615}"#, ["-18446744073709551614", "-1"], ["-18446744073709551616"]),
        (#"{"minimum": -1e30, "maximum": 1e30}"#, ["9223372036854775807", "-9223372036854775808"], ["2e30"]),
        (#"{"uniqueItems": true}"#, ["[9007199254740993, 9007199254740992.0]"], ["[1e20, 100000000000000000000]"]),
    ]

    @Test(arguments: numbers) func `numbers are exact`(schema: String, valid: [String], invalid: [String]) throws {
        let validator = try JSONSchemaValidator.compiled(schema)
        #expect((valid + invalid).filter { validator.verdict(on: $0) == nil } == valid)
    }

    /// Patterns and texts as they stand in JSON strings.
    private static let patterns: [(String, [String], [String])] = [
        ("^a$", ["a"], [#"a\n"#]),
        ("^.$", ["é", "🐲"], [#"\r"#, #"\u2028"#, "ab"]),
        (#"^\\s[\\s]\\S[\\S]$"#, [#"\u00a0\ufeffaé"#], [#"\u0085 aa"#, #"  a\u2003"#]),
        (#"^\\d\\w$"#, ["1a"], ["٣a", "1é"]),
        (#"^\\u00e9\\u{1F432}\\uD83D\\uDC32$"#, ["é🐲🐲"], ["e🐲🐲"]),
        (#"^[\\w-.]+$"#, ["a-b.c"], ["a,b"]),
        (#"^[.a.][[]$"#, [".["], ["b["]),
        ("^[^][]?$", [#"\n"#], ["", "ab"]),
        (#"^(a)?\\1b$"#, ["b", "aab"], ["ab"]),
        (#"^(?<x>a)?\\k<x>b$"#, ["b", "aab"], ["ab"]),
        (#"^\\p{Script=Greek}\\P{Uppercase_Letter}[$]\\$"#, ["αa$$"], ["aa$$", "αA$$"]),
    ]

    @Test(arguments: patterns)
    func `patterns mean what they do in ECMA-262`(pattern: String, valid: [String], invalid: [String]) throws {
        let validator = try JSONSchemaValidator.compiled(#"{"pattern": "\#(pattern)"}"#)
        #expect((valid + invalid).filter { validator.verdict(on: "\"\($0)\"") == nil } == valid)
    }
}

@Suite struct `JSON Schema bounds` {
    /// `$defs` of which each applies the next one twice, and then the given keywords.
    private func doubling(_ keyword: String, count: Int, and rest: String = "") -> String {
        let links = (0..<count).map { index in
            let next = ##"{"$ref": "#/$defs/\##(index + 1)"}"##
            return #""\#(index)": {"\#(keyword)": [\#(next), \#(next)]}"#
        }
        let last = #""\#(count)": {"type": "object", "required": ["a"], "properties": {"a": {}}}"#
        return
            ##"{"allOf": [{"$ref": "#/$defs/0"}], \##(rest) "$defs": {\##(links.joined(separator: ",")), \##(last)}}"##
    }

    @Test func `a schema with exponentially many ways is decided`() throws {
        #expect(try JSONSchemaValidator.compiled(doubling("allOf", count: 60)).verdict(on: #"{"a": 1}"#) == nil)
        let validator = try JSONSchemaValidator.compiled(doubling("anyOf", count: 60))
        #expect(validator.verdict(on: "{}") == "a: is required (in the closest alternative)")
        if case .object(_, _, .forbidden) = validator.type { Issue.record("Other members are possible.") }
    }

    @Test func `work beyond the limit makes a message invalid`() throws {
        let schema = doubling("anyOf", count: 60, and: #""unevaluatedProperties": false,"#)
        #expect(try JSONSchemaValidator.compiled(schema).verdict(on: #"{"a": 1}"#)?.hasSuffix("steps per MiB") == true)
    }

    @Test func `subschemas nest as deep as JSON does, and no deeper than the limit`() throws {
        let list = ##"{"anyOf": [{"type": "null"}, {"type": "array", "items": {"$ref": "#"}}]}"##
        let deep = String(repeating: "[", count: 128) + "null" + String(repeating: "]", count: 128)
        #expect(try JSONSchemaValidator.compiled(list).verdict(on: deep) == nil)
        let chain = try JSONSchemaValidator.compiled(doubling("allOf", count: 600))
        #expect(chain.verdict(on: "{}")?.hasSuffix("512 nested subschemas") == true)
    }

    @Test func `a long array is searched for duplicates within the limit`() throws {
        let validator = try JSONSchemaValidator.compiled(#"{"uniqueItems": true}"#)
        let items = (1...50_000).map(String.init).joined(separator: ",")
        #expect(validator.verdict(on: "[\(items),7]") == "[50001]: must differ from item 7")
    }

    @Test func `patterns are bounded one by one and together`() throws {
        let validator = try JSONSchemaValidator.compiled(#"{"items": {"pattern": "^(a+)+$"}}"#)
        #expect(validator.verdict(on: #"["\#(String(repeating: "a", count: 60))!"]"#)?.hasSuffix("step limit") == true)
        let many = "[" + Array(repeating: #""aaaa""#, count: 2000).joined(separator: ",") + "]"
        #expect(validator.verdict(on: many) == nil)
        #expect(validator.verdict(on: many, clock: .manual(step: 10_000_000))?.contains("CPU time") == true)
    }
}
