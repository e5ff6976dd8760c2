import Buffers
import ConfigSchema
import OfflineRules
import RuleEngine
import RuleFiles

/// Holds what a test saw against what it expects.
struct RuleTestCheck {
    let expect: RuleExpectation
    let seen: RuleTrialResult
    private var found: [ConfigProblem] = []

    init(expect: RuleExpectation, seen: RuleTrialResult) {
        self.expect = expect
        self.seen = seen
    }

    func failures() -> [ConfigProblem] {
        var check = self
        check.run()
        return check.found
    }

    private mutating func run() {
        found = seen.refusals
        checkError()
        if let node = expect.matched { checkMatched(node) }
        if let node = expect.passes { checkPasses(node) }
        if let node = expect.output { checkOutput(node, ValueMatcher(allowsMore: false)) }
        if let node = expect.outputContains { checkOutput(node, ValueMatcher(allowsMore: true)) }
        if let node = expect.requests {
            check(node, "request", seen.httpRequests.map(Self.value), at: seen.httpRequests.map(\.time))
        }
        if let node = expect.records {
            check(node, "record", seen.records.map(Self.value), at: seen.records.map(\.time))
        }
        if let node = expect.published {
            check(node, "message", seen.messages.map(Self.value), at: seen.messages.map(\.time))
        }
        if let node = expect.lines { check(node, "line", seen.lines.map(Self.value), at: seen.lines.map(\.time)) }
    }

    private mutating func fail(_ node: YAMLNode, _ text: String) { found.append(node.problem(.failedTest, text)) }

    private mutating func checkError() {
        if let node = expect.error {
            let names = seen.errors.map(\.name)
            if !names.contains(node.text ?? "") {
                fail(
                    node,
                    names.isEmpty
                        ? "no error was raised, expected \(node.kindInWords)"
                        : "it raised \(names.joined(separator: ", ")), expected \(node.kindInWords)")
            }
        } else if let error = seen.errors.first {
            guard [OfflineChecks.errorName, OfflineTransformations.errorName].contains(error.name) else {
                return fail(expect.node, "it raised \(error.name): \(error.explanation)")
            }
            let hint = "correct the input, or expect `error: \(error.name)`"
            found.append(expect.node.problem(.failedTest, error.explanation, hint: hint))
        }
    }

    private mutating func checkMatched(_ node: YAMLNode) {
        guard let wanted = boolean(node, "matched") else { return }
        let matched = !seen.rows.isEmpty
        if matched != wanted { fail(node, matched ? "it matched: \(rows)" : "it did not match" + untilHint) }
    }

    private mutating func checkPasses(_ node: YAMLNode) {
        let items = node.items ?? []
        let wanted = items.compactMap { boolean($0, "an entry of passes") }
        guard wanted.count == items.count else { return }
        if wanted != seen.passes { fail(node, "the inputs passed as \(seen.passes), expected \(wanted)") }
    }

    /// Nil after a failure.
    private mutating func boolean(_ node: YAMLNode, _ name: String) -> Bool? {
        if case .bool(let value) = node.text.map(YAMLScalar.init(plain:)) { return value }
        fail(node, "\(name) must be true or false, not \(node.kindInWords)")
        return nil
    }

    /// For a test that has fewer results than it expects.
    private var untilHint: String { seen.needsUntil ? "; `until` advances the clock" : "" }

    private var rows: String { ValueMatcher.show(.array(seen.rows)) }

    /// A mapping means one row, a list the rows in order.
    private mutating func checkOutput(_ node: YAMLNode, _ matcher: ValueMatcher) {
        let wanted = node.items ?? [node]
        guard wanted.count == seen.rows.count else {
            let hint = seen.rows.count < wanted.count ? untilHint : ""
            return fail(
                node,
                "\(seen.rows.count.counting("row was", "rows were")) selected, expected \(wanted.count): \(rows)\(hint)"
            )
        }
        for (index, pair) in zip(wanted, seen.rows).enumerated() {
            let path = wanted.count == 1 ? "output" : "output[\(index + 1)]"
            if let difference = matcher.difference(pair.0, pair.1, path) { fail(difference.node, difference.text) }
        }
    }

    // MARK: Effects

