import Buffers
import ConfigSchema
import OfflineRules
import RuleEngine
import RuleFiles
import Windows

/// One test under way.
struct RuleTrial {
    private let definition: RuleDefinition
    private let rules: LoadedRules
    private let test: RuleTestCase
    private let offline: OfflineRun
    private let checks: OfflineChecks
    private let transformations: OfflineTransformations

    /// - Parameter compiled: the definition's statement; it may count the branches it takes.
    init(
        _ definition: RuleDefinition, _ compiled: CompiledRule, _ rules: LoadedRules, _ test: RuleTestCase,
        _ nodeName: String
    ) {
        self.definition = definition
        self.rules = rules
        self.test = test
        offline = OfflineRun(
            compiled, state: definition.state, filters: definition.gate,
            in: EvaluationContext(node: nodeName, random: RandomSource(seed: 1)))
        checks = OfflineChecks(compiled, rules.definition.validations, beside: offline.context)
        transformations = OfflineTransformations(rules.definition.transformations, beside: offline.context)
    }

    func run() -> RuleTrialResult {
        var seen = RuleTrialResult(start: test.now, payloads: payloads)
        func receive(_ output: OfflineRun.Output, _ event: any EventColumns) {
            let renderer = RuleTrialRenderer(
                definition: definition, rules: rules, context: offline.context, event: event, response: test.response)
            renderer.record(output, &seen)
        }
        var births = SparkplugSequence()
        offline.advance(to: test.now, receive)
        for input in test.inputs {
            offline.advance(to: test.now + input.at, receive)
            switch input.command {
            case .restart: offline.restart()
            case .forget(let key):
                if let problem = forget(key, receive) { seen.refusals.append(problem) }
            case nil:
                let rows = seen.rows.count
                let aliases = sparkplugColumns(of: input, &births)
                var result = input
                let transformed = transformations.apply(to: input.columns, input.event)
                result.columns = transformed.columns
                if listens(to: result) {
                    if let refusal = checks.refusal(of: DictionaryEvent(input.columns + aliases), input.event) {
                        seen.errors.append(.rejected(name: OfflineChecks.errorName, reason: refusal))
                    } else if transformed.isRefused {
                        seen.errors += transformed.errors.suffix(1)
                    } else {
                        offline.feed(DictionaryEvent(result.columns + aliases), receive)
                    }
                }
                seen.passes.append(seen.rows.count > rows)
            }
        }
        if let until = test.until { offline.advance(to: test.now + until, receive) }
        seen.unusable = offline.unusable
        seen.needsUntil = test.until == nil && offline.horizon > 0
        return seen
    }

    /// A birth counts also if the rule does not take it.
    private func sparkplugColumns(of input: RuleTestCase.Input, _ births: inout SparkplugSequence)
        -> [(name: String, value: StoredValue)]
    {
        guard input.event == .messagePublish || input.event == .bridgeMessage,
            case .string(let topic)? = input.columns.first(where: { $0.name == "topic" })?.value,
            case .string(let payload)? = input.columns.first(where: { $0.name == "payload" })?.value,
            let definitions = births.definitions(topic: topic, payload: payload),
            !input.columns.contains(where: { $0.name == Column.sparkplugMetrics.name }),
            topic.withUnsafeBytes(definition.compiled.options.resources.payloads.declaration)?.format == .sparkplug
        else { return [] }
        return [(Column.sparkplugMetrics.name, definitions)]
    }

    private var payloads: SeenPayloads {
        var payloads = SeenPayloads(catalog: definition.compiled.options.resources.payloads)
        let typed = TypedTopics(definition.compiled)
        for input in test.inputs {
            let columns = Dictionary(input.columns.map { ($0.name, $0.value) }) { $1 }
            if case .string(let bytes)? = columns["payload"] { payloads.inputs[bytes] = typed.format(of: columns) }
        }
        return payloads
    }

    /// - Returns: why `sluice ctl rules forget` would fail.
    private func forget(_ node: YAMLNode, _ receive: OfflineRun.Receiver) -> ConfigProblem? {
        let key = node.text ?? node.json
        guard let state = definition.state else {
            return node.problem(.badTest, "the rule has no stored state, so it cannot forget a key")
        }
        if let table = state.table(watching: key) {
            return node.problem(
                .badTest, "the rule watches \"\(key)\" because the table \"\(table)\" has that key",
                hint: "only removing its row ends it")
        }
        guard !offline.forget(key, receive) else { return nil }
        return node.problem(.failedTest, "the rule has no key \"\(key)\" at this time")
    }

    private func listens(to input: RuleTestCase.Input) -> Bool {
        guard case .string(let topic)? = input.columns.first(where: { $0.name == "topic" })?.value else {
            return definition.compiled.listens(to: input.event, topic: Bytes(start: nil, count: 0))
        }
        let event = input.columns.first { $0.name == "event" }?.value
        let source: String? =
            if case .atom(let name)? = event {
                String(decoding: name.dropFirst(RuleTopic.sourcePrefix.count), as: UTF8.self)
            } else { nil }
        return topic.withUnsafeBytes { definition.compiled.listens(to: input.event, topic: $0, source: source) }
    }
}

/// What the inputs of a test came to.
struct RuleTrialResult {
    struct Request {
        var action: String
        var method: String
        var url: String
        var headers: [(name: String, value: String)]
        var body: [UInt8]?
        /// Nil for an HTTP request.
        var record: KeyValuePairs<String, StoredValue>?
        /// Nanoseconds since 1970, like the other `time`s.
        var time: Int64
    }

    struct Message {
        var topic: [UInt8]
        var payload: [UInt8]
        var qos: Int
        var retain: Bool
        var userProperties: [(name: [UInt8], value: [UInt8])]
        var time: Int64
    }

    struct Line {
        var action: String
        var path: String
        var text: [UInt8]
        var time: Int64
    }

    /// When the test began.
    var start: Int64 = 0
    var payloads = SeenPayloads()
    /// The test has ended with its last input, although the rule has windows or timers.
    var needsUntil = false
    /// The `forget` entries that had no effect.
    var refusals: [ConfigProblem] = []
    /// For each input, whether a row was selected.
    var passes: [Bool] = []
    var rows: [StoredValue] = []
    var errors: [EvaluationError] = []
    var unusable: UnusableSummary?
    var requests: [Request] = []
    var messages: [Message] = []
    var lines: [Line] = []
    /// Why actions could not be rendered, by action.
    var unrendered: [(action: String, reason: String)] = []

    var httpRequests: [Request] { requests.filter { $0.record == nil } }
    var records: [Request] { requests.filter { $0.record != nil } }
}
