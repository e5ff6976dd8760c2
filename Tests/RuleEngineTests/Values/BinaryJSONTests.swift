import Buffers
import RuleEngine
import Testing

@Suite struct BinaryJSONTests {
    private let bench = Workbench()

    private func bytes(_ hex: String) throws -> Bytes {
        let digits = hex.compactMap(\.hexDigitValue)
        return try bench.bytes(stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) })
    }

    /// The value as JSON, or the fault. The check has to agree.
    private func decoded(_ hex: String, _ codec: any PayloadCodec) throws -> String {
        let payload = try bytes(hex)
        let fault = failure { _ = try codec.decode(payload, in: bench.arena) }
        #expect(failure { try codec.check(payload, in: bench.arena) } == fault)
        if let fault { return PayloadFault(fault).description }
        return try bench.encoded(try codec.decode(payload, in: bench.arena))
    }

    private func encoded(_ value: Value, _ codec: any PayloadCodec) -> String {
        let digits = OutputBuffer()
        do { HexText.append(try codec.encoded(value, in: bench.arena).bytes, to: digits) } catch {
            return PayloadFault(error).description
        }
        return digits.description
    }

    static let cbor: [(String, String)] = [
        ("1b ffffffffffffffff", "18446744073709551615"), ("3b ffffffffffffffff", "-18446744073709551616"),
        ("3b 7fffffffffffffff", "-9223372036854775808"), ("1b 0000000000000007", "7"),
        ("c2 49 010000000000000000", "18446744073709551616"), ("c3 49 010000000000000000", "-18446744073709551617"),
        ("c2 40", "0"), ("c3 5f 4100 4105 ff", "-6"), ("c4 82 21 196ab3", "273.15"), ("c5 9f 20 03 ff", "1.5"),
        ("c4 82 1b7fffffffffffffff 01", #""Infinity""#), ("f9 3e00", "1.5"), ("fa 41b8cccd", "23.1"),
        ("83 f97e00 fa7f800000 f9fc00", #"["NaN","Infinity","-Infinity"]"#),
        ("84 f7 f0 f8ff f5", "[null,null,null,true]"), ("d9d9f7 c6 c1 1864", "100"), ("7f 6161 60 62c3a9 ff", #""aé""#),
        ("bf 6162 9f 01 80 ff 6161 a0 ff", #"{"a":{},"b":[1,[]]}"#), ("a2 6161 01 6161 02", #"{"a":2}"#),
        ("a5 01 01 21 02 f5 03 f93e00 04 4162 05", #"{"-2":2,"1":1,"1.5":4,"b":5,"true":3}"#),
        ("", "the payload is empty, at byte 0"), ("01 01", "bytes follow the end of the value, at byte 1"),
        ("81 19 01", "the payload ends inside a value, at byte 3"),
        ("9f 01", "the payload ends inside a value, at byte 2"),
        ("81 9b ffffffffffffffff", "a length exceeds the rest of the payload, at byte 1"),
        ("5b 7fffffffffffffff", "a length exceeds the rest of the payload, at byte 0"),
        ("84 84 01 01 01 01", "a length exceeds the rest of the payload, at byte 1"),
        ("1c", "no CBOR value begins with this byte, at byte 0"),
        ("3f", "no CBOR value begins with this byte, at byte 0"),
        ("bf 01 ff", "a break stands in place of a value, at byte 2"),
        ("9f c6 ff", "a break stands in place of a value, at byte 2"),
        ("f8 1f", "a simple value below 32 has two bytes, at byte 0"),
        ("62 61ff", "a text string is not UTF-8, at byte 2"),
        ("7f 61c3 61a9 ff", "a text string is not UTF-8, at byte 2"),
        ("7f 4161 ff", "a chunk is not a string of the same type and of definite length, at byte 1"),
        ("a1 80 01", "a map's key is not a scalar, at byte 1"),
        ("c2 01", "a bignum's content is not a byte string, at byte 0"),
        ("c4 82 01 f6", "a decimal fraction or bigfloat is not an array of two integers, at byte 0"),
    ]

    @Test(arguments: cbor) func `CBOR is decoded, or refused with an offset`(hex: String, expected: String) throws {
        #expect(try decoded(hex, CBORCodec.shared) == expected)
    }

    static let messagePack: [(String, String)] = [
        ("cf ffffffffffffffff", "18446744073709551615"), ("d3 8000000000000000", "-9223372036854775808"),
        ("94 e0 d080 d1ff00 ceffffffff", "[-32,-128,-256,4294967295]"), ("93 c0 c2 ca41b8cccd", "[null,false,23.1]"),
        ("de0002 01 d90161 fe c40162", #"{"-2":"b","1":"a"}"#), ("a1 ff", "\"\u{FFFD}\""), ("d6ff 00000064", "100"),
        ("d7ff 7735940000000001", "1.5"), ("c70cff 00000000 ffffffffffffffff", "-1"),
        ("d5 05 6162", #"{"data":"ab","type":5}"#), ("c1", "no MessagePack value begins with this byte, at byte 0"),
        ("dd ffffffff", "a length exceeds the rest of the payload, at byte 0"),
        ("d4ff 00", "a timestamp does not have 4, 8 or 12 bytes, at byte 0"),
        ("d7ff ffffffff00000000", "a timestamp's nanoseconds exceed 999,999,999, at byte 0"),
    ]

    @Test(arguments: messagePack)
    func `MessagePack is decoded, or refused with an offset`(hex: String, expected: String) throws {
        #expect(try decoded(hex, MessagePackCodec.shared) == expected)
    }

    @Test func `nesting and bignums are bounded, and tags do not nest`() throws {
        let deep = "values are nested deeper than 128 levels, at byte 128"
        #expect(try decoded(String(repeating: "81", count: 128) + "00", CBORCodec.shared).count == 257)
        #expect(try decoded(String(repeating: "81", count: 129) + "00", CBORCodec.shared) == deep)
        #expect(try decoded(String(repeating: "91", count: 129) + "00", MessagePackCodec.shared) == deep)
        #expect(try decoded(String(repeating: "c6", count: 100_000) + "00", CBORCodec.shared) == "0")
        let ones = "590200" + String(repeating: "ff", count: 512)
        #expect(try decoded("c2" + ones, CBORCodec.shared).count == 1234)
        #expect(try decoded("c3" + ones, CBORCodec.shared) == "a bignum has more than 4,096 bits, at byte 0")
    }

    @Test func `the memory limit is a fault with an offset`() throws {
        let payload = try bench.bytes([0x9A, 0, 1, 0, 0] + [UInt8](repeating: 0, count: 1 << 16))
        let error = failure { _ = try CBORCodec.shared.decode(payload, in: Arena(limit: 1 << 16)) }
        #expect(error == .decodePayload(PayloadFault("the decoded values exceed the memory limit", offset: 5)))
    }

    static let encodings: [(String, String, String)] = [
        ("[23,24,-24,-33,65536]", "851718183738201a00010000", "951718e8d0dfce00010000"),
        ("1.5", "f93e00", "ca3fc00000"), ("100000.0", "fa47c35000", "ca47c35000"),
        ("23.1", "fb403719999999999a", "cb403719999999999a"),
        // As a 32-bit float it would be read as 23.1.
        ("23.100000381469727", "fb40371999a0000000", "cb40371999a0000000"),
        ("18446744073709551615", "1bffffffffffffffff", "cfffffffffffffffff"),
        ("-18446744073709551616", "3bffffffffffffffff", "MessagePack has no integers of more than 64 bits"),
        (
            #"{"a":[-18446744073709551617]}"#, "a1616181c349010000000000000000",
            "a[1]: MessagePack has no integers of more than 64 bits"
        ),
        ("undefined", "f6", "c0"),
    ]

    @Test(arguments: encodings)
    func `a value gets its shortest form`(json: String, cbor: String, messagePack: String) throws {
        #expect(encoded(try bench.value(json), CBORCodec.shared) == cbor)
        #expect(encoded(try bench.value(json), MessagePackCodec.shared) == messagePack)
    }

    @Test func `a string that is not UTF-8 becomes a byte string`() throws {
        #expect(encoded(.string(try bytes("61ff")), CBORCodec.shared) == "4261ff")
        #expect(encoded(.string(try bytes("61ff")), MessagePackCodec.shared) == "c40261ff")
    }

    static let paths: [(String, String)] = [
        // The last of equal keys counts, also where it lacks the path.
        ("a2 6161 a1 6162 01 6161 a1 6163 02", "null"), ("a2 6161 01 6161 a1 6162 02", "2"),
        ("bf 6178 bf 01 9f ff ff 7f 6161 ff bf 6162 03 ff ff", "3"),
        // A path continues into JSON text.
        ("a1 6161 67 7b2262223a347d", "4"),
    ]

    @Test(arguments: paths) func `a rule's paths are read without the rest`(hex: String, expected: String) throws {
        let catalog = PayloadCatalog(declarations: [PayloadDeclaration(name: "t", topics: ["t"], format: .cbor)])
        let options = CompileOptions(resources: RuleResources(payloads: catalog))
        let compiled = CompiledRule.compile(sql: #"SELECT payload.a.b AS v FROM "t""#, id: "r", options: options)
        let rule = try #require(compiled.rule)
        let event = DictionaryEvent([("topic", .string(Array("t".utf8))), ("payload", .string(Array(try bytes(hex))))])
        let context = EvaluationContext(node: "n")
        let rows = RowList()
        _ = rule.evaluate(event, in: context, rows: rows)
        try #require(rows.count == 1)
        #expect(try bench.encoded(rows[0], undefinedAs: .null) == #"{"v":\#(expected)}"#)
        withExtendedLifetime(context) {}
    }
}