    private mutating func check(_ node: YAMLNode, _ what: String, _ effects: [StoredValue], at times: [Int64]) {
        let wanted = node.items ?? [node]
        guard wanted.count == effects.count else {
            let hidden = effects.count < wanted.count ? seen.unrendered : []
            var reasons = hidden.map { "; \($0.action): \($0.reason)" }.joined()
            if effects.count < wanted.count { reasons += untilHint }
            return fail(
                node,
                "\(effects.count.counting("\(what) was", "\(what)s were")) produced, expected \(wanted.count)\(reasons)"
            )
        }
        for (index, pair) in zip(wanted, effects).enumerated() {
            guard let entries = pair.0.entries else {
                fail(pair.0, "a \(what) must be a mapping")
                continue
            }
            for entry in entries where entry.name != "at" && entry.name != SeenPayloads.formatKey {
                check(entry, of: pair.0, "\(what) \(index + 1)", pair.1)
            }
            if let at = pair.0["at"] { check(at: at, "\(what) \(index + 1)", .nanoseconds(times[index] - seen.start)) }
        }
    }

    private mutating func check(at node: YAMLNode, _ what: String, _ actual: Duration) {
        guard let wanted = node.text.flatMap(Units.duration) else {
            return fail(node, "at takes a duration such as 60s, not \(node.kindInWords)")
        }
        if wanted != actual { fail(node, "\(what) occurred at \(Units.show(actual)), expected \(Units.show(wanted))") }
    }

    /// Bodies and payloads are decoded when the test wants a mapping or a list.
    private mutating func check(_ entry: YAMLEntry, of wanted: YAMLNode, _ what: String, _ effect: StoredValue) {
        guard case .object(let members) = effect else { return }
        let name = entry.name == "file" ? "action" : entry.name
        guard let member = members.first(where: { $0.key.elementsEqual(name.utf8) }) else {
            let names = members.map { String(decoding: $0.key, as: UTF8.self) }
            let hint =
                didYouMean(name, names).map { "did you mean \"\($0)\"?" } ?? "it has \(names.joined(separator: ", "))"
            found.append(entry.key.problem(.badTest, "\(what) has no \"\(name)\"", hint: hint))
            return
        }
        var actual = member.value
        if Self.jsonMembers.contains(name), case .string(let bytes) = actual {
            do throws(SeenPayloads.Unreadable) {
                actual = try seen.payloads.value(of: bytes, in: effect, for: entry, of: wanted, path: "\(what).\(name)")
            } catch { return found.append(error.problem) }
        }
        if Self.textLists.contains(name) { actual = Self.typed(parameters: actual, like: entry.value) }
        let matcher = ValueMatcher(allowsMore: ["headers", "json", "user_properties"].contains(name))
        if let difference = matcher.difference(entry.value, actual, "\(what).\(name)") {
            fail(difference.node, difference.text)
        }
    }

    static let jsonMembers = ["body", "payload", "json", "value"]
    /// The members for ``typed(parameters:like:)``.
    static let textLists = ["parameters", "command"]

    /// A statement's parameters are text. One compares as JSON where the test wants anything but a text.
    static func typed(parameters: StoredValue, like wanted: YAMLNode) -> StoredValue {
        guard case .array(let values) = parameters, let items = wanted.items, items.count == values.count else {
            return parameters
        }
        return .array(
            zip(values, items).map { value, item in
                if case .string = item.scalar { return value }
                guard case .string(let bytes) = value, !item.isNull else { return value }
                return StoredValue(json: bytes) ?? value
            })
    }

    // MARK: Effects as values

    private static func text(_ text: String) -> StoredValue { .string(Array(text.utf8)) }

    static func value(_ request: RuleTrialResult.Request) -> StoredValue {
        if let record = request.record {
            return StoredValue(pairs: [("action", text(request.action))] + record.map { ($0, $1) })
        }
        return StoredValue(pairs: [
            ("action", text(request.action)), ("method", text(request.method)), ("url", text(request.url)),
            ("headers", StoredValue(pairs: request.headers.map { ($0.name, text($0.value)) })),
            ("body", request.body.map { .string($0) } ?? .null),
        ])
    }

    static func value(_ message: RuleTrialResult.Message) -> StoredValue {
        let properties = message.userProperties.map {
            (String(decoding: $0.name, as: UTF8.self), StoredValue.string($0.value))
        }
        return StoredValue(pairs: [
            ("topic", .string(message.topic)), ("payload", .string(message.payload)), ("qos", .integer(message.qos)),
            ("retain", .boolean(message.retain)), ("user_properties", StoredValue(pairs: properties)),
        ])
    }

    static func value(_ line: RuleTrialResult.Line) -> StoredValue {
        StoredValue(pairs: [
            ("action", text(line.action)), ("path", text(line.path)), ("text", .string(line.text)),
            ("json", .string(line.text)),
        ])
    }
}
