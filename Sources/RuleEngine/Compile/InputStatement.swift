/// The part of a stateful statement that is evaluated for each event. It gives a list of values, not rows.
struct InputStatement {
    /// What follows the values.
    enum Row {
        case none
        /// The row of the fields.
        case plain
        /// The row, and whether the condition is true. A false condition does not reject the event then.
        case marked
    }

    /// The values and the condition may use their aliases.
    var fields: [Field]
    var condition: Expression?
    var values: [Expression] = []
    var row = Row.none
}

extension Compiler {
    mutating func compile(_ input: InputStatement) throws(EvaluationError) -> RuleProgram {
        var list = try compileFields(input.fields, Scope())
        uses = Uses()
        for step in list.steps { order.append(RulePlan.Step(.field, step.text, isConstant: step.isConstant)) }
        var test = Condition { _ in true }
        if let condition = input.condition {
            test = Condition(holds: try compileClause(.condition, condition, list.scope.overlaid()))
            let note = input.row == .marked ? "false cancels the key's timer" : "false ends the rule here"
            order.append(RulePlan.Step(.condition, "WHERE " + text(condition.span), note: note))
        }
        // A message that ends the condition may lack what a field needs, and must cancel the timer all the same.
        if input.row == .marked { list.deferWhatCanWait(untilAfter: uses.slots, defersErrors: true) }
        var values: [InputValue] = []
        for value in input.values {
            values.append(InputValue(evaluate: try compile(value, list.scope).evaluate))
            order.append(RulePlan.Step(.field, text(value.span), note: "queued for the rule's state"))
        }
        let fields = sequence(list.steps.filter(\.isEager).map { Step(run: $0.run) }) ?? Step { _ in }
        let deferred = list.steps.filter { !$0.isEager }.map { (step: Step(run: $0.run), slot: $0.target ?? $0.result) }
        return watched { [test, values, row = list.row, mode = input.row] frame, rows throws(EvaluationError) in
            try fields.run(frame)
            let holds = try test.holds(frame)
            guard holds || mode == .marked else { return 0 }
            for (step, slot) in deferred {
                do throws(EvaluationError) { try step.run(frame) } catch {
                    guard !holds, !error.isBound else { throw error }
                    frame.slots[slot] = .undefined
                }
            }
            let before = rows.count
            for value in values { rows.append(try value.evaluate(frame)) }
            // A window that only counts has no values, and an event with none would count as rejected.
            rows.append(mode == .none ? .undefined : try row.build(frame))
            if mode == .marked { rows.append(.boolean(holds)) }
            return rows.count - before
        }
    }
}

/// As ``Step``.
private struct InputValue {
    let evaluate: Evaluator
}
