import Archive
import Buffers
import RowQueue
import RuleEngine
import TestSupport
import Testing

@Suite struct RedactionTests {
    private static let names = ["pin", "密码", "card.number", "пароль", "straße", "ΚΩΔΙΚΟΣ", "api key"]

    /// The row's columns as text.
    private func row(_ payload: [UInt8], as column: String = "payload", redacting names: [String]) throws
        -> (payload: String, detail: String)
    {
        let (arena, output) = (Arena(), OutputBuffer())
        let row = try arena.object([
            Member(key: arena.string("event").bytes, value: arena.string("message.publish")),
            Member(key: arena.string(column).bytes, value: payload.withUnsafeBytes { try arena.string(copying: $0) }),
        ])
        _ = try ArchiveRowWriter.append(
            row, at: 1, redaction: Redaction(members: names, userProperties: []), to: output, arena: arena)
        let unpacked = OutputBuffer()
        defer { withExtendedLifetime(unpacked) {} }
        PackedRow.appendUnpacked(output.bytes, to: unpacked)
        let line = try JSON.decode(unpacked.bytes, in: arena)
        func text(_ key: StaticString) -> String {
            String(decoding: line.member(Value.string(key).bytes).bytes, as: UTF8.self)
        }
        return (text("payload"), text("detail"))
    }

