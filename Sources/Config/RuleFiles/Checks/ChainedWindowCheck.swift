import ConfigSchema
import RuleEngine

/// Finds windows over the rows of other windows that count a row in the wrong window, or reject it as late.
///
/// A window's row is published at its end plus its grace. Only tumbling and hopping windows have common bounds to miss.
struct ChainedWindowCheck {
    private static let arrivalTimes: [ValueOrigin.Kind] = [.path(["timestamp"]), .path(["publish_received_at"])]

    private let chains: RuleChains
    private let first: Int
    private let second: Int
    /// Nil if other rules lie between the two.
    private let message: Republication?

    static func problems(_ chains: RuleChains) -> [ConfigProblem] {
        func isAligned(_ rule: Int) -> Bool {
            chains.rules[rule].compiled.hasWindow && chains.origins(of: rule).alignedWindow != nil
        }
        var problems: [Int: ConfigProblem] = [:]
        var passed: Set<Int> = []
        var pending = chains.rules.indices.filter(isAligned).map { (window: $0, rule: $0) }[...]
        while let (window, rule) = pending.popFirst() {
            for link in chains.links[rule] where link.to != window && problems[link.to] == nil {
                if isAligned(link.to) {
                    let message = rule == window ? link.message : nil
                    problems[link.to] = Self(chains: chains, first: window, second: link.to, message: message).problem
                } else if chains.rules[link.to].compiled.selectsRows, passed.insert(link.to).inserted {
                    pending.append((window, link.to))
                }
            }
        }
        return problems.sorted { $0.key < $1.key }.map(\.value)
    }

    private var problem: ConfigProblem? {
        let (rule, name) = (chains.rules[second], chains.rules[first].id)
        var input = chains.origins(of: second).overInput
        guard let node = rule.node["window"]?["time"],
            let time = node.text.flatMap({ input.trace(expression: $0, isValue: true) }),
            !node.isNull, !Self.arrivalTimes.contains(time.kind)
        else {
            return rule.node["sql"]?.warning(
                .chainedWindows,
                "this window counts by arrival time, but the rule \(name) publishes each row after its window has ended, so its last row counts in the next window",
                hint: safeForm, at: chains.origins(of: second).alignedWindow)
        }
        let written = firstOutput(time)
        guard written != .windowEnd else {
            return node.warning(
                .chainedWindows,
                "this time is the window_end() of the rule \(name), and a window excludes its end, so the last row counts in the next window",
                hint: safeForm)
        }
        let delay = delay(isByStart: written == .windowStart)
        guard let settings = rule.state?.settings, case let grace = settings.grace,
            grace + (settings.revisionPeriod ?? 0) <= delay
        else { return nil }
        return (rule.node["window"]?["grace"] ?? node).warning(
            .chainedWindows,
            "the rule \(name) publishes its last row \(Self.text(delay)) after this window's end, so a grace of \(Self.text(grace)) rejects it as late",
            hint: "set grace: \(Self.text(Self.grace(for: delay)))")
    }

    private var safeForm: String {
        let grace = Self.text(Self.grace(for: delay(isByStart: true)))
        return "select window_start() AS start in the rule \(chains.rules[first].id), "
            + "and set window: {time: payload.start, grace: \(grace)} here"
    }

    /// How many milliseconds after the end of a second window its last row is published.
    /// - Parameter isByStart: then a first window that starts within the second one may end after it.
    private func delay(isByStart: Bool) -> Int64 {
        let (first, second) = (chains.rules[first], chains.rules[second])
        let overhang = isByStart ? WindowOverhang.milliseconds(of: first.compiled, beyond: second.compiled) : 0
        return (first.state?.settings.grace ?? 0) + overhang
    }

    /// Leaves time for the delivery of the rows.
    private static func grace(for delay: Int64) -> Int64 { (delay / 10_000 + 2) * 10_000 }

    private static func text(_ milliseconds: Int64) -> String {
        RowGateSettings.text(milliseconds * 1_000_000)
    }

    /// What the first rule has put where the second reads its time; nil if the payload's template does not tell.
    private func firstOutput(_ time: ValueOrigin) -> ValueOrigin.Kind? {
        guard case .path(let path) = time.kind, path.first == "payload", let arguments = message?.arguments else {
            return nil
        }
        var row = chains.origins(of: first).overRow
        let text = Array((arguments.payload.isEmpty ? "${.}" : arguments.payload).utf8)
        let template = Template.compile(String(decoding: text, as: UTF8.self), version: arguments.version)
        var end = 0
        for placeholder in template.placeholders where placeholder.kind == .value || placeholder.kind == .row {
            defer { end = placeholder.span.upperBound }
            if placeholder.span.count == text.count { return row.trace(path: placeholder.path + path.dropFirst()).kind }
            let before = String(decoding: text[end..<placeholder.span.lowerBound], as: UTF8.self)
            guard let member = before.firstMatch(of: /"([^"]*)"\s*:\s*"?$/)?.1,
                let index = path.dropFirst().lastIndex(of: String(member))
            else { continue }
            return row.trace(path: placeholder.path + path[(index + 1)...]).kind
        }
        return nil
    }
}
