import Archive
import Buffers
import RuleEngine
import Testing

@Suite struct ArchiveRowTests {
    private func stored(_ payload: String, redacting names: [String]) throws -> (payload: String, isMarked: Bool) {
        let (arena, output) = (Arena(), OutputBuffer())
        let row = try arena.object(
            ["event": "message.publish", "payload": payload].map {
                try Member(key: arena.string($0.key).bytes, value: arena.string($0.value))
            })
        try ArchiveRowWriter.append(
            row, at: 1, redaction: Redaction(members: names, userProperties: []), to: output, arena: arena)
        let line = try JSON.decode(output.bytes, in: arena)
        func text(_ key: StaticString) -> String {
            String(decoding: line.member(Value.string(key).bytes).bytes, as: UTF8.self)
        }
        return (text("payload"), text("detail") == #"{"redacted":true}"#)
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

    @Test func `payloads that resemble a row's own syntax are read and counted exactly`() throws {
        var random = SplitMix64(seed: 7)
        let parts = ["\"", ",", "\\", "u", "\n", "\u{1}", "张", "\",\"", "payload_encoding\":"]
        let events = (0..<2000).map { number in
            let padding = (0..<number % 12).map { _ in parts[.random(in: parts.indices, using: &random)] }
            return SampleArchive.Event(number: number, time: SampleArchive.start, padding: padding.joined())
        }
        let archive = try SampleArchive()
        try archive.write(events)
        var filter = ArchiveFilter()
        filter.selection = "bin2hexstr(payload) AS hex"
        let scope = try #require(QueryPlan(reports: [archive.report()], objects: [], reader: "n1@h").scopes["n1@h"])
        let search = ArchiveSearch(SearchSources(archive.store, scope: scope), filter)
        let payloads = events.map { Array("\($0.number) \($0.padding)".utf8) }
        let hex = payloads.map { $0.map { String(Int($0) + 256, radix: 16, uppercase: true).dropFirst() }.joined() }
        #expect(try search.page(after: nil, limit: 2000).matches.map(\.json) == hex.map { #"{"hex":"\#($0)"}"# })
        #expect(try search.tally(.init(by: nil, every: nil)).groups.map(\.bytes) == [payloads.joined().count])
    }

    @Test(arguments: [
        (#""-12.5""#, #""-12.5""#), ("-12.5", "-12.5"), ("123456789012345", "123456789012345"),
        ("-1234567890123456", #""'-1234567890123456""#), ("123456789012345678901234", #""'123456789012345678901234""#),
        (#""-123456789012345""#, #""-123456789012345""#), (#""007""#, #""'007""#), (#""1e5""#, #""'1e5""#),
        (#""-1+2""#, #""'-1+2""#), (#"" ＝a""#, #""' ＝a""#), (#"{"a":"b"}"#, #""{""a"":""b""}""#), ("null", ""),
    ])
    func `CSV keeps numbers right and formulas as text`(json: String, field: String) throws {
        var export = CSVExport(columns: nil)
        let text = String(decoding: try export.lines(["{\"v\":\(json)}"]), as: UTF8.self)
        #expect(text == "\u{FEFF}\"v\"\r\n\(field)\r\n")
    }
}
