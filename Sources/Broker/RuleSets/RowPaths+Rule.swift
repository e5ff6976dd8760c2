import Dispatcher
import RuleEngine
import RuleFiles

extension RowPaths {
    /// - Parameter sinks: by action id, the enabled actions.
    init(readBy rule: RuleDefinition, sinks: [String: SinkDefinition]) {
        self = rule.state == nil ? RowPaths() : .wholeRow
        if let gate = rule.gate { add(gate) }
        for use in rule.actions {
            if let condition = use.when { add(condition) }
            switch use.kind {
            case .console: self = .wholeRow
            case .republish(let arguments):
                let action = RepublishAction(arguments, ruleID: rule.id)
                add(action.placeholders + action.optionalPlaceholders)
            case .action(let id):
                guard let sink = sinks[id] else { continue }
                if sink.renderer.writesWholeRow { self = .wholeRow }
                add(sink.renderer.placeholders)
                if case .key(let template) = sink.worker.order { add(template.placeholders) }
            }
        }
    }
}
