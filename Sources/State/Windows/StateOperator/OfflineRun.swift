package import RuleEngine

internal import Buffers

/// Runs a rule without a broker and on a virtual clock: for inline tests, archived messages and previews. A stateful
/// rule goes through the real ``StateOperator``. Confined to one thread.
package final class OfflineRun {
    package enum Output {
        case row(Value)
        case failure(EvaluationError)

        package var row: Value {
            get throws(EvaluationError) {
                switch self {
                case .row(let row): return row
                case .failure(let error): throw error
                }
            }
        }
    }

    /// Gets an output and its event, which are valid during the call. The context's clock shows the output's time.
    package typealias Receiver = (Output, any EventColumns) -> Void

    /// The run resets its arena, so an event's values must lie elsewhere.
    package let context: EvaluationContext
    private let compiled: CompiledRule
    private var gate: RowGate?
    private var state: StateOperator?
    private let stateContext: EvaluationContext
    private let templates: TemplateContext
    private let rows = RowList()
    private let inputs = OutputBuffer()
    private let resultEvent = ResultEvent()

    /// - Parameter filters: for a rule without `state`.
    package init(
        _ compiled: CompiledRule, state: StatefulRule?, filters: RowGateSettings?, in context: EvaluationContext
    ) {
        let evaluation = EvaluationContext(
            node: context.node, random: RandomSource(seed: 2), environment: context.environment)
        self.compiled = compiled
        self.context = context
        self.state = (state?.with(compiled) ?? StatefulRule(compiled)).map {
            StateOperator($0, in: evaluation, detectsOutages: false)
        }
        stateContext = evaluation
        gate = self.state == nil ? filters.map { RowGate($0, random: RandomSource(seed: 2)) } : nil
        templates = TemplateContext(arena: context.arena, ruleID: compiled.id)
    }

    /// Whether its rows come from a window, an alarm or analytic functions.
    package var isStateful: Bool { state?.rule.kind ?? .filter != .filter }
    package var unusable: UnusableSummary? { UnusableSummary([context, stateContext]) }

    /// Moves the clock, and gives the results that are due until then. The first call starts the rule.
    package func advance(to nanoseconds: Int64, _ receive: Receiver) {
        apply(StateInput(.tick, at: Self.milliseconds(nanoseconds)), receive)
        setClock(nanoseconds)
    }

    /// Evaluates an event that FROM has taken, at the time of the last ``advance(to:_:)``.
    /// - Returns: whether the statement has selected it, although a filter or the state may hold it back.
    @discardableResult
    package func feed(_ event: any EventColumns, _ receive: Receiver) -> Bool {
        context.arena.reset()
        rows.removeAll()
        do throws(EvaluationError) {
            switch compiled.evaluate(event, in: context, rows: rows) {
            case .noResult: return false
            case .failed(let error): throw error
            case .passed: try take(event, receive)
            }
            return true
        } catch {
            receive(.failure(error), event)
            return false
        }
    }

    /// Emits the windows that time alone would close. Alarms and count windows stay as they are.
    package func finish(_ receive: Receiver) {
        guard let state, let kind = state.rule.compiled.state?.window?.shape.kind else { return }
        if case .count = kind {
            apply(StateInput(.tick, at: state.now + horizon / 1_000_000), receive)
        } else {
            apply(StateInput(.close, at: state.now), receive)
        }
    }

    /// See ``StateOperator/forget(_:)``.
    package func forget(_ key: String, _ receive: Receiver) -> Bool {
        guard let state, state.forget(key) else { return false }
        apply(StateInput(.tick, at: state.now), receive)
        return true
    }

    /// Nanoseconds after its last event by which the rule has closed all windows and fired all alarms.
    package var horizon: Int64 {
        guard let state else { return 0 }
        let rule = state.rule
        guard let shape = rule.compiled.state?.window?.shape else {
            return max(rule.settings.alarm?.duration ?? 0, state.stages.alarm?.longestDuration ?? 0) * 1_000_000
        }
        let length: Int64
        switch shape.kind {
        case .aligned(let hop, let hops):
            length = hop.maxLength * hops + (rule.settings.timeZone == nil ? 0 : min(hop.maxLength, 7_200_000))
        case .session(_, let timeout): length = timeout
        case .sliding(_, let delay) where delay > 0: length = delay + 1
        case .sliding, .count:
            guard shape.hasTime else { return 0 }
            length = 0
        }
        return (length + rule.settings.grace + max(0, state.context.clock.latestEvent - state.now)) * 1_000_000
    }

    /// Replaces the state by what its checkpoints restore. Filters without state forget everything.
    package func restart() {
        gate = gate.map { RowGate($0.settings, random: RandomSource(seed: 2)) }
        guard let old = state else { return }
        let new = StateOperator(old.rule, in: stateContext, detectsOutages: false)
        old.beginRewrite()
        repeat {
            inputs.removeAll()
            old.takeCheckpoint(into: inputs)
            let isRestored = new.restore(inputs.bytes)
            assert(isRestored, "An operator reads its own checkpoints.")
        } while old.isRewriting
        state = new
    }

    private func take(_ event: any EventColumns, _ receive: Receiver) throws(EvaluationError) {
        guard state != nil || gate != nil else {
            for index in 0..<rows.count { receive(.row(rows[index]), event) }
            return
        }
        var source = InputSource()
        source.clientID = try event.value(of: .clientid, in: context).bytes
        source.topic = try event.value(of: .topic, in: context).bytes
        if let gate {
            guard gate.settings.takesSample(&context.random) else { return }
            let keys = try (0..<rows.count).map { index throws(EvaluationError) in
                try gate.keys(row: rows[index], topic: source.topic, clientID: source.clientID, context: templates)
            }
            for index in keys.indices where gate.admit(keys[index], now: context.uptimeNanoseconds) == .passes {
                receive(.row(rows[index]), event)
            }
        } else if let rule = state?.rule, rule.takesMatch(&context.random) {
            inputs.removeAll()
            try rule.appendInputs(rows, of: event, from: source, in: context, templates: templates, to: inputs)
            var reader = StoredReader(inputs.bytes)
            while !reader.isAtEnd, let input = StateInput(&reader) {
                apply(input) { output, result in receive(output, rule.kind == .filter ? event : result) }
            }
        }
    }

    private func apply(_ input: StateInput, _ receive: Receiver) {
        guard let state else { return }
        var isApplied = false
        while !isApplied {
            isApplied = state.apply(input, limit: max(input.time, state.now))
            if !isApplied { state.takeCheckpoint(into: nil) }
            var reader = StoredReader(state.results.bytes)
            while !reader.isAtEnd, let result = StateResult(&reader) { deliver(result, receive) }
            state.results.removeAll()
        }
    }

    private func deliver(_ result: StateResult, _ receive: Receiver) {
        context.arena.reset()
        setClock(result.time * 1_000_000)
        resultEvent.result = result
        do throws(EvaluationError) {
            if let error = result.error { throw error }
            receive(.row(try result.row(of: compiled, in: context.arena)), resultEvent)
        } catch { receive(.failure(error), resultEvent) }
    }

    private func setClock(_ nanoseconds: Int64) {
        context.nowNanoseconds = nanoseconds
        context.uptimeNanoseconds = nanoseconds
    }

    private static func milliseconds(_ nanoseconds: Int64) -> Int64 {
        min(max(0, nanoseconds / 1_000_000), StateClock.maxTime)
    }
}
