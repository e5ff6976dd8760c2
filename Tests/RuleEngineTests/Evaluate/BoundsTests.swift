import Buffers
import CZlib
import RuleEngine
import Testing

/// Nothing that a message or a rule holds makes an evaluation run on, take memory without bound, or end the broker.
@Suite struct `Bounds of what a rule may cost` {
    /// A millisecond passes each time the engine reads the clock, so a long evaluation ends only if it keeps reading it.
    private let running = ProcessorClock.manual(step: 1_000_000)

    /// - Parameter clock: stands still by default, so that only the limits on work can end the evaluation.
    private func outcome(_ sql: String, payload: String? = nil, clock: ProcessorClock = .manual(step: 0)) throws
        -> String
    {
        let (rule, diagnostics) = CompiledRule.compile(sql: sql, id: "r")
        guard let rule else { return "rejected: \(diagnostics.map(\.code))" }
        let context = EvaluationContext(node: "n", processorClock: clock)
        let rows = RowList()
        let event = RuleBench.event(payload: payload)
        let result = rule.evaluate(event, in: context, rows: rows)
        // The next message is evaluated as ever.
        context.arena.reset()
        rows.removeAll()
        let next = try #require(CompiledRule.compile(sql: "SELECT qos FROM t", id: "next").rule)
        #expect(next.evaluate(event, in: context, rows: rows) == .passed(1))
        switch result {
        case .failed(let error): return error.name
        case .passed: return "passed"
        case .noResult: return "no result"
        }
    }

    // MARK: statements

    /// Reading and writing them takes time that grows with the square of their length.
    @Test(arguments: [
        "SELECT payload.a as a FROM t", "SELECT str(bitsl(1, 1000000) * bitsl(1, 1000000)) as a FROM t",
        "SELECT str(payload.b * payload.b) as a FROM t",
    ])
    func `numbers of any length take no longer than a rule may`(sql: String) throws {
        let long = String(repeating: "9", count: 15_000)
        let list = Array(repeating: long, count: 60).joined(separator: ",")
        let payload = "{\"a\":[\(list)],\"b\":\(String(repeating: "9", count: 1200))}"
        #expect(try outcome(sql, payload: payload, clock: running) != "passed")
        let shorter = Array(repeating: String(repeating: "9", count: 1200), count: 400).joined(separator: ",")
        let result = try outcome("SELECT payload.a as a FROM t", payload: "{\"a\":[\(shorter)]}", clock: running)
        #expect(["passed", "time_limit", "step_limit"].contains(result))
    }

    @Test(arguments: ["f%(1)", "payload.a-b as x%"])
    func `a statement with thousands of findings reports 100 of them`(field: String) {
        let fields = (0..<2000).map { field.replacing("%", with: "\($0)") }.joined(separator: ", ")
        let sql = "SELECT \(fields) FROM \"t/#\""
        let diagnostics = CompiledRule.compile(sql: sql, id: "r").diagnostics
        #expect(diagnostics.allSatisfy { !$0.rendered(in: sql).isEmpty })
        #expect(diagnostics.count == 100)
    }

    @Test func `a statement has 64 KB at most`() {
        let most = 64 * 1024
        let frame = "SELECT '' AS a FROM t"
        let fits = "SELECT '\(String(repeating: "x", count: most - frame.utf8.count))' AS a FROM t"
        #expect(fits.utf8.count == most)
        #expect(CompiledRule.compile(sql: fits, id: "r").rule != nil)
        #expect(CompiledRule.compile(sql: fits + " ", id: "r").rule == nil)
        let large = String(repeating: "(", count: 1 << 20)
        // The length is checked before parsing, so the nesting is not reported.
        let tooLong = CompiledRule.compile(sql: fits + " ", id: "r").diagnostics.map(\.code)
        #expect(CompiledRule.compile(sql: large, id: "r").diagnostics.map(\.code) == tooLong)
    }

    @Test(arguments: [
        ("(", "1", ")"), ("[", "1", "]"), ("abs(", "1", ")"), ("- ", "1", ""),
        ("abs(CASE WHEN 1 = 1 THEN ", "1", " END)"),
        ("NOT (", "true", ")"),
    ])
    func `expressions are nested 64 deep at most`(open: String, inner: String, close: String) {
        let deep = { (count: Int) in
            String(repeating: open, count: count) + inner + String(repeating: close, count: count)
        }
        let isCondition = open.hasPrefix("NOT")
        let sql = { (count: Int) in
            isCondition ? "SELECT 1 AS a FROM t WHERE \(deep(count))" : "SELECT \(deep(count)) AS a FROM t"
        }
        #expect(CompiledRule.compile(sql: sql(20), id: "r").rule != nil)
        for count in [65, 1_000, 2_000] {
            let (rule, diagnostics) = CompiledRule.compile(sql: sql(count), id: "r")
            #expect(rule == nil)
            #expect(diagnostics.contains { $0.code == .tooDeep })
        }
    }

