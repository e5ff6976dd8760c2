/// Calls that a constant argument dooms, whatever the others are: a pattern that is none, a unit that there is not.
extension Compiler {
    /// Arguments that a function takes, and which of them are good or bad by themselves.
    private struct Trial {
        let arguments: [Value]
        let positions: [Int]

        init(_ arguments: Value..., judging positions: Int...) {
            self.arguments = arguments
            self.positions = positions
        }
    }

    private static let trials: [String: Trial] = [
        "regex_match": Trial(.string("a"), .string("a"), judging: 1),
        "regex_extract": Trial(.string("a"), .string("a"), judging: 1),
        "regex_replace": Trial(.string("a"), .string("a"), .string("b"), judging: 1),
        "split": Trial(.string("a,b"), .string(","), .string("trailing"), judging: 2),
        "replace": Trial(.string("a"), .string("a"), .string("b"), .string("all"), judging: 3),
        "pad": Trial(.string("a"), .integer(3), .string("leading"), judging: 2),
        "hash": Trial(.string("sha256"), .string("a"), judging: 0),
        "hmac": Trial(.string("sha256"), .string("k"), .string("a"), .string("hex"), judging: 0, 1, 3),
        "hmac_sha1": Trial(.string("k"), .string("a"), .string("hex"), judging: 0, 2),
        "hmac_sha256": Trial(.string("k"), .string("a"), .string("hex"), judging: 0, 2),
        "hmac_sha512": Trial(.string("k"), .string("a"), .string("hex"), judging: 0, 2),
        "now_timestamp": Trial(.string("second"), judging: 0),
        "now_rfc3339": Trial(.string("second"), judging: 0),
        "unix_ts_to_rfc3339": Trial(.integer(1), .string("second"), judging: 1),
        "rfc3339_to_unix_ts": Trial(.string("2026-01-01T00:00:00Z"), .string("second"), judging: 1),
        "format_date": Trial(.string("second"), .string("+00:00"), .string("%Y"), .integer(1), judging: 0, 1),
    ]

    /// Says so where such an argument makes sure that the call raises.
    mutating func checkConstants(of entry: FunctionEntry, _ arguments: [CompiledExpression], _ span: Range<Int>) {
        guard let trial = Self.trials[entry.name], arguments.count <= trial.arguments.count else { return }
        for position in trial.positions where position < arguments.count {
            guard let constant = arguments[position].constant, version < .v2 || constant.isText else { continue }
            var values = Array(trial.arguments.prefix(arguments.count))
            values[position] = constant
            let context = trialContext ?? EvaluationContext(node: "")
            trialContext = context
            context.arena.reset()
            context.frame.beginCounting()
            let error = values.withUnsafeBufferPointer { values -> EvaluationError? in
                do throws(EvaluationError) {
                    _ = try entry.body(values, context)
                    return nil
                } catch { return error }
            }
            guard let error else { continue }
            return diagnostics.append(
                Diagnostic(
                    .alwaysRaises, span, "`\(text(span))` raises an error for every message", hint: error.explanation))
        }
    }
}
