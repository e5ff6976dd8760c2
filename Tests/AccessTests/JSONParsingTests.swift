import FoundationEssentials
import JSONTree
import Testing

/// Tokens, user files and the answers of HTTP authenticators are read as `JSONValue`.
struct JSONParsingTests {
    static let values: [(String, JSONValue)] = [
        (
            " { \"a\" : [ true , false , null ] }\r\n\t",
            .object(["a": .array([.boolean(true), .boolean(false), .null])])
        ),
        (#"{"a":1,"a":[2,],}"#, .object(["a": .array([.integer(2)])])),
        (#""\"\\\/\b\f\n\r\t\u00e9\uD83D\ude00漢""#, .string("\"\\/\u{8}\u{C}\n\r\té😀漢")),
        ("-0", .integer(0)), ("1E+3", .integer(1000)), ("-2.5e-1", .number(-0.25)),
        ("9007199254740993.0", .integer(9_007_199_254_740_993)), ("-9223372036854775808", .integer(.min)),
        ("9223372036854775808", .number(0x1p63)),
    ]

    @Test(arguments: values) func `valid JSON is read`(text: String, value: JSONValue) {
        #expect(JSONValue(Array(text.utf8)) == value)
    }

    @Test(arguments: [
        "", "1 2", "01", "-", "1.", ".5", "1e", "+1", "1e999", "tru", "[,]", "[1", "[1 2]", #"{"a"}"#, "{a:1}", #""a"#,
        "\"\n\"", #""\x""#, #""\u12""#, #""\ud83d""#, #""\ude00""#, #""\ud83d\u0041""#,
    ])
    func `invalid JSON is rejected`(text: String) {
        #expect(JSONValue(Array(text.utf8)) == .none)
    }

    @Test func `invalid UTF-8 is rejected`() {
        #expect(JSONValue([0x22, 0xC3, 0x22]) == .none)
    }

    @Test(arguments: [512, 513, 100_000]) func `nesting ends at 512 levels`(depth: Int) {
        let text = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
        #expect((JSONValue(Array(text.utf8)) != .none) == (depth == 512))
    }

    @Test(arguments: [String.Encoding.utf8, .utf16BigEndian, .utf16LittleEndian, .utf32BigEndian], ["", "\u{FEFF}"])
    func `only UTF-8 is read, with or without a byte order mark`(encoding: String.Encoding, mark: String) throws {
        let bytes = try #require((mark + #"["é"]"#).data(using: encoding))
        #expect((JSONValue(Array(bytes)) == .array([.string("é")])) == (encoding == .utf8))
    }
}
