import Buffers
import ConfigSchema
import JSONTree
import RuleEngine
import Sinks

/// What a draft of a rule or webhook would do with one event. Nothing is sent, and randomness has the seed of inline tests.
package struct RulePreview {
    package struct Request {
        package let action: String
        package let method: String
        package let url: String
        package let headers: [(name: String, value: String)]
        package let body: [UInt8]?
    }

    package static let maxItems = 100

    /// One JSON text per row.
    package private(set) var rows: [String] = []
    /// Why there is no row: a ``TriedRule/Reason``, or `error`.
    package private(set) var reason: String?
    package private(set) var message: String?
    /// Rendered from masked templates, like `lines`.
    package private(set) var requests: [Request] = []
    package private(set) var published: [(topic: [UInt8], payload: [UInt8], qos: Int, retain: Bool)] = []
    package private(set) var lines: [(action: String, path: String, text: [UInt8])] = []
    package private(set) var unrendered: [(action: String, reason: String)] = []
    /// The name of the error that the statement raised.
    private(set) var errorName: String?
    let input: TryRequest.Resolved
    let now: Int64

    /// A draft that has been loaded, with the actions that it may name.
    package struct Draft {
        fileprivate let rule: RuleDefinition
        fileprivate var rules: LoadedRules
        fileprivate let isWebhook: Bool

        /// Nil if the rule itself has errors.
        package init?(_ loaded: LoadedRules, isWebhook: Bool, existingActions: [ActionDefinition]) {
            guard let rule = loaded.definition.rules.first else { return nil }
            (self.rule, rules, self.isWebhook) = (rule, loaded, isWebhook)
            // An inline action of the stored rule must not stand in for a broken one of the draft.
            for action in existingActions where action.owner == nil { rules.definition.add(action) }
        }

        package var statement: TriedRule { TriedRule(rule) }
    }

    /// - Parameter draft: nil evaluates only the statement.
    package init(_ statement: TriedRule, draft: Draft?, _ request: TryRequest) throws(TryRequest.Mistake) {
        (input, now) = (try request.resolved(for: statement.rule), request.nowNanoseconds)
        var seen = RuleTrialResult()
        if input.topic.withUnsafeBytes({ statement.rule.listens(to: input.event, topic: $0) }) {
            evaluate(statement.rule, draft, &seen)
        }
        if let draft { collect(seen, draft) }
        guard rows.isEmpty, reason == nil else { return }
        if case .noRow(let why, let text) = try statement.run(request) {
            (reason, message) = (why.rawValue, text)
        } else {
            // A condition that depends on chance.
            (reason, message) = (TriedRule.Reason.condition.rawValue, "WHERE is false")
        }
    }

    private mutating func evaluate(_ rule: CompiledRule, _ draft: Draft?, _ seen: inout RuleTrialResult) {
        let context = EvaluationContext(node: "sluice@127.0.0.1", random: RandomSource(seed: 1))
        (context.nowNanoseconds, context.uptimeNanoseconds) = (now, now)
        let given = RuleTestCase.Input(at: 0, event: input.event, columns: input.columns.map { ($0.key, $0.value) })
        let (event, selected) = (DictionaryEvent(given.columns), RowList())
        // Rows lie in the context's memory and in the rule's.
        defer { withExtendedLifetime((context, rule)) {} }
        let renderer = draft.map {
            RuleTrialRenderer(
                definition: $0.rule, rules: $0.rules, context: context, input: given, event: event, masksSecrets: true)
        }
        do throws(EvaluationError) {
            switch rule.evaluate(event, in: context, rows: selected) {
            case .noResult: return
            case .failed(let error): throw error
            case .passed(let count):
                if let draft, draft.isWebhook, let when = draft.rule.actions.first?.when,
                    try !when.holds(for: selected[0], event: event, in: context)
                {
                    (reason, message) = (TriedRule.Reason.condition.rawValue, "the condition is false: \(when.text)")
                    return
                }
                rows = try selected.texts(min(count, Self.maxItems), in: context.arena)
                for index in rows.indices where seen.itemCount < 3 * Self.maxItems {
                    renderer?.render(selected[index], &seen)
                }
            }
        } catch {
            (reason, message, errorName) = ("error", "\(error.name): \(error.explanation)", error.name)
            renderer?.renderError(error, &seen)
        }
    }

    private mutating func collect(_ seen: RuleTrialResult, _ draft: Draft) {
        func hidden(_ header: (name: String, value: String)) -> (String, String) {
            // The sink makes it from `auth`, which is no template.
            (header.name, header.name.lowercased() == "authorization" ? TemplateMask.stars : header.value)
        }
        func name(_ id: String) -> String {
            guard let parts = id.wholeMatch(of: #/(?:\w+:)?(.+)~(\d+)/#) else { return id }
            return draft.isWebhook
                ? String(parts.1.dropLast(RootSugar.suffix(.webhook).count)) : "\(parts.1) #\(parts.2)"
        }
        requests = seen.requests.prefix(Self.maxItems).map {
            Request(
                action: name($0.action), method: $0.method, url: TemplateMask.shown(url: $0.url),
                headers: $0.headers.map { hidden(($0.name, $0.value)) }, body: $0.body)
        }
        published = seen.messages.prefix(Self.maxItems).map { ($0.topic, $0.payload, $0.qos, $0.retain) }
        lines = seen.lines.prefix(Self.maxItems).map { (name($0.action), $0.path, $0.text) }
        unrendered = seen.unrendered.prefix(Self.maxItems).map { (name($0.action), $0.reason) }
    }
}

extension RuleTrialResult {
    fileprivate var itemCount: Int { requests.count + messages.count + lines.count + unrendered.count }
}
