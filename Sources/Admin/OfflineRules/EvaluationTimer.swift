import Buffers
package import RuleEngine

/// Evaluates one rule again and again for one event. Unoptimised, its loops would add to the times that it reports.
package struct EvaluationTimer {
    private let rule: CompiledRule
    private let event: any EventColumns
    private let context: EvaluationContext
    private let undefinedAs: JSON.UndefinedEncoding
    package let rows = RowList()
    private let output = OutputBuffer()

    package init(
        rule: CompiledRule, event: any EventColumns, context: EvaluationContext,
        undefinedAs: JSON.UndefinedEncoding = .text
    ) {
        self.rule = rule
        self.event = event
        self.context = context
        self.undefinedAs = undefinedAs
    }

    package func evaluate() -> Outcome {
        context.arena.reset()
        rows.removeAll()
        return rule.evaluate(event, in: context, rows: rows)
    }

    /// - Returns: the bytes of the last evaluation's rows.
    package func writeRows(limit: Int = EvaluationLimits.outputBytes) throws(EvaluationError) -> Int {
        output.truncate(to: 0)
        for index in 0..<rows.count { try JSON.append(rows[index], to: output, undefinedAs: undefinedAs, limit: limit) }
        return output.bytes.count
    }

    /// - Returns: how many evaluations take about so long.
    package func calibrate(_ length: Duration) -> Int {
        var count = 16
        while count < 4_000_000 {
            let taken = round(count, writes: false) * Double(count)
            if taken > 2_000_000 { return max(1, Int(Double(count) * (length / .nanoseconds(1)) / taken)) }
            count *= 4
        }
        return count
    }

    /// - Returns: nanoseconds of one evaluation.
    package func round(_ count: Int, writes: Bool) -> Double {
        let start = ContinuousClock.now
        for _ in 0..<count {
            _ = evaluate()
            // What cannot be written was found before the measurement.
            if writes { _ = try? writeRows() }
        }
        return (ContinuousClock.now - start) / .nanoseconds(1) / Double(count)
    }

    /// The median of single evaluations with their rows' JSON, measured for 20 ms at most.
    /// - Returns: nil if a row cannot be written.
    package func medianNanoseconds() -> Int? {
        let start = ContinuousClock.now
        var times: [Duration] = []
        repeat {
            let before = ContinuousClock.now
            if case .passed = evaluate(), (try? writeRows(limit: EvaluationLimits.maxRowBytes)) == nil { return nil }
            times.append(ContinuousClock.now - before)
        } while times.count < 1000 && ContinuousClock.now - start < .milliseconds(20)
        return Int(times.sorted()[times.count / 2] / .nanoseconds(1))
    }
}
