import Buffers
import RuleEngine
import TestSupport
import Testing

/// A payload is compared with those before it on its topic. Whatever came before, it must give what it gives alone.
@Suite struct `Payloads that are like those before` {
    /// An event whose payload ends where its memory does.
    private final class GuardedEvent: EventColumns {
        private let text: JSONRowTests.GuardedText
        private var payload = Value.emptyString

        init() throws { text = try #require(JSONRowTests.GuardedText()) }

        func set(_ bytes: [UInt8]) { payload = .string(text.set(bytes)) }

        var present: [Column] { [.payload] }
        func value(of column: Column, in context: EvaluationContext) -> Value {
            column == .payload ? payload : .undefined
        }
    }

    private static let statement = """
        SELECT payload.temp AS t, payload.device.id AS id, payload.device AS d, payload.list[2] AS l, payload.list AS a, \
        payload.ok AS ok, payload.nosuch AS n, payload.name AS name FROM "t/#" WHERE payload.temp != 3
        """

    /// The statement's result in a context that has seen other payloads, and in a new one.
    private struct Pair {
        let rule: CompiledRule
        let event: GuardedEvent
        let bench = RuleBench()

        init(_ sql: String) throws {
            rule = try #require(CompiledRule.compile(sql: sql, id: "r").rule)
            event = try GuardedEvent()
        }

        func results(_ payload: [UInt8]) throws -> (after: RuleBench.Result, alone: RuleBench.Result) {
            event.set(payload)
            return (try bench.run(rule, event), try RuleBench().run(rule, event))
        }

        func expectSame(_ payload: String) throws {
            let (after, alone) = try results(Array(payload.utf8))
            #expect(after == alone, "\(payload)")
        }
    }

    private static func text(_ temp: String, _ id: String, _ list: String, _ name: String) -> String {
        #"{"temp":\#(temp),"device":{"id":"\#(id)","n":7},"list":[\#(list)],"ok":true,"name":"\#(name)"}"#
    }

    @Test func `other values, of the same length or another`() throws {
        let pair = try Pair(Self.statement)
        let first = Self.text("36.5", "dev-1", #"1,"a""#, "kitchen")
        for _ in 0..<8 { try pair.expectSame(first) }
        for temp in [
            "12.5", "9.75", "3", "-3", "03.5", "0.55", "-0.5", "1e21", "1e999", "1.e1", "12.", "+1.5", "3,.5", "99.9",
        ] {
            try pair.expectSame(Self.text(temp, "dev-1", #"1,"a""#, "kitchen"))
            try pair.expectSame(Self.text("100.25", "dev-22", temp + #","b""#, ""))
        }
        for name in [
            "kitch\\n", #"kit"hen"#, "kitch\u{1}n", "küche-", "kitchen\\", #"a","b":"c"#, "\\u0041x", "\u{7F}itchen",
        ] {
            try pair.expectSame(Self.text("36.5", "dev-1", #"1,"a""#, name))
            try pair.expectSame(Self.text("36.5", name, #"1,"a""#, "kitchen"))
        }
        for odd in [first + " ", " " + first, first + "}", String(first.dropLast()), "", "{}", "[]", "7"] {
            try pair.expectSame(odd)
        }
    }

    /// Shorter than what the processor compares at once, too.
    @Test func `payloads of any length, several of each`() throws {
        let pair = try Pair("SELECT payload.id AS id, payload.t AS t FROM \"t/#\"")
        for _ in 0..<2 { try pair.expectSame(#"{"id":"pump-0123456789","t":21.5}"#) }
        for length in Array(0..<64) + (0..<64).reversed() {
            for digit in 0..<5 {
                try pair.expectSame(#"{"id":"\#(String(repeating: "x", count: length))","t":2\#(digit).5}"#)
                try pair.expectSame(#"{"t":\#(digit)}"#)
            }
        }
    }

    @Test func `text that holds JSON is read on whatever was there before`() throws {
        let pair = try Pair("SELECT payload.s[1] AS a, payload.s AS s, payload.o.x AS x, payload.l[-1] AS l FROM t")
        for _ in 0..<4 {
            for s in ["[1]", "[2]", "abc", "[3]", "x y"] {
                for _ in 0..<5 {
                    try pair.expectSame(#"{"s":"\#(s)","o":{"x":1,"x":2},"l":[1,2,3],"pad":"0123456789"}"#)
                }
            }
        }
    }

    /// - Parameter elements: makes payloads of 130, 900, 2,200 and 5,000 bytes.
    @Test(arguments: [0, 20, 54, 125])
    func `damaged payloads fail as they do alone`(_ elements: Int) throws {
        let seed = TestSize.seed
        var random = RandomSource(seed: seed)
        let pair = try Pair(Self.statement)
        let marks = Array("\"\\{}[],:.-0e \u{0}".utf8)
        for round in 0..<TestSize.count(400, full: 4_000) {
            let temp = "\(Int.random(in: 0...120, using: &random)).\(Int.random(in: 0...99, using: &random))"
            let rows = (0..<elements).map { _ in
                #",{"v":\#(Int.random(in: 100...999, using: &random)).5,"unit":"°C","n":"\#("ab".randomElement(using: &random) ?? "a")"}"#
            }
            let list = #"1,"a""# + rows.joined()
            var payload = Array(Self.text(temp, "dev-\(round % 12)", list, "hall").utf8)
            if round % 3 == 0 {
                let place = Int.random(in: 0..<payload.count, using: &random)
                payload[place] = marks.randomElement(using: &random) ?? 0
            }
            let (after, alone) = try pair.results(payload)
            guard after == alone else {
                Issue.record(
                    "seed \(seed), round \(round): \(String(decoding: payload, as: UTF8.self)): \(after), not \(alone)")
                return
            }
        }
    }
}
