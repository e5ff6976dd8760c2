import Archive
import Broker
import RuleEngine

/// Evaluates a rule's statement for a dry run, without its actions, counters or `kv_store`. Confined to one thread.
struct ReplayForecast {
    private let id: String
    private let rule: CompiledRule
    private let context: EvaluationContext
    private let event = ArchivedEvent()
    private let arena = Arena()
    private let rows = RowList()

    /// - Parameter now: milliseconds since 1970.
    init(_ rule: CompiledRule, id: String, in context: EvaluationContext, now: Int64) {
        self.id = id
        self.rule = rule
        self.context = context
        context.nowNanoseconds = now * 1_000_000
    }

    func outcome(of json: String) -> ReplayOutcome {
        withBytes(json) { line in
            arena.reset()
            guard (try? event.read(line, in: arena)) != nil else { return .taken }
            guard event.isTaken(by: rule) else { return .unmatched }
            context.arena.reset()
            rows.removeAll()
            switch rule.evaluate(event, in: context, rows: rows) {
            case .passed(1...): return .taken
            case .passed, .noResult: return .filtered
            case .failed(let error): return .failed(ReplayFailure(error, in: "the SQL of the rule \(id)"))
            }
        }
    }
}
