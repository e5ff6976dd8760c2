import RuleEngine
import TestSupport
import Testing
import Windows

@Suite struct `State operator` {
    static let mean =
        "SELECT clientid, avg(payload.v) AS v FROM t WHERE qos = 1 GROUP BY clientid, tumblingwindow(ss, 10)"
    static let statements = [
        mean,
        "SELECT clientid, count(*) AS n, min(payload.v) AS low, stddev(payload.v) AS spread, first_value(payload) AS first, "
            + "window_end() AS last FROM t GROUP BY clientid, hoppingwindow(ss, 12, 3) HAVING n > 1",
        "SELECT payload.v AS v, lag(v, 3, -1) OVER (PARTITION BY clientid) AS earlier FROM t WHERE v > earlier",
    ]

    /// Those that release 0.3.0 does not have.
    private static let laterStatements =
        [
            "tumblingwindow(ss, 10)", "hoppingwindow(ss, 12, 3)", "slidingwindow(mi, 3)", "slidingwindow(ss, 5, 3)",
            "sessionwindow(ss, 30, 4)", "countwindow(3)", "countwindow(4, 2)",
        ].map {
            "SELECT clientid, sum(payload.v - lag(payload.v)) AS rise, min(payload.v) AS low, first_value(payload.v) AS first, "
                + "count(DISTINCT payload.v) AS kinds, median(payload.v) AS middle, collect(payload.v) AS all FROM t "
                + "GROUP BY clientid, \($0)"
        } + ["SELECT acc_sum(payload.v) AS total, latest(payload.v) OVER (WHEN payload.v > 5) AS high FROM t"]

    private static func alarm(isSilence: Bool) -> StateSettings {
        var settings = StateSettings()
        settings.alarm = .init(isSilence: isSilence, key: nil, duration: 4000, resolves: true)
        return settings
    }

    @Test(arguments: 0..<TestSize.count(1 as UInt64, full: 3)) func `a restart changes no result`(seed: UInt64) throws {
        let warm = "SELECT clientid, payload.v AS v FROM t WHERE v > 2"
        let rules =
            try (Self.statements + Self.laterStatements).map { try StateBench.rule($0) }
            + [true, false].map { try StateBench.rule(warm, Self.alarm(isSilence: $0)) }
        for rule in rules {
            var random = RandomSource(seed: seed)
            let (steady, restarted) = (StateBench(rule), StateBench(rule))
            var time = 0
            for _ in 0..<200 {
                time += Int.random(in: 0..<2000, using: &random)
                let (value, client) = (Int.random(in: 0..<10, using: &random), Int.random(in: 0..<4, using: &random))
                for bench in [steady, restarted] { bench.feed("{\"v\":\(value)}", from: "c\(client)", at: time) }
                if Int.random(in: 0..<5, using: &random) == 0 { restarted.run.restart() }
            }
            for bench in [steady, restarted] { bench.advance(to: time + 60_000) }
            #expect(steady.rows.count > 10 && steady.failures.isEmpty)
            #expect(steady.times == restarted.times)
            #expect(Set(steady.rows.map { "\($0)" }) == Set(restarted.rows.map { "\($0)" }))
        }
    }

