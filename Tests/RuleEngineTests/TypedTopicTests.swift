import Buffers
import RuleEngine
import Testing

@Suite struct `Rules on typed topics` {
    /// `battery {level: 7}`, and two spares with the levels 1 and 0.
    private static let state: [UInt8] = [0x0A, 0x02, 0x08, 0x07, 0x1A, 0x02, 0x08, 0x01, 0x1A, 0x00]

    private func run(_ sql: String, topic: String = "car/1/state", payload: [UInt8] = state) throws -> [String] {
        let (compiled, diagnostics) = CompiledRule.compile(sql: sql, id: "r", options: try SampleSchemas.options())
        let rule = try #require(compiled, "\(diagnostics.map(\.message))")
        let event = DictionaryEvent([("topic", .text(topic)), ("payload", .string(payload))])
        let context = EvaluationContext(node: "n")
        let rows = RowList()
        if case .failed(let error) = rule.evaluate(event, in: context, rows: rows) { return [error.name] }
        return try (0..<rows.count).map { index in
            let output = OutputBuffer()
            try JSON.append(rows[index], to: output)
            return output.description
        }
    }

    @Test(arguments: [
        ("SELECT payload.battery.level AS r", "7"), ("SELECT payload.top_speed AS r", "0.0"),
        ("SELECT payload.spares[-1].level AS r", "0"), ("SELECT bin2hexstr(payload) AS r", #""0A0208071A0208011A00""#),
        ("SELECT map_get('battery.level', payload) AS r", "7"),
        ("SELECT map_get('battery', json_decode(payload)) AS r", #"{"level":7}"#),
        ("SELECT schema_check('parts', payload, 'fleet.State') AS r", "true"),
        ("SELECT schema_check('or' + 'der', '{\"quantity\":0}') AS r", "false"),
        ("SELECT schema_encode('order', map_put('quantity', 2, map_new())) AS r", #""{\"quantity\":2}""#),
    ])
    func `a field reads the decoded payload, and the bare payload is its bytes`(fields: String, value: String) throws {
        #expect(try run(fields + #" FROM "car/+/state""#) == [#"{"r":\#(value)}"#])
    }

    @Test func `an alias of the payload and a star are decoded too`() throws {
        #expect(try run(#"SELECT payload AS p FROM "car/+/state" WHERE p.battery.level = 7"#).count == 1)
        #expect(try run(#"SELECT payload AS p FROM "car/+/state" WHERE p.battery.level = 8"#).isEmpty)
        #expect(try run(#"SELECT * FROM "car/+/state" WHERE payload.battery.level = 7"#).first?.hasPrefix("{") == true)
    }

    @Test func `FOREACH takes a repeated field`() throws {
        let rows = try run(#"FOREACH payload.spares AS s DO s.level AS level FROM "car/+/state""#)
        #expect(rows == [#"{"level":1}"#, #"{"level":0}"#])
    }

    @Test(arguments: [
        ("payload.spares AS s DO s.level AS s, s.level AS r", #"{"r":1,"s":1}"#),
        ("payload.battery AS item, payload.spares DO item.level AS r", #"{"r":7}"#),
    ])
    func `a name that is given twice is not checked as the later value`(statement: String, row: String) throws {
        #expect(try run("FOREACH \(statement) FROM \"car/+/state\"").first == row)
    }

    @Test(
        arguments: [
            ("payload.gear = 'DRIVING'", "it has `DRIVE`, `PARKED`"),
            ("'drive' != payload.gear", "did you mean `DRIVE`?"),
            ("payload.gear IN ('PARKED', 1)", "it has `DRIVE`, `PARKED`"),
            ("payload.battery > 10", "compare one of its fields: `level`"),
            ("payload.gear = 'PARKED' AND payload.gear > 'A' AND payload.battery.level > 1", nil),
        ] as [(String, String?)])
    func `a comparison that the schema rules out is an error`(condition: String, hint: String?) throws {
        let sql = "SELECT topic FROM \"car/+/state\" WHERE \(condition)"
        let found = CompiledRule.compile(sql: sql, id: "r", options: try SampleSchemas.options()).diagnostics
        #expect(found.first { $0.code == .unknownField }?.hint == hint)
    }

    @Test func `a NaN among the elements does not cost the others their rows`() throws {
        let sql = #"FOREACH payload AS v DO v INCASE v > 100 FROM "meter/1""#
        // NaN, 200, and the two infinities.
        let payload: [UInt8] = [0x84, 0xF9, 0x7E, 0x00, 0x18, 0xC8, 0xF9, 0x7C, 0x00, 0xF9, 0xFC, 0x00]
        #expect(try run(sql, topic: "meter/1", payload: payload) == [#"{"v":200}"#, #"{"v":"Infinity"}"#])
    }

    @Test func `bytes in an array stay whole when it becomes text`() throws {
        let sql = #"SELECT str(payload.a) AS r FROM "meter/1""#
        let rows = try run(sql, topic: "meter/1", payload: [0xA1, 0x61, 0x61, 0x81, 0x42, 0xFF, 0x00])
        #expect(rows == [#"{"r":"[\"/wA=\"]"}"#])
    }

    @Test func `one rule reads each topic in its own format`() throws {
        let sql = ##"SELECT payload.a AS a FROM "#""##
        #expect(try run(sql, topic: "meter/1", payload: [0xA1, 0x61, 0x61, 0x01]) == [#"{"a":1}"#])
        #expect(try run(sql, topic: "other", payload: Array(#"{"a":2}"#.utf8)) == [#"{"a":2}"#])
        #expect(try run(sql, topic: "meter/1", payload: Array(#"{"a":2}"#.utf8)) == ["decode_payload"])
    }

    @Test func `a value that breaks its JSON Schema is not encoded`() throws {
        let sql = #"SELECT schema_encode('order', map_put('quantity', 0, map_new())) AS r FROM "car/+/state""#
        #expect(try run(sql) == ["encode_payload"])
    }

    @Test(arguments: [#""car/#""#, #""car/+/state", "other""#, #""$events/message_dropped""#])
    func `a path is not checked where other payloads may come`(from: String) throws {
        let sql = "SELECT payload.unknown AS r FROM \(from)"
        #expect(CompiledRule.compile(sql: sql, id: "r", options: try SampleSchemas.options()).diagnostics.isEmpty)
    }
}
