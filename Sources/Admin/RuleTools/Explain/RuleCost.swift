import OfflineRules
package import RuleEngine

/// What evaluating a rule for one event costs, measured in this process.
package struct RuleCost: Sendable, Encodable {
    /// Nanoseconds for one evaluation: the median of ``rounds``.
    package let nanoseconds: Double
    /// With the rows written as JSON.
    package let nanosecondsWithJSON: Double
    /// Of the fastest and the slowest round.
    package let fastest: Double
    package let slowest: Double
    package let rounds: Int
    package let evaluationsPerRound: Int
    /// How the evaluation ends: `passed`, `no_result`, or the error.
    package let outcome: String
    package let rows: Int
    /// Of the rows as JSON.
    package let rowBytes: Int
    package let payloadBytes: Int
    /// Memory that one evaluation takes from its arena.
    package let arenaBytes: Int
    /// Where the event came from.
    package let sample: String
    /// Whether FROM takes the event; it is measured all the same.
    package let isListenedTo: Bool
    /// Nothing can be said about speed from such a build.
    package let isDebugBuild: Bool
}

extension RuleCost {
    private static let rounds = 5
    private static let roundLength = Duration.milliseconds(20)

    /// Takes about a quarter of a second; the clock stands still for the rule.
    ///
    /// - Throws: what the sample's values or the rows' JSON raise.
    package static func measure(
        _ rule: CompiledRule, _ sample: RuleSample, undefinedAs: JSON.UndefinedEncoding = .text
    ) throws(EvaluationError) -> RuleCost {
        let event = try SampleEvent(sample.columns)
        let context = EvaluationContext(node: "sluice@127.0.0.1", random: RandomSource(seed: 1))
        context.nowNanoseconds = sample.now
        let timer = EvaluationTimer(rule: rule, event: event, context: context, undefinedAs: undefinedAs)
        let outcome = timer.evaluate()
        let arenaBytes = context.arena.used
        let (rows, rowBytes) = rule.selectsRows ? (timer.rows.count, try timer.writeRows()) : (0, 0)
        let count = timer.calibrate(roundLength)
        let plain = (0..<rounds).map { _ in timer.round(count, writes: false) }.sorted()
        let written = (0..<rounds).map { _ in timer.round(count, writes: rule.selectsRows) }.sorted()
        return RuleCost(
            nanoseconds: plain[rounds / 2], nanosecondsWithJSON: written[rounds / 2], fastest: plain[0],
            slowest: plain[rounds - 1], rounds: rounds, evaluationsPerRound: count, outcome: Self.name(outcome),
            rows: rows, rowBytes: rowBytes, payloadBytes: sample.payloadBytes, arenaBytes: arenaBytes,
            sample: sample.origin, isListenedTo: sample.isListenedTo(by: rule), isDebugBuild: Self.isDebug)
    }

    private static func name(_ outcome: Outcome) -> String {
        switch outcome {
        case .passed: "passed"
        case .noResult: "no_result"
        case .failed(let error): "failed: \(error.explanation)"
        }
    }

    private static var isDebug: Bool {
        #if DEBUG
        true
        #else
        false
        #endif
    }

    /// For people; lines that are indented by two, each with a line break.
    package var text: String {
        let isInput = outcome == "passed" && rows == 0
        let rowsText =
            isInput
            ? "an input for the rule's state" : "\(rows) \(rows == 1 ? "row" : "rows") of \(rowBytes) bytes as JSON"
        var text = "  cost on \(sample):\n"
        if !isListenedTo { text += "    note: FROM does not match this event; it is evaluated anyway\n" }
        text +=
            "    \(Self.nanoseconds(nanoseconds)) per evaluation (\(Self.nanoseconds(fastest)) to \(Self.nanoseconds(slowest)))"
        if rows > 0 { text += ", \(Self.nanoseconds(nanosecondsWithJSON)) with the rows as JSON" }
        text +=
            "\n    outcome: \(outcome); \(rowsText); payload \(payloadBytes) bytes; \(arenaBytes) bytes of scratch memory\n"
        text +=
            "    measured: median of \(rounds) rounds of \(evaluationsPerRound) evaluations, one thread, columns precomputed\n"
        if isInput { text += "    note: the work of the rule's state, on the leader, is not included\n" }
        if isDebugBuild { text += "    note: a debug build; a release build is many times faster\n" }
        return text
    }

    private static func nanoseconds(_ value: Double) -> String {
        value < 10_000 ? "\(Int(value.rounded())) ns" : "\(Int((value / 1000).rounded())) µs"
    }
}
