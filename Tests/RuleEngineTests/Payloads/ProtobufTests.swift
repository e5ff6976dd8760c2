import Buffers
import Testing

@testable import RuleEngine

@Suite struct ProtobufTests {
    private typealias Field = ProtobufFieldDescriptor

    private let bench = Workbench()
    /// Its schema has ended.
    private let codec: ProtobufCodec

    init() throws { codec = try #require(Self.schema().codec(named: "State")) }

    private static func schema() -> ProtobufSchema {
        var cells = Field("cells", 4, .sint32, .repeated)
        cells.isPacked = true
        let state = [
            Field("level", 1, .uint32, .implicit), Field("name", 2, .string), Field("next", 3, .message("t.State")),
            cells, Field("parts", 5, .message("t.Part"), .repeated), Field("tags", 6, .message("t.Tag"), .repeated),
            Field("gear", 7, .enumeration("t.Gear")), Field("big", 8, .uint64), Field("speed", 9, .float),
            Field("code", 10, .int32, oneof: "cause"), Field("part", 11, .message("t.Part"), oneof: "cause"),
            Field("blob", 12, .bytes), Field("old", 13, .group("t.Part")),
            Field("wide", 14, .message("t.Wide"), .repeated),
        ]
        return ProtobufSchema(
            messages: [
                .init(name: "t.State", fields: state),
                .init(name: "t.Part", fields: [Field("id", 1, .int32, .required), Field("on", 2, .bool)]),
                .init(name: "t.Tag", fields: [Field("key", 1, .sint64), Field("value", 2, .string)], isMapEntry: true),
                .init(name: "t.Wide", fields: (1...500).map { Field("f\($0)", $0, .int32, .implicit) }),
                .init(name: "u.State", fields: []), .init(name: "u.Part", fields: []),
            ],
            enums: [.init(name: "t.Gear", values: [("PARK", 0), ("DRIVE", 3)])], topLevelNames: ["t.State"])
    }

    private static let empty = #""cells":[],"level":0,"parts":[],"tags":{},"wide":[]"#

    /// Each is one field.
    private static let fields = [
        "0840", "1202c3a9", "1a041a020801", "2203018001", "2a0408011001", "2a020802", "3205080112017a", "3803",
        "40ffffffffffffffffff01", "4dcdccb841", "5a020807", "6202ff00", "6b08056c",
    ]

    private func bytes(_ hex: String) throws -> Bytes {
        let digits = hex.compactMap(\.hexDigitValue)
        return try bench.bytes(stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) })
    }

    private func encode(_ value: Value) throws -> [UInt8] {
        bench.output.removeAll()
        try codec.encode(value, to: bench.output, in: bench.arena)
        return Array(bench.output.bytes)
    }

    private func fault(_ body: () throws -> Void) -> PayloadFault? { failure(body).map { PayloadFault($0) } }

    /// The fault that decoding and checking both find.
    private func fault(in payload: Bytes) -> PayloadFault? {
        let found = fault { _ = try codec.decode(payload, in: bench.arena) }
        #expect(fault { try codec.check(payload, in: bench.arena) } == found)
        return found
    }

    @Test func `an empty payload has zeros and empty collections, and no optional fields`() throws {
        #expect(try bench.encoded(codec.decode(Bytes(start: nil, count: 0), in: bench.arena)) == "{\(Self.empty)}")
    }

    @Test(arguments: [
        ("40ffffffffffffffffff01", "big", "18446744073709551615"), ("4dcdccb841", "speed", "23.1"),
        ("4d0000c07f", "speed", #""NaN""#), ("3803", "gear", #""DRIVE""#), ("3809", "gear", "9"),
        ("2001 22020203 2004", "cells", "[-1,1,-2,2]"), ("0801 0802", "level", "2"),
        ("5a021001 0801 5a020807", "part", #"{"id":7,"on":true}"#), ("5a021001 5001 5a020807", "part", #"{"id":7}"#),
        ("5001 5a020807", "code", #""undefined""#), ("6b08056c", "old", #"{"id":5}"#),
        ("3205080112017a 3200 32050801120179", "tags", #"{"-1":"y","0":""}"#),
        ("7b 0805 7b7c 7c 0801", "level", "1"),
    ])
    func `a field has the value that EMQX gives it`(hex: String, name: String, expected: String) throws {
        #expect(fault(in: try bytes(hex)) == nil)
        let value = try codec.decode(try bytes(hex), in: bench.arena)
        #expect(try bench.encoded(value.member(bench.bytes(name))) == expected)
    }

    @Test(arguments: [
        ("1a03 1201ff", "next.name: the string is not UTF-8, at byte 4"),
        ("2a020801 2a021001", "parts[2].id: the required field is missing, at byte 8"),
        ("12ffffffffffffffffff01", "name: a field is longer than the rest of its message, at byte 1"),
        ("08ffffffffffffffffffff01", "level: a varint is longer than 10 bytes, at byte 1"),
        ("22020180", "cells: the message ends inside a field, at byte 3"),
        ("5a0108 5001", "part.id: the message ends inside a field, at byte 3"),
        ("0801 00", "a field has an invalid number or wire type, at byte 2"),
        ("7b0801", "a start-group tag has no matching end, at byte 0"),
        ("7b6c", "an end-group tag has no matching start, at byte 1"),
    ])
    func `a fault has its path and offset`(hex: String, expected: String) throws {
        #expect(fault(in: try bytes(hex))?.description == expected)
    }

    @Test func `a field of another wire type is never zero, and fails the check`() throws {
        let expected = PayloadFault("the field is sent as another type", path: "level", offset: 0)
        #expect(fault(in: try bytes("0a0141")) == expected)
        let optional = try bytes("1007")
        #expect(try bench.encoded(codec.decode(optional, in: bench.arena)) == "{\(Self.empty)}")
        #expect(fault { try codec.check(optional, in: bench.arena) }?.path == "name")
        #expect(fault { _ = try codec.inVersion(.v2).decode(optional, in: bench.arena) }?.path == "name")
    }

    @Test func `a payload that is cut is valid only between two fields`() throws {
        let whole = try bytes(Self.fields.joined())
        let boundaries = (0...Self.fields.count).map { Self.fields.prefix($0).joined().count / 2 }
        for count in 0...whole.count {
            let found = fault(in: Bytes(rebasing: whole[..<count]))
            #expect((found == nil) == boundaries.contains(count), "\(count) bytes")
            if let found { #expect(try #require(found.offset) <= count) }
        }
    }

    @Test func `messages and groups nest only to the limit`() throws {
        func nested(_ levels: Int) throws -> Bytes {
            var payload: [UInt8] = []
            for _ in 1..<levels {
                payload = [0x1A, UInt8(payload.count & 0x7F) | 0x80, UInt8(payload.count >> 7)] + payload
            }
            return try bench.bytes(payload)
        }
        let reason = EvaluationError.depthLimit.explanation
        #expect(fault(in: try nested(127)) == nil)
        #expect(fault(in: try nested(128))?.reason == reason)
        #expect(fault(in: try bench.bytes([UInt8](repeating: 0x7B, count: 100_000)))?.reason == reason)
        let deep = String(repeating: #"{"next":"#, count: 127) + "{}" + String(repeating: "}", count: 127)
        #expect(fault { _ = try encode(bench.json(deep)) }?.reason == reason)
    }

    @Test func `empty messages expand only to the limit`() throws {
        let payload = try bytes(String(repeating: "7200", count: 10_000))
        _ = fault { try codec.check(payload, in: bench.arena) }
        #expect(bench.arena.used < 200_000)
        let found = try #require(fault(in: payload))
        #expect(
            found.description
                == "wide[2001]: the payload expands to more than 1,000,000 default values per MiB, at byte 4002")
    }

    @Test func `a full arena is a fault with an offset`() throws {
        let payload = try bytes(String(repeating: "7200", count: 200))
        let error = try #require(failure { _ = try codec.decode(payload, in: Arena(limit: 1 << 16)) })
        #expect(error.isMalformedPayload)
        #expect(PayloadFault(error).offset != nil)
    }

    @Test func `the path reader finds what decoding finds`() throws {
        let paths =
            "level next.next.level next cells.-1 parts.2.id parts.1 parts.id tags.z code part.on old.id gear.x no"
            .split(separator: " ")
            .map {
                $0.split(separator: ".").map { step in Int(step).map { JSONPathStep.index($0) } ?? .key(String(step)) }
            }
        let pieces = Self.fields + ["5001", "5a0408011001", "1a020809", "2004", "1007", "7801"]
        let slots = UnsafeMutableBufferPointer<JSONSlot>.allocate(capacity: 3)
        defer { slots.deallocate() }
        var random = SplitMix64(seed: 1)
        for _ in 0..<300 {
            bench.arena.reset()
            let payload = try bytes(
                (0..<12).map { _ in pieces[Int.random(in: pieces.indices, using: &random)] }.joined())
            let chosen = paths.shuffled(using: &random).prefix(3).enumerated().map { SlotPath(steps: $1, slot: $0) }
            let reader = try #require(codec.reader(of: chosen))
            try reader.read(payload, into: slots, in: bench.arena)
            let whole = try codec.decode(payload, in: bench.arena)
            for path in chosen {
                var expected = whole
                for step in path.steps {
                    switch step {
                    case .key(let key): expected = expected.member(try bench.bytes(key))
                    case .index(let index): expected = expected.element(index)
                    }
                }
                let found = try slots[path.slot].value(in: bench.arena)
                #expect(try bench.encoded(found) == bench.encoded(expected))
            }
        }
    }

    @Test func `paths to scalars give the values and faults of the decoder`() throws {
        func reader(_ paths: String) throws -> any PayloadPathReader {
            let steps = paths.split(separator: " ").map {
                $0.split(separator: ".").map { JSONPathStep.key(String($0)) }
            }
            return try #require(codec.reader(of: steps.enumerated().map { SlotPath(steps: $1, slot: $0) }))
        }
        let paths = "level name next.level next.next.level gear big speed blob"
        // A name that the type lacks leaves all paths to the decoder.
        let readers = [try reader(paths), try reader(paths + " no")]
        let pieces = Self.fields + ["1a00", "1a020809", "1a0108", "0a00", "7801", "1201ff", "00", "4d00", "c00401"]
        let slots = UnsafeMutableBufferPointer<JSONSlot>.allocate(capacity: 9)
        defer { slots.deallocate() }
        var random = SplitMix64(seed: 2)
        for count in 0..<600 {
            bench.arena.reset()
            let payload = try bytes(
                (0..<count % 7).map { _ in pieces[Int.random(in: pieces.indices, using: &random)] }.joined())
            let results = try readers.map { reader -> [String] in
                if let found = fault({ try reader.read(payload, into: slots, in: bench.arena) }) {
                    return [found.description]
                }
                return try (0..<8).map { try bench.encoded(try slots[$0].value(in: bench.arena)) }
            }
            #expect(results[0] == results[1])
        }
    }

    @Test func `encoding gives the bytes that were decoded`() throws {
        let payload = try bytes(Self.fields.joined())
        #expect(try encode(codec.decode(payload, in: bench.arena)) == Array(payload))
    }

    @Test(arguments: [
        (#"{"level":0,"name":null,"cells":[]}"#, ""), (#"{"level":2.0,"code":"0"}"#, "0802 5000"),
        (#"{"big":"18446744073709551615"}"#, "40ffffffffffffffffff01"), (#"{"code":-1}"#, "50ffffffffffffffffff01"),
        (#"{"speed":"-Infinity","gear":3}"#, "3803 4d000080ff"), (#"{"code":null,"part":{"id":1}}"#, "5a020801"),
    ])
    func `encoding accepts the forms of protobuf's JSON`(json: String, hex: String) throws {
        #expect(try encode(bench.json(json)) == Array(bytes(hex)))
    }

    @Test(arguments: [
        (#"{"next":{"levle":1}}"#, "next.levle: t.State has no such field; did you mean `level`?"),
        (#"{"level":-1}"#, "level: expected an integer from 0 to 4294967295"),
        (#"{"cells":[1,1.5]}"#, "cells[2]: expected an integer from -2147483648 to 2147483647"),
        (#"{"big":18446744073709551616}"#, "big: expected an integer from 0 to 18446744073709551615"),
        (#"{"speed":1e39}"#, "speed: expected a number in the range of a float"),
        (#"{"gear":"drive"}"#, "gear: expected a value of t.Gear; did you mean `DRIVE`?"),
        (#"{"code":1,"part":{"id":1}}"#, "part: `code` of the same oneof is set too"),
        (#"{"parts":[{"on":true}]}"#, "parts[1].id: the required field is missing"),
        (#"{"tags":{"1":2}}"#, "tags.1: expected a string"), ("[]", "expected an object for t.State"),
    ])
    func `a value that does not fit is refused with its path`(json: String, expected: String) {
        #expect(fault { _ = try encode(bench.json(json)) }?.description == expected)
    }

    @Test func `a short name is that of the only message, or of the file's own`() {
        let schema = Self.schema()
        let names = ["u.State", "State", "Wide", "Part", "Tag", "ide"].map { schema.codec(named: $0)?.name }
        #expect(names == ["u.State", "t.State", "t.Wide", nil, nil, nil])
        #expect(schema.codec(named: "Wide") === schema.codec(named: "t.Wide"))
    }
}
