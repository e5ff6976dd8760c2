import RuleEngine
import Testing

struct JQIntegerTests {
    /// `a` and `b` round to the same double.
    private static let payload = """
        {"a":1234567890123456789,"b":1234567890123456790,"min":-9223372036854775808,"round":1000000000000000000,
         "edge":9007199254740992,"float":1.2345678901234568e17,"n":7,"text":"1234567890123456789 \\" 1"}
        """

    @Test func `integers beyond 2^53 stay exact where jq copies them or does not need their last digits`() throws {
        let bench = RuleBench()
        for (program, results) in [
            (".a, .b", "1234567890123456789,1234567890123456790"),
            ("{min, n}", #"{"min":-9223372036854775808,"n":7}"#), (".round", "1000000000000000000"),
            (".edge", "9007199254740992"), (".float + 0", "123456789012345680"), (".n + 1", "8"),
            (".text", #""1234567890123456789 \" 1""#), (".a / 1e9 | floor", "1234567890"),
            ("1700000000123 * 1000000", "1700000000123000000"), (".a / 1e9", "1234567890.1234567"),
        ] {
            let result = try bench.run("SELECT jq('\(program)', payload) AS r FROM t", payload: Self.payload)
            #expect(result == .rows([#"{"r":[\#(results)]}"#]), "\(program)")
        }
    }

    /// libjq 1.6 holds every number as a double. 1.7 keeps the text of a number until it computes with it.
    @Test(
        arguments: [
            (".a == .b", "false", nil),
            ("select(.a == 1234567890123456788) | .n", "", nil),
            (".float", "123456789012345680.0", "123456789012345680"),
        ] as [(String, String, String?)])
    func `a comparison is exact or raises, by the version of libjq`(
        program: String, withText: String, withDoubles: String?
    ) throws {
        let bench = RuleBench()
        let keepsText =
            try bench.run("SELECT jq('tojson', '1.50') AS r FROM t", payload: "{}") == .rows([#"{"r":["1.50"]}"#])
        let result = try bench.run("SELECT jq('\(program)', payload) AS r FROM t", payload: Self.payload)
        if let results = keepsText ? withText : withDoubles {
            #expect(result == .rows([#"{"r":[\#(results)]}"#]))
        } else {
            #expect(result == .failed("bad_argument"))
        }
    }

    @Test func `a result that depends on a rounded integer raises`() throws {
        let bench = RuleBench()
        for program in [
            ".a + 1", ".a | tostring", ".b - .a", "tojson", ".text[:19] | tonumber", "pow(2; 60)",
        ] {
            let result = try bench.run("SELECT jq('\(program)', payload) AS r FROM t", payload: Self.payload)
            #expect(result == .failed("bad_argument"), "\(program)")
        }
    }
}
