import ConfigSchema
import RuleFiles
import Testing

struct LoadLimitTests {
    @Test func `nested variables are refused at the expansion limit`() {
        let levels = (1...9).map { "  v\($0): \"\(String(repeating: "${var:v\($0 - 1)}", count: 10))\"\n" }
        let loaded = load(
            "vars:\n  v0: xxxxxxxxxx\n\(levels.joined())rules: {r: {sql: SELECT * FROM t, description: \"${var:v9}\"}}")
        #expect(
            loaded.problems.first?.headline.hasPrefix("r1.yaml:9:7: error YAML007: references and defaults") == true)
        #expect(loaded.broken["rule:r"]?.map(\.code) == [.limit])
    }

    @Test func `one template reports a bounded number of problems`() {
        let payload = (1...500).map { "${a\($0)} ${b[\($0)]} ${evn:X}" }.joined()
        let loaded = load(
            "rules: {r: {sql: SELECT qos FROM t, actions: [{republish: {topic: o, payload: \"\(payload)\"}}]}}")
        #expect(loaded.isValid && (1...60).contains(loaded.problems.count))
    }

    @Test func `the search for cycles follows a chain and says when it stops early`() {
        func ring(_ count: Int, _ topic: (Int) -> String) -> [ConfigProblem] {
            let rules = (0..<count).map {
                "  r\($0): {sql: SELECT * FROM \"\(topic($0))\", actions: [{republish: {topic: \(topic(($0 + 1) % count))}}]}\n"
            }
            return load("rules:\n" + rules.joined()).problems
        }
        #expect(ring(4) { "t/\($0)" }.map(\.message) == ["republished messages form a cycle: r0 → r1 → r2 → r3 → r0"])
        #expect(ring(550) { _ in "t" }.contains { $0.code == .republishCycle && $0.severity == .info })
    }
}
