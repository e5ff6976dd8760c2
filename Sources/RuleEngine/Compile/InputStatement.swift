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
        let list = try compileFields(input.fields, Scope())
        for step in list.steps { order.append(RulePlan.Step(.field, step.text, isConstant: step.isConstant)) }
        var test = Condition { _ in true }
        if let condition = input.condition {
            test = Condition(holds: try compileClause(.condition, condition, list.scope.overlaid()))
            let note = input.row == .marked ? "false cancels the key's timer" : "false ends the rule here"
            order.append(RulePlan.Step(.condition, "WHERE " + text(condition.span), note: note))
        }
        var values: [InputValue] = []
        for value in input.values {
            values.append(InputValue(evaluate: try compile(value, list.scope).evaluate))
            order.append(RulePlan.Step(.field, text(value.span), note: "queued for the rule's state"))
        }
        let fields = sequence(list.steps.map { Step(run: $0.run) }) ?? Step { _ in }
        return watched { [test, values, row = list.row, mode = input.row] frame, rows throws(EvaluationError) in
            try fields.run(frame)
            let holds = try test.holds(frame)
            guard holds || mode == .marked else { return 0 }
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
