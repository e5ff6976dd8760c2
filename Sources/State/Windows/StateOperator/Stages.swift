import RuleEngine

/// The stages of one rule's state.
struct Stages {
    /// Nil if the inputs are rows for the filters.
    private(set) var first: (any InputStage)?
    private(set) var analytic: AnalyticLogic?
    private(set) var alarm: AlarmLogic?
    private(set) var windowTraces: WindowTraces?
    /// Those whose keys reports list, from the last stage to the first.
    private(set) var logics: [any KeyLogic] = []
    /// In the order in which they are emptied when the rule ends. Without the filters.
    private(set) var timers: [any TimedKeys] = []

    init(_ rule: StatefulRule, _ context: OperatorContext) {
        if let (shape, output) = rule.compiled.state?.window {
            addWindow(shape, output: output, context)
        } else if let settings = rule.settings.alarm {
            let logic = AlarmLogic(settings, of: rule, context)
            alarm = logic
            prepend(logic)
        }
        if let program = rule.compiled.state?.analytic {
            let logic = AnalyticLogic(program, of: rule, next: first, context)
            analytic = logic
            prepend(logic)
        }
    }

    private mutating func addWindow(_ shape: WindowShape, output: CompiledRule, _ context: OperatorContext) {
        let ordered: any OrderedWindows
        switch shape.kind {
        case .aligned(let hop, let hops):
            let windows = AlignedWindows(shape, hop: hop, hops: hops, output: output, context)
            windowTraces = windows.rows.traces
            guard let period = context.settings.revisionPeriod else { return prepend(WindowLogic(windows, context)) }
            let logic = RevisedWindows(windows, period: period, context)
            timers = [logic.retained]
            return prepend(logic)
        case .sliding(let length, let delay):
            ordered = SlidingWindows(shape, .time(length + delay), output: output, context)
        case .count(let length, let interval) where interval == length:
            ordered = CountWindows(shape, length: length, output: output, context)
        case .count(let length, let interval):
            ordered = SlidingWindows(shape, .count(length, interval: interval), output: output, context)
        case .session(let maxLength, let timeout):
            ordered = SessionWindows(shape, maxLength: maxLength, timeout: timeout, output: output, context)
        }
        windowTraces = ordered.rows.traces
        logics = [ordered]
        timers = [ordered]
        prepend(InputOrder(shape, before: ordered, context))
    }

    private mutating func prepend(_ logic: any InputStage & KeyLogic) {
        first = logic
        logics.append(logic)
        timers.insert(logic, at: 0)
    }
}