    // MARK: payloads

    @Test(arguments: ["[", "{\"a\":", "[{\"a\":"])
    func `a payload of a megabyte of opening brackets is refused at once`(bracket: String) throws {
        let payload = String(repeating: bracket, count: (1 << 20) / bracket.utf8.count)
        for sql in [
            "SELECT payload.a AS a FROM t", "SELECT json_decode(payload) AS a FROM t", "FOREACH payload AS p FROM t",
            "SELECT payload[1][1] AS a FROM t",
        ] {
            #expect(["depth_limit", "decode_json"].contains(try outcome(sql, payload: payload)))
        }
    }

    @Test(arguments: [
        (128, "passed"), (129, "depth_limit"),
    ])
    func `JSON is 128 deep at most`(depth: Int, expected: String) throws {
        let text = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
        #expect(try outcome("SELECT json_decode(payload) AS a FROM t", payload: text) == expected)
        let path = "{\"a\":\(text.dropFirst().dropLast())}"
        #expect(try outcome("SELECT payload.b AS a FROM t", payload: path) == expected)
        #expect(try outcome("SELECT payload.a AS a FROM t", payload: path) == expected)
    }

    // MARK: functions

    @Test(arguments: [
        "regex_match(payload, '(a+)+$')", "regex_replace(payload, '(a+)+$', 'x')", "regex_extract(payload, '(a+)+$')",
        "regex_match(payload, '(a|aa)+$')", "regex_match(payload, '^(([a-z])+.)+[A-Z]([a-z])+$')",
    ])
    func `a regular expression that backtracks ends soon`(call: String) throws {
        let payload = String(repeating: "a", count: 100_000) + "!"
        let result = try outcome("SELECT \(call) AS a FROM t", payload: payload)
        #expect(result == "regex_limit")
    }

    /// Repeated characters, which no limit of the library counts.
    @Test(arguments: [
        "regex_extract(payload, '([0-9]+[0-9.]*)[CF]')", "regex_match(payload, '[0-9]+1*[CF]')",
        "regex_replace(payload, '1?(1|[0-9]+)[CF]', '')", "regex_match(payload, '(*UTF8)[0-9]+[0-9]*[CF]')",
        "regex_match(payload, '((((([0-9]+)))))[CF]')", "regex_match(payload, '(?:(?:(?:(?:(?:[0-9]+)))))[CF]')",
        "regex_match(payload, '\(String(repeating: ".{99}", count: 60))[CF]')",
        "regex_match(payload, '[0-9]+[0-9]*[CF]|\((10_000..<11_500).map { "dev\($0)" }.joined(separator: "|"))')",
    ])
    func `a regular expression that looks everywhere for an end that is not there ends soon`(call: String) throws {
        let payload = String(repeating: "1", count: 150_000)
        #expect(try outcome("SELECT \(call) AS a FROM t", payload: payload, clock: running) == "regex_limit")
        // And finds what is there in a text of that length.
        let result = try outcome(
            "SELECT 1 AS a FROM t WHERE regex_match(payload, '[a-z]+[0-9]') AND nth(1, regex_extract(payload, '(x.)')) = 'x1'",
            payload: String(repeating: "中 ", count: 20_000) + "x1")
        #expect(result == "passed")
    }

    /// Those that go through a text once need no bound, however long it is.
    @Test(arguments: [
        "[0-9]+[CF]", "1.*[CF]", "([0-9]+)[CF]", "[^\"]*?[CF]", "\\\\d+(2|3)[CF]", "^(1|2)?.*[CF]",
        "[[:digit:]]{4}-[0-9]+",
        "(2|3)?4", "a{2}[]x]+[CF]", "(*UTF8)[0-9]+[CF]",
    ])
    func `a regular expression that repeats one thing is matched in a text of any length`(pattern: String) throws {
        let sql = "SELECT regex_match(payload, '\(pattern)') AS a FROM t"
        #expect(try outcome(sql, payload: String(repeating: "1", count: 200_000)) == "passed")
    }

    /// What a count has gone through before it fails moves no position.
    @Test func `a regular expression that counts far from each place ends soon`() throws {
        let payload = String(repeating: String(repeating: "1", count: 59_999) + "x", count: 16)
        let sql = "SELECT regex_match(payload, '[0-9]{60000}x') AS a FROM t"
        #expect(try outcome(sql, payload: payload, clock: running) == "regex_limit")
    }

