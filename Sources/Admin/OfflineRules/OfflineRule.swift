package import RuleEngine
package import Windows

/// A statement with all that it needs to run without a broker.
package struct OfflineRule {
    package let compiled: CompiledRule
    /// Beside the declarations, which the statement has.
    package var validations: [PayloadValidation]
    private let state: StatefulRule?
    private let filters: RowGateSettings?
    private let environment: [String: String]

    /// - Parameters:
    ///   - filters: those of a rule without state.
    ///   - environment: what `getenv` sees; the names carry no prefix.
    package init(
        _ compiled: CompiledRule, state: StatefulRule? = nil, filters: RowGateSettings? = nil,
        validations: [PayloadValidation] = [], environment: [String: String]
    ) {
        self.compiled = compiled
        self.state = state
        self.filters = filters
        self.validations = validations
        self.environment = environment
    }

    /// Whether its rows depend on the order of the events.
    package var isStateful: Bool { !compiled.selectsRows || state != nil || filters != nil }

    /// Whether it has `silent` or `sustained`.
    package var hasAlarm: Bool { state?.settings.alarm != nil }

    var hasReminders: Bool { state?.settings.alarm?.reminderInterval != nil }

    /// - Parameters:
    ///   - variant: runs in place of ``compiled``.
    ///   - hasFilters: false leaves out those of a rule that has no other state.
    package func start(_ variant: CompiledRule? = nil, in context: EvaluationContext, hasFilters: Bool = true)
        -> OfflineRun
    {
        OfflineRun(
            variant ?? compiled, state: hasFilters || state?.kind != .filter ? state : nil,
            filters: hasFilters ? filters : nil, in: context)
    }

    /// - Parameter now: nanoseconds since 1970.
    package func makeContext(_ now: Int64) -> EvaluationContext {
        let context = EvaluationContext(node: "sluice@127.0.0.1", environment: environment)
        context.nowNanoseconds = now
        return context
    }
}