    private func stored(_ payload: String, redacting names: [String] = names) throws -> (
        payload: String, isMarked: Bool
    ) {
        let (payload, detail) = try row(Array(payload.utf8), redacting: names)
        return (payload, detail == #"{"redacted":true}"#)
    }

    /// Words in turn of hexadecimal bytes and of text, separated by `|`.
    private func bytes(_ notation: String) -> [UInt8] {
        notation.split(separator: "|", omittingEmptySubsequences: false).enumerated().flatMap { index, part in
            index % 2 == 1 ? Array(part.utf8) : part.split(separator: " ").compactMap { UInt8($0, radix: 16) }
        }
    }

    @Test(arguments: [
        (#"{"pin":1,"a":1.10,"b":12345678901234567890}"#, #"{"a":1.10,"b":12345678901234567890}"#),
        (#" { "a" : [ { "PIN" : { "x" : "}" } } , 2 ] , "pin" : "\"" } "#, #"{"a":[{},2]}"#),
        (#"{"\u0070in":1,"pin":2,"\u5bc6\u7801":3,"z":"pin"}"#, #"{"z":"pin"}"#),
        (#"{"card":[{"number":1,"kind":2}],"number":3,"card.number":4}"#, #"{"card":[{"kind":2}],"number":3}"#),
        (#"{"body":"{\"pin\": \"1\",\"a\":2}","z":"wrong \"pin\""}"#, #"{"body":"{\"a\":2}","z":"wrong \"pin\""}"#),
        (#""{\"pin\":1}""#, #""{}""#), (#"{"pin":"1234","cut off"#, ""), ("user=ann&pin=1234", ""),
    ])
    func `redaction removes the members and keeps all other text`(payload: String, expected: String) throws {
        #expect(
            try stored(payload, redacting: ["pin", "密码", "payload.card.number", "card.number"]) == (expected, true))
    }

    @Test(arguments: [#"{ "ping": "a\nb", "z": "pin" }"#, "ping", "", #""pin""#, #"a\b"#])
    func `a payload without the members stays as it is`(payload: String) throws {
        #expect(try stored(payload, redacting: ["pin"]) == (payload, false))
    }

    @Test(
        arguments: [
            (#"{"Пароль":1,"\u041f\u0410\u0420\u041e\u041b\u042c":2,"STRASSE":3,"κωδικος":4,"пар":5}"#, #"{"пар":5}"#),
            (#"{"body":"user=a&pin=1","z":1}"#, #"{"body":"","z":1}"#),
            (#"["https://h/?%50in=1","https://h/?ping=1"]"#, #"["","https://h/?ping=1"]"#),
            (#"{"a":"next=%2F%3F%2570in%3D1"}"#, #"{"a":""}"#), (#"{"a":"x\npin: 1"}"#, #"{"a":""}"#),
            (#"{"a":"sent {\"\\u0070in\": 1}"}"#, #"{"a":""}"#), (#"{"a":"{\"pin\":\"12"}"#, #"{"a":""}"#),
            (#"["密码：1","pin＝1","pin+=+1"]"#, #"["","",""]"#),
            (#"{"a":"<pin>1</pin>","b":"login --pin 1"}"#, #"{"a":"","b":""}"#),
            (#"{"a":"name=\"pin\"\r\n\r\n1"}"#, #"{"a":""}"#), (#"{"a":"b'\\xa1cpind1234'"}"#, #"{"a":""}"#),
            (#"{"a":"{\"b\":\"pin=1\",\"c\":2}"}"#, #"{"a":"{\"b\":\"\",\"c\":2}"}"#),
            (#"{"card":"{\"number\":1}"}"#, #"{"card":"{}"}"#), (#"{"card":["number=1"]}"#, #"{"card":[""]}"#),
            (#"{"user.pin":1,"card[number]":2,"a=1&pin=2":"","user_pin":3}"#, #"{"user_pin":3}"#),
            (#"{"a":"\ud800 pin=1"}"#, nil), ("%D0%9F%D0%B0%D1%80%D0%BE%D0%BB%D1%8C=1", ""), ("api+key=1", ""),
            (#"{"\u0070in":"12"#, ""), ("a%26pin%3D1", ""), ("我的密码abc", ""), ("card%5Bnumber%5D=1", ""),
            ("card.number=1", ""), ("card number 4111", ""), ("card:\n  kind: visa\n  number: 1", ""),
            (#"<card kind="visa"><number>1"#, ""), (#"{"card":{"kind":"visa","number":41"#, ""),
        ] as [(String, String?)])
    func `no encoding hides a member in text`(payload: String, expected: String?) throws {
        let (text, isMarked) = try stored(payload)
        #expect(isMarked)
        #expect(expected.map { text == $0 } ?? !text.contains("pin"))
    }

    @Test(arguments: [1, 3, 4, 5, 12])
    func `a member is removed from JSON in any number of strings`(depth: Int) throws {
        let payload = (0..<depth).reduce(#"{"\u0070in":4711}"#) { text, _ in
            "[\"" + text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\"]"
        }
        #expect(try !stored(payload).payload.contains("4711"))
    }

    @Test func `a text with more layers of escapes than are decoded is not stored`() throws {
        #expect(
            try stored("%" + String(repeating: "25", count: TestSize.count(1000, full: 100_000)) + "70in=1") == (
                "", true
            ))
    }

    @Test(arguments: [
        "My order number 1001 is late", "I paid by card. The order number: 1001", "number=1&card=2", "парольный",
        #"{"number":1,"card":{"owner":{"number":2}},"note":"the pin is bent","url":"/?spin=1&number=2"}"#,
        "100% of C:\\temp", String(repeating: "\\", count: 100_000),
    ])
    func `text that only resembles a member stays as it is`(payload: String) throws {
        #expect(try stored(payload) == (payload, false))
    }

    @Test(arguments: [
        // CBOR
        "A1 63|pin|64|1234", "A1 43|PIN|64|1234", "A1 78 03|pin|61|1", "A1 79 00 03|pin|61|1", "81 BF 63|pin|64|12",
        "A1 7B 00 00 00 00 00 00 00 03|pin|61|1", "A1 7F 61|p|60 78 02|in|FF 61|1", "82 18 7F A1 7F 62|pi|61|n|FF 01",
        "A1 6C|Пароль|61|1", "A1 61|a|68|pin=1234", "A1 61|a|7F 63|&pi|63|n=1",
        "A1 68|user.pin|64|1234", "A1 64|card|A2 64|kind|01 66|number|61|1",
        // MessagePack
        "81 A3|pin|41", "81 D9 03|pin|41", "DE 00 01 DA 00 03|pin|41", "81 AC|ПАРОЛЬ|01", "81 A4|card|81 A6|number|41",
    ])
    func `a binary payload with a member is stored empty`(notation: String) throws {
        #expect(try row(bytes(notation), redacting: Self.names) == ("", #"{"redacted":true}"#))
    }

    @Test(arguments: [
        "A1 64|spin|01", "A1 64|ping|01", "81 A4|spin|A1|x", "A1 66|number|01", "A1 7F 7B FF FF FF FF FF FF FF FF|x",
        "FF 7F 79", "FF 25", "FF 5C 78", "D0",
    ])
    func `other binary payloads are stored`(notation: String) throws {
        let (payload, detail) = try row(bytes(notation), redacting: Self.names)
        #expect(!payload.isEmpty && detail.isEmpty)
    }

    @Test func `a column that a rule has taken from the payload is redacted`() throws {
        #expect(try row(Array("1".utf8), as: "pin", redacting: ["pin"]).detail == #"{"redacted":true}"#)
        #expect(try row(Array("pin=1".utf8), as: "raw", redacting: ["pin"]).detail == #"{"raw":"","redacted":true}"#)
    }

    @Test func `any mixture of syntax is read without a fault`() throws {
        var random = SplitMix64(seed: 7)
        let parts =
            ["{", "}", "[", "]", "\"", "\\", ":", ",", "%", "25", "\\u", "d800", "x", "pin", "card", "П", "{\"a\":\""]
            .map { Array($0.utf8) } + [[0x7F], [0x78], [0x7B], [0xD0], [0xF0], [0x63]]
        for _ in 0..<TestSize.count(300, full: 3000) {
            let payload = (0..<Int.random(in: 1...12, using: &random)).flatMap { _ in
                parts[.random(in: parts.indices, using: &random)]
            }
            #expect(try row(payload + "&pin=4711".utf8, redacting: Self.names).payload.isEmpty)
            _ = try row(payload, redacting: Self.names)
        }
    }
}