    /// The library's limit holds for each place on its own.
    @Test func `a regular expression that backtracks a little from each place of a short text ends soon`() throws {
        let sql = "SELECT regex_match(payload, '(?:a|a){15}[xy]') AS a FROM t"
        #expect(try outcome(sql, payload: String(repeating: "a", count: 1024), clock: running) == "regex_limit")
    }

    @Test(arguments: ["(?s)<data>(.*?)</data>", "(?i)^.*DATA.*>$", "<(\\w+)>.*?</\\1>"], [1, 100, 1000, 100_000])
    func `a regular expression that takes many steps finds the same in a text of any length`(
        pattern: String, length: Int
    ) throws {
        let payload = "<data>" + String(repeating: "1", count: length) + "</data>"
        let sql = "SELECT 1 AS a FROM t WHERE regex_match(payload, '\(pattern)')"
        #expect(try outcome(sql, payload: payload) == "passed")
    }

    /// A step for each byte, though nothing is known of these patterns.
    @Test(arguments: ["(?s)<data>(.*?)</data>", ".*data.*", "(?i)^.*DATA"])
    func `a regular expression that may backtrack gets through a long text once`(pattern: String) throws {
        let payload = "<data>" + String(repeating: "1", count: 200_000) + (pattern.hasPrefix("(?s)") ? "</data>" : "")
        let sql = "SELECT 1 AS a FROM t WHERE regex_match(payload, '\(pattern)')"
        #expect(try outcome(sql, payload: payload) == "passed")
    }

    /// A pattern may be so long that its steps cannot be told.
    @Test func `a long list of names is looked for in a long text`() throws {
        let names = (0..<1500).map { "dev\(10_000 + $0)" }.joined(separator: "|")
        for pattern in ["^(\(names))$", "(\(names))", "(\(names))+.*x"] {
            let sql = "SELECT regex_match(payload, '\(pattern)') AS a FROM t"
            #expect(try outcome(sql, payload: String(repeating: "dev1", count: 600)) == "passed")
        }
    }

