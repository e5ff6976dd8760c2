import Buffers
import RuleEngine
import Testing
import Windows

/// Runs an operator as the broker does, with a trace on some inputs, and collects its notes and rows.
private final class NoteBench {
    private static let start: Int64 = 1_767_225_600_000

    private(set) var state: StateOperator
    /// By the id of their subject.
    private(set) var notes: [StateTraceID: [(note: StateNote, values: [Int])]] = [:]
    /// The first member of each row, which is a list of the window's values.
    private(set) var rows: [[Int]] = []
    private let context = EvaluationContext(node: "n1", random: RandomSource(seed: 1))
    private var seed: UInt64 = 0

    init(_ rule: StatefulRule) {
        state = StateOperator(
            rule, in: EvaluationContext(node: "n1", random: RandomSource(seed: 0)), detectsOutages: false)
    }

    static func id(_ value: Int) -> StateTraceID { StateTraceID(high: 1, low: UInt64(value)) }

    func feed(_ value: Int, from client: String, at time: Int64, isTraced: Bool) throws {
        let event = RuleBench.event(
            payload: "{\"v\":\(value),\"ts\":\(Self.start + time)}", [("clientid", .text(client))])
        let (selected, inputs) = (RowList(), OutputBuffer())
        context.arena.reset()
        context.nowNanoseconds = (Self.start + time) * 1_000_000
        _ = state.rule.compiled.evaluate(event, in: context, rows: selected)
        var source = InputSource()
        if isTraced { source.trace = StateTrace(Self.id(value), archives: 1) }
        let templates = TemplateContext(arena: context.arena, ruleID: "r")
        try state.rule.appendInputs(selected, of: event, from: source, in: context, templates: templates, to: inputs)
        var reader = StoredReader(inputs.bytes)
        let input = StateInput(&reader)
        try apply(#require(input))
        withExtendedLifetime(inputs) {}
    }

    func close() throws { try apply(StateInput(.close, at: state.now)) }

    func restart() {
        seed += 1
        let evaluation = EvaluationContext(node: "n1", random: RandomSource(seed: seed))
        let (next, checkpoint) = (StateOperator(state.rule, in: evaluation, detectsOutages: false), OutputBuffer())
        state.beginRewrite()
        state.takeCheckpoint(into: checkpoint)
        #expect(!state.isRewriting && next.restore(checkpoint.bytes))
        state = next
    }

    private func apply(_ input: StateInput) throws {
        #expect(state.apply(input, limit: input.time))
        var reader = StoredReader(state.notes.bytes)
        while !reader.isAtEnd {
            let found = StateNote(reader.counted())
            let note = try #require(found)
            notes[note.subject.id, default: []].append((note, []))
        }
        reader = StoredReader(state.results.bytes)
        while !reader.isAtEnd, let result = StateResult(&reader) {
            #expect(result.error == nil)
            rows.append(
                try result.row(of: state.rule.compiled, in: context.arena).members[0].value.elements.map {
                    Int($0.integer)
                })
            if let note = result.note { notes[note.subject.id, default: []].append((note, rows[rows.count - 1])) }
        }
        state.notes.removeAll()
        state.results.removeAll()
    }

    /// The rows that a trace finds for a message.
    func follow(_ value: Int) throws -> [[Int]] {
        let counted = try #require(notes[Self.id(value)]?.first?.note)
        var (link, found) = (counted.link, [[Int]]())
        while let id = link, counted.label == .sliding || found.count < counted.windows {
            let row = try #require(notes[id]?.first { $0.note.position >= counted.position })
            guard row.note.kind == .row, counted.label != .sliding || row.note.start <= counted.start else { break }
            found.append(row.values)
            link = row.note.link
        }
        return found
    }
}

@Suite struct `State notes` {
    private static let windows = [
        "tumblingwindow(ss, 10)", "hoppingwindow(ss, 12, 3)", "slidingwindow(ss, 9)", "slidingwindow(ss, 5, 3)",
        "sessionwindow(ss, 30, 4)", "countwindow(3)", "countwindow(5, 2)",
    ]

    private static func rule(_ window: String, hasTime: Bool = false) throws -> StatefulRule {
        var options = CompileOptions()
        if hasTime { options.time = "payload.ts" }
        let sql = "SELECT collect(payload.v) AS all FROM t GROUP BY clientid, \(window)"
        return StatefulRule(
            try #require(CompiledRule.compile(sql: sql, id: "r", options: options).rule), StateSettings())
    }

    @Test(arguments: windows, [false, true])
    func `a message's notes lead to exactly the rows that have it`(window: String, hasTime: Bool) throws {
        let rule = try Self.rule(window, hasTime: hasTime)
        var random = RandomSource(seed: 7)
        let (bench, untraced) = (NoteBench(rule), NoteBench(rule))
        var (time, traced) = (Int64(0), [Int]())
        for value in 0..<200 {
            time += Bool.random(using: &random) ? 0 : Int64.random(in: 0..<4000, using: &random)
            let client = "c\(Int.random(in: 0..<3, using: &random))"
            if Int.random(in: 0..<3, using: &random) == 0 { traced.append(value) }
            try bench.feed(value, from: client, at: time, isTraced: traced.last == value)
            try untraced.feed(value, from: client, at: time, isTraced: false)
            if Int.random(in: 0..<10, using: &random) == 0 { for each in [bench, untraced] { each.restart() } }
        }
        for each in [bench, untraced] { try each.close() }
        #expect(bench.rows == untraced.rows && bench.rows.count > 20 && untraced.notes.isEmpty)
        #expect(bench.state.stateBytes == 0)
        for value in traced { #expect(try bench.follow(value) == bench.rows.filter { $0.contains(value) }) }
    }

    @Test func `a window does not grow with its archived messages`() throws {
        let bench = NoteBench(try StateBench.rule("SELECT count(*) FROM t GROUP BY clientid, tumblingwindow(hh, 1)"))
        try bench.feed(0, from: "c", at: 0, isTraced: true)
        let bytes = bench.state.stateBytes
        for value in 1..<100 { try bench.feed(value, from: "c", at: Int64(value), isTraced: true) }
        let link = try #require(bench.notes[NoteBench.id(99)]?.first?.note.link)
        #expect(bench.state.stateBytes == bytes && bench.state.holds(link))
        #expect(!bench.state.holds(StateTraceID(high: link.high - 3_600_000, low: link.low)))
    }
}
