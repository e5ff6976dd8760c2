/// Finds `m.value > 100` over Sparkplug's metrics. A failed sensor sends null, which is greater than any number.
enum NullMetricCheck {
    /// Functions that tell JSON's null from a number, which `is_not_null` does not.
    private static let guards: Set<String> = ["is_num", "is_int", "is_float", "is_null_var", "is_not_null_var"]

    /// A statement that asks for the value's type or `is_null`, or that also has an upper limit, gets no warning.
    static func finding(in statement: Statement, declarations: [PayloadDeclaration]) -> Diagnostic? {
        guard case .foreach(let fields, let each, let inCase) = statement.body,
            declarations.contains(where: { $0.format == .sparkplug }),
            fields.last?.expression?.reference.map(path) == "payload.metrics"
        else { return nil }
        let element = fields.last?.alias?.name ?? "item"
        let value = "\(element).value"
        let expressions: [Expression] = [inCase].compactMap { $0 } + (each ?? []).compactMap(\.expression)
        func first(where test: (Expression) -> Bool) -> Expression? {
            for expression in expressions { if let found = expression.first(where: test) { return found } }
            return nil
        }
        guard let limit = first(where: { holdsForNull($0, comparing: value) == true }),
            first(where: { holdsForNull($0, comparing: value) == false || isGuard($0, of: element) }) == nil
        else { return nil }
        return Diagnostic(
            .nullMetric, limit.span, "this is true for a null metric, which a failed sensor sends",
            hint: "write `is_num(\(value)) AND` before it")
    }

    private static func path(_ reference: Reference) -> String {
        reference.name + reference.steps.map(\.description).joined()
    }

    private static func isGuard(_ expression: Expression, of element: String) -> Bool {
        guard case .call(let name, let arguments, _) = expression.kind else {
            return expression.reference.map(path) == "\(element).is_null"
        }
        return guards.contains(Expression.functionName(name))
            && arguments.first?.reference.map(path) == "\(element).value"
    }

    /// - Returns: nil unless the expression compares the order of that path and something else.
    private static func holdsForNull(_ expression: Expression, comparing value: String) -> Bool? {
        guard case .comparison(let operation, let left, let right) = expression.kind else { return nil }
        let isGreater = operation == .greater || operation == .greaterOrEqual
        guard isGreater || operation == .less || operation == .lessOrEqual else { return nil }
        if left.reference.map(path) == value { return isGreater }
        return right.reference.map(path) == value ? !isGreater : nil
    }
}
