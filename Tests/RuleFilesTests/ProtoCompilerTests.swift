import Buffers
import RuleEngine
import RuleFiles
import Testing

@Suite struct ProtoCompilerTests {
    private static let proto3 = "syntax = \"proto3\";\n"

    private func compile(_ main: String, _ others: [String: String] = [:]) throws(ProtoCompiler.Failure)
        -> ProtobufSchema
    {
        var files = others.mapValues { Array($0.utf8) }
        files["main.proto"] = Array(main.utf8)
        return try ProtoCompiler.compile(main: "main.proto", files: files)
    }

    /// The first problem, or nothing.
    private func problem(_ main: String, _ others: [String: String] = [:]) -> String {
        do { _ = try compile(main, others) } catch {
            return error.problems.prefix(1).map { "\($0.file):\($0.line):\($0.column): \($0.message)" }.joined()
        }
        return ""
    }

    private func decode(_ payload: [UInt8], as name: String, in schema: ProtobufSchema) throws -> String {
        let codec = try #require(schema.codec(named: name))
        let arena = Arena()
        let output = OutputBuffer()
        try payload.withUnsafeBytes { _ = try JSON.append(try codec.decode($0, in: arena), to: output) }
        return withExtendedLifetime((arena, codec)) { output.description }
    }

    @Test func `well-known types are built in, and the file's own messages come first`() throws {
        let text = """
            package p; import "google/protobuf/timestamp.proto"; import public "a" ".proto"; // import "no.proto";
            message M { google.protobuf.Timestamp at = 1; map<string, A> all = 2; message Inner {} }
            """
        #expect(ProtoCompiler.imports(of: Array(text.utf8)) == ["a.proto"])
        let schema = try compile(Self.proto3 + text, ["a.proto": "message A {}"])
        #expect(schema.messageNames == ["p.M", "p.M.Inner", "A", "google.protobuf.Timestamp"])
        #expect(schema.topLevelNames == ["p.M"])
        #expect(try decode([0x0A, 2, 8, 5], as: "M", in: schema) == #"{"all":{},"at":{"nanos":0,"seconds":5}}"#)
    }

    @Test func `a copy of a well-known type takes its place`() throws {
        let copy = Self.proto3 + "package google.protobuf; message Empty { bool own = 1; }"
        let schema = try compile(#"import "google/protobuf/empty.proto";"#, ["google/protobuf/empty.proto": copy])
        #expect(try decode([], as: "Empty", in: schema) == #"{"own":false}"#)
    }

    @Test func `custom options, newer options and services are accepted`() throws {
        let options = """
            import "google/protobuf/descriptor.proto";
            message Limits { optional int32 max_size = 1; }
            extend google.protobuf.FieldOptions { optional Limits nanopb = 1010; }
            """
        let text = """
            import "nanopb.proto";
            message M { string s = 1 [(nanopb).max_size = 40, debug_redact = true]; }
            service S { rpc Call(M) returns (Elsewhere); }
            """
        let schema = try compile(Self.proto3 + text, ["nanopb.proto": options])
        #expect(try decode([0x0A, 1, 0x41], as: "M", in: schema) == #"{"s":"A"}"#)
    }

    @Test func `an extension is a field of its message`() throws {
        let text = """
            package p; message M { optional int32 a = 1; extensions 5 to 9; }
            extend M { optional int32 a = 5; optional int32 b = 6; }
            """
        #expect(try decode([8, 1, 0x28, 2, 0x30, 3], as: "M", in: compile(text)) == #"{"[p.a]":2,"a":1,"b":3}"#)
    }

    @Test func `a column counts characters, also with CRLF`() {
        let text = Self.proto3 + "// 电池\r\nmessage M {\r\n\t/* 电 */ Foo a = 1;\r\n}"
        #expect(problem(text) == #"main.proto:4:10: "Foo" is not defined"#)
    }

    @Test(arguments: [
        ("message M { int32 a = 1\n}", "", #"main.proto:3:1: expected ";""#),
        ("message M { map<string, Foo> a = 1; }", "", #"main.proto:2:13: "Foo" is not defined"#),
        (#"import "b.proto";"#, "", #"main.proto:2:8: the imported file "b.proto" is missing"#),
        (#"import "a.proto";"#, "message A { B b = 1; }", #"a.proto:2:13: "B" is not defined"#),
        (
            #"import "a.proto";"#, #"import "main.proto";"#,
            "a.proto:2:8: the imports form a cycle: main.proto -> a.proto -> main.proto"
        ),
    ])
    func `a problem has its file, line and column`(main: String, imported: String, expected: String) {
        #expect(problem(Self.proto3 + main, ["a.proto": Self.proto3 + imported]) == expected)
    }

    @Test func `an edition is refused with the next step`() {
        #expect(problem(#"edition = "2023";"#).hasPrefix(#"main.proto:1:1: editions are not supported; write `syntax"#))
    }

    @Test func `deep and large input ends at a limit`() {
        for level in ["message M {", "message M { optional X a = 1 [default = }];"] {
            #expect(problem(String(repeating: level, count: 20_000)).hasSuffix("nested deeper than 30 levels"))
        }
        let chain = Dictionary(uniqueKeysWithValues: (1...100).map { ("\($0)", "import \"\($0 + 1)\";") })
        #expect(problem(#"import "1";"#, chain).hasSuffix("imports are nested deeper than 64 files"))
        #expect(
            problem("message M { reserved \(String(repeating: "1,", count: 2_000)) 1; }").contains("too many reserved"))
        #expect(problem("package \(String(repeating: "a.", count: 300))a;").hasSuffix("longer than 500 bytes"))
        #expect(problem(String(repeating: " ", count: (2 << 20) + 1)).contains("limit of 2 MiB"))
    }
}
