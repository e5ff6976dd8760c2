/// Finds an `on_change` or a `sustained` whose values cannot change in the rows that WHERE selects.
package enum FixedChangeCheck {
    package static func fixedCondition(in outline: StatementOutline) -> StatementOutline.Finding? {
        let repeated = outline.conjuncts(ofKey: outline.rule.options.alarm?.condition).map { term in
            outline.conjuncts.first(where: term.isSame)
        }
        guard repeated.allSatisfy({ $0 != nil }), let test = repeated.first ?? nil else { return nil }
        return .init(
            message: "sustained sees only the messages that meet this, so its condition never becomes false",
            hint: "remove this test here, and keep it in sustained.condition", span: test.span)
    }

    package static func finding(in outline: StatementOutline, _ filter: RowGateSettings.OnChange)
        -> StatementOutline.Finding?
    {
        // An alarm's end has a row that does not meet WHERE.
        guard outline.rule.options.alarm == nil, !outline.rule.hasWindow else { return nil }
        let key = KeyValues.of(filter.key, in: outline)
        var fixed: (name: String, test: Expression)?
        for name in filter.fields {
            let value = outline.member(name.split(separator: ".").map(String.init))
            if let test = outline.conjuncts.first(where: { fixes(value, $0) }) {
                fixed = fixed ?? (name, test)
            } else if !namesSender(value), !value.isLiteral, !key.contains(where: value.isSame) {
                return nil
            }
        }
        guard let (name, test) = fixed else { return nil }
        let remedy = "write sustained: {key: …, condition: \(outline.text(test))} in place of on_change and this test"
        return .init(
            message: "on_change sees only the rows that meet this, so `\(name)` never changes, "
                + "and only each key's first row passes",
            hint: outline.rule.options.version < .v2
                ? "use `version: 2` and \(remedy); or move this test to the action's `when`" : remedy,
            span: test.span)
    }

    static func fixes(_ value: Expression, _ test: Expression) -> Bool {
        if let selection = test.selection { return selection.choices.count == 1 && selection.value.isSame(as: value) }
        if case .not(let operand) = test.kind { return operand.isSame(as: value) }
        return test.isSame(as: value)
    }

    private static func namesSender(_ value: Expression) -> Bool {
        value.isOfTopic || ["clientid", "username"].contains(value.reference?.name)
    }
}
