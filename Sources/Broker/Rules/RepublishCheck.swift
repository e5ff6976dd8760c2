import Buffers
import RuleEngine
import Topics

/// Finds out whether a declaration or a validation will reject a rule's message, while its parent can still become a dead
/// letter. It counts and reports nothing: ``PayloadStage`` does when the message is published. Confined to its shard.
///
/// It runs during an evaluation, so it uses neither the rules' arena nor the route cache.
final class RepublishCheck {
    private let rules: EvaluationContext
    private lazy var context = EvaluationContext(node: rules.node, environment: rules.environment)
    private let event = MessageEvent()
    /// Nil if no check rejects, and no topic needs to be looked up.
    private var index: TopicIndex<InstalledCheck>?
    private var matches: [InstalledCheck] = []

    init(beside rules: EvaluationContext) { self.rules = rules }

    func install(_ checks: [InstalledCheck]) {
        let rejecting = checks.filter { $0.onInvalid != .pass && $0.transformation == nil && !$0.usesState }
        index = rejecting.isEmpty ? nil : TopicIndex()
        for check in rejecting + checks.filter({ $0.onInvalid == .pass && $0.declaration?.format == .sparkplug }) {
            for filter in check.filters { withBytes(filter) { index?.insert(check, filter: $0) } }
        }
    }

    /// - Parameter message: with the topic that remains after `rewrite` rules and `$delayed`.
    @inline(__always)
    func check(_ message: MessageView) throws(MessageRejection) {
        if let index, let failure = failure(of: message, index) { throw failure.rejection }
    }

    @inline(never)
    private func failure(of message: MessageView, _ index: TopicIndex<InstalledCheck>) -> CheckFailure? {
        guard !InstalledCheck.exempts(message) else { return nil }
        defer { matches.removeAll(keepingCapacity: true) }
        index.match(message.topic) { matches.append($0.pointee) }
        matches.sort { $0.position < $1.position }
        for check in matches where check.declaration?.covers(message.topic) != false {
            context.nowNanoseconds = rules.nowNanoseconds
            context.uptimeNanoseconds = rules.uptimeNanoseconds
            event.message = message
            if check.onInvalid != .pass, let fault = check.fault(of: event, in: context) {
                return CheckFailure(check: check, fault: fault, action: .reject)
            }
            // The validations after it may need the names from a birth that is not published yet.
            if check.declaration?.format == .sparkplug { break }
        }
        return nil
    }
}

extension InstalledCheck {
    /// Whether its SQL reads or changes values that outlast an evaluation, so that it must run only once.
    fileprivate var usesState: Bool {
        guard case .validation(let validation) = definition else { return false }
        return validation.checks.contains { check in
            guard case .sql(let rule) = check else { return false }
            return rule.plan.impureFunctions.contains { $0.hasPrefix("kv_store_") || $0.hasPrefix("proc_dict_") }
        }
    }
}