    @Test func `a long run of flags is reversed`() throws {
        let flags = String(repeating: "🇩🇪", count: 16_000)
        #expect(
            try outcome("SELECT 1 AS a FROM t WHERE reverse(payload) = payload", payload: flags) == "passed"
        )
    }

    /// Shared parts take little memory, and whoever goes through them takes them for as many.
    @Test func `values that a rule makes of themselves again and again are bounded`() throws {
        let doubled = (1...40).map { "[a\($0 - 1), a\($0 - 1)] AS a\($0)" }.joined(separator: ", ")
        let equal = try outcome("SELECT [1, 1] AS a0, \(doubled), eq(a40, a40) AS e FROM t")
        #expect(["memory_limit", "time_limit"].contains(equal))
        let key = (1...60).map { _ in "a" }.joined(separator: ".")
        let nested = Array(repeating: "map_put(p, x, map_new()) AS x", count: 1200).joined(separator: ", ")
        let deep = try outcome("SELECT '\(key)' AS p, 1 AS x, \(nested) FROM t")
        #expect(deep == "depth_limit")
    }

    @Test(arguments: [
        "sprintf('~.*s', payload.n, 'abc')", "sprintf('~*.*s', 3, payload.n, 'abc')", "sprintf('~.*ts', -5, 'abc')",
    ])
    func `a precision from a payload is checked`(call: String) throws {
        #expect(try outcome("SELECT \(call) AS a FROM t", payload: #"{"n":-5}"#) == "bad_argument")
    }

    /// Half a second without a look at the clock in between.
    @Test(arguments: ["gzip", "reverse"])
    func `a single call ends in time, too`(function: String) throws {
        var random = SplitMix64(seed: 1)
        let letters = (0..<2_000_000).map { _ in "中文字元é".randomElement(using: &random) ?? "x" }
        let name = try outcome(
            "SELECT \(function)(payload) as a FROM t", payload: String(letters), clock: .manual(step: 10_000_000))
        #expect(name == EvaluationError.timeLimit.name)
    }

    /// So many times the same letter, as zlib writes it.
    private func packed(_ count: Int, windowBits: Int32) throws -> [UInt8] {
        var text = [UInt8](repeating: UInt8(ascii: "x"), count: count)
        var result = [UInt8](repeating: 0, count: 64 * 1024)
        // In one place: zlib remembers the address.
        let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
        stream.initialize(to: z_stream())
        defer { stream.deallocate() }
        try #require(sluice_deflate_init(stream, Z_DEFAULT_COMPRESSION, windowBits) == Z_OK)
        defer { deflateEnd(stream) }
        let written = text.withUnsafeMutableBufferPointer { text in
            result.withUnsafeMutableBufferPointer { result in
                (stream.pointee.next_in, stream.pointee.avail_in) = (text.baseAddress, UInt32(text.count))
                (stream.pointee.next_out, stream.pointee.avail_out) = (result.baseAddress, UInt32(result.count))
                return deflate(stream, Z_FINISH) == Z_STREAM_END ? result.count - Int(stream.pointee.avail_out) : 0
            }
        }
        return Array(result[..<written])
    }

    @Test(arguments: [("gunzip", 31), ("unzip", -15), ("zip_uncompress", 15)])
    func `a compressed bomb is not expanded beyond 8 MB`(unpack: String, windowBits: Int32) throws {
        let context = EvaluationContext(node: "n", processorClock: .manual(step: 0))
        let rows = RowList()
        for (size, expected) in [((8 << 20) - 100, ""), ((8 << 20) + 1, "memory_limit")] {
            let bytes = try packed(size, windowBits: windowBits)
            let bomb = RuleBench.event(
                payload: nil, [("payload", .string(bytes))])
            context.arena.reset()
            rows.removeAll()
            let rule = try #require(CompiledRule.compile(sql: "SELECT \(unpack)(payload) AS a FROM t", id: "r").rule)
            let outcome = rule.evaluate(bomb, in: context, rows: rows)
            if case .failed(let error) = outcome {
                #expect(error.name == expected)
            } else {
                #expect(expected.isEmpty)
            }
        }
    }

    @Test(arguments: [
        "pad('x', 8388609)", "pad('x', 9000000, 'leading', 'ab')", "sprintf('~9000000s', 'x')",
        "replace(pad(clientid, 3000000, 'leading', 'a'), 'a', 'bbbb')",
        "regex_replace(pad('', 90000, 'leading', 'a'), 'a', pad('', 1000))",
        "join_to_string(pad('', 90000), [1..100])", "concat(pad('', 5000000), pad('', 5000000))",
        "pad('', 5000000) + pad('', 5000000)",
    ])
    func `a text has 8 MB at most`(call: String) throws {
        let result = try outcome("SELECT \(call) AS a FROM t")
        #expect(["memory_limit", "time_limit"].contains(result))
    }

    @Test(arguments: [
        ("FOREACH [1..10000] AS i DO payload AS p FROM t", "memory_limit"),
        ("FOREACH [1..10000] AS i DO [payload] AS p FROM t", "memory_limit"),
        ("FOREACH [1..10000] AS i DO i AS p FROM t", "passed"),
        ("FOREACH [1..10001] AS i DO i AS p FROM t", "row_limit"),
        // Without DO the rows may repeat 64 MiB.
        ("FOREACH [1..6000] AS i FROM t", "passed"),
        ("FOREACH [1..7000] AS i FROM t", "memory_limit"),
        ("SELECT \((0..<2_000).map { "payload AS p\($0)" }.joined(separator: ",")) FROM t", "memory_limit"),
        ("SELECT \((0..<200).map { "payload AS p\($0)" }.joined(separator: ",")) FROM t", "passed"),
    ])
    func `the rows of a rule have 8 MB of text at most`(sql: String, expected: String) throws {
        let payload = String(repeating: "x", count: 10_000)
        #expect(try outcome(sql, payload: payload) == expected)
    }

    @Test(arguments: [
        "FOREACH [1..10000] AS i DO regex_match(payload, '(a+)+$') AS m FROM t",
        "FOREACH [1..10000] AS i DO sha256(payload) AS h FROM t",
        "FOREACH [1..10000] AS i DO find(payload, 'b') AS h FROM t",
        "FOREACH [1..10000] AS i DO length(split(payload, 'b')) AS h FROM t",
        "FOREACH [1..10000] AS i DO gzip(payload) AS h FROM t",
    ])
    func `an evaluation takes 50 ms at most`(sql: String) throws {
        let payload = String(repeating: "a", count: 200_000)
        // The bound and the last step that was begun in time.
        let result = try outcome(sql, payload: payload, clock: running)
        #expect(["time_limit", "memory_limit", "regex_limit", "bad_argument"].contains(result), "\(result)")
    }

    @Test func `a template writes 8 MB at most`() throws {
        let text = String(repeating: "${payload}", count: 2_000)
        let template = Template.compile(text)
        let context = EvaluationContext(node: "n", processorClock: .manual(step: 0))
        let rows = RowList()
        let rule = try #require(CompiledRule.compile(sql: "SELECT payload FROM t", id: "r").rule)
        let event = RuleBench.event(payload: String(repeating: "x", count: 10_000))
        #expect(rule.evaluate(event, in: context, rows: rows) == .passed(1))
        let output = OutputBuffer()
        #expect(throws: EvaluationError.memoryLimit) {
            try template.render(row: rows[0], into: output, context: TemplateContext(arena: context.arena))
        }
        #expect(output.count < 9 << 20)
    }
}