    @Test func `a key beyond the bound is rejected, and the others go on`() throws {
        var settings = StateSettings()
        settings.maxKeys = 2
        let bench = try StateBench(Self.mean, settings)
        for client in ["a", "b", "c", "a"] { bench.feed(#"{"v":1}"#, from: client, at: 1000) }
        bench.feed(#"{"v":1}"#, from: "c", at: 13_000)
        bench.advance(to: 30_000)
        #expect(bench.failures == ["state_limit"])
        #expect(bench.times == [1000, 12_000, 12_000, 22_000])
    }

    @Test func `a message that ends the condition cancels the timer even if a field raises`() throws {
        let sql = "SELECT round(payload.load, 1) AS load, payload.v - 0 AS v FROM t WHERE v > 2"
        let bench = try StateBench(sql, Self.alarm(isSilence: false))
        bench.feed(#"{"v":3,"load":1.25}"#, at: 0)
        bench.feed(#"{"v":"high"}"#, at: 1000)
        bench.feed(#"{"v":3,"load":"full"}"#, at: 2000)
        bench.feed(#"{"v":1,"load":"full"}"#, at: 5000)
        bench.advance(to: 60_000)
        #expect(bench.times == [1000, 2000, 4000, 5000] && bench.failures.count == 2)
    }

    @Test(arguments: laterStatements) func `a forgotten key leaves nothing behind`(sql: String) throws {
        var settings = StateSettings()
        settings.maxBytes = 8 * 1024
        let bench = try StateBench(
            sql.replacing("OVER (", with: "OVER (PARTITION BY clientid ").replacing(
                "acc_sum(payload.v)", with: "1"), settings)
        for round in 0..<100 {
            for value in 0..<5 { bench.feed("{\"v\":\(value + 6)}", from: "c\(round)", at: round * 10) }
            #expect(bench.forget("c\(round)"))
        }
        #expect(bench.failures.isEmpty && bench.rows.count >= 100 && !bench.forget("c0"))
    }

    @Test func `a bad value fails only the messages that depend on it`() throws {
        let bench = try StateBench("SELECT acc_sum(payload.v - lag(payload.v)) AS total FROM t")
        for value in ["\"n/a\"", "1", "2", "4"] { bench.feed("{\"v\":\(value)}", at: 0) }
        #expect(bench.failures == ["bad_argument"])
        #expect(bench.rows.last == .object([StoredMember(key: Array("total".utf8), value: .integer(3))]))
    }

    @Test func `a count window's size does not grow with its length`() throws {
        var settings = StateSettings()
        settings.maxBytes = 1024
        let bench = try StateBench("SELECT avg(payload.v) AS v FROM t GROUP BY countwindow(500)", settings)
        for _ in 0..<1000 { bench.feed(#"{"v":1}"#, at: 0) }
        #expect(bench.failures.isEmpty && bench.rows.count == 2)
    }

    @Test func `an aggregate without values leaves the other fields`() throws {
        let bench = try StateBench(
            "SELECT round(avg(payload.v)) AS v, round(avg(payload.w)) AS w FROM t GROUP BY tumblingwindow(ss, 1)")
        bench.feed(#"{"v":2}"#, at: 0)
        bench.advance(to: 5000)
        #expect(bench.failures.isEmpty && bench.rows.count == 1)
    }

    @Test func `a field that fails is reported, and does not hide the alarm`() throws {
        let bench = try StateBench(
            "SELECT 100 / payload.load AS ratio FROM t WHERE payload.v > 2", Self.alarm(isSilence: false))
        bench.feed(#"{"v":3,"load":0}"#, at: 0)
        bench.advance(to: 5000)
        #expect(bench.failures == ["arithmetic"] && bench.times == [0, 4000])
    }

    @Test func `one bad element leaves the others`() throws {
        let bench = try StateBench("FOREACH payload.all AS e DO sum(e) AS total FROM t GROUP BY tumblingwindow(ss, 1)")
        bench.feed(#"{"all":[1,"two",4]}"#, at: 0)
        bench.advance(to: 5000)
        #expect(bench.failures == ["bad_argument"])
        #expect(bench.rows == [.object([StoredMember(key: Array("total".utf8), value: .integer(5))])])
    }

    @Test func `a key that repeats a field is that field`() throws {
        let bench = try StateBench("SELECT qos + 1 AS qos FROM t GROUP BY qos + 1, tumblingwindow(ss, 1)")
        bench.feed("{}", at: 0)
        bench.advance(to: 5000)
        #expect(bench.rows == [.object([StoredMember(key: Array("qos".utf8), value: .integer(2))])])
    }

    @Test(arguments: [
        ("avg(payload.v) AS v", "avg(payload.v) AS mean", true), ("(ss, 10)", "(ss, 10) HAVING v > 1", true),
        ("avg(payload.v) AS v", "round(avg(payload.v), 1) AS v", true), ("SELECT ", "select\n  ", true),
        ("avg(", "max(", false), ("payload.v", "payload.w", false), ("qos = 1", "qos = 2", false),
        ("FROM t", "FROM u", false), ("(ss, 10)", "(ss, 20)", false), ("BY clientid", "BY clientid, topic", false),
    ])
    func `an edit keeps the state unless it changes the inputs`(old: String, new: String, keeps: Bool) throws {
        let edited = try StateBench.rule(Self.mean.replacing(old, with: new))
        #expect(try (edited.fingerprint == StateBench.rule(Self.mean).fingerprint) == keeps)
    }

    /// A fingerprint names the stored state, so a release that changes it would restart every rule's state.
    @Test func `fingerprints are stable`() throws {
        let rules =
            try Self.statements.map { try StateBench.rule($0) }
            + [StateBench.rule("SELECT clientid FROM t", Self.alarm(isSilence: true))]
        #expect(
            rules.map(\.fingerprint) == [
                6_331_046_556_016_290_261, 10_824_082_550_899_534_798, 13_514_603_724_495_608_229,
                691_255_142_915_048_583,
            ])
    }
}
