import Buffers
import Control
import Problems
import RowQueue

/// Repeats the health verdicts of rules, actions and listeners, and the states of sources. [ADR-0046]
enum VerdictChecks {
    /// Other findings have these: the action's, the node's or the certificate's.
    private static let secondary: Set<HealthReason> = [
        .actionFailing, .actionDegraded, .actionPaused, .actionUnknown, .nodeMissing, .certificateInvalid,
        .certificateExpiring,
    ]
    /// The alarm `rules_incomplete` has their cause.
    private static let incomplete: Set<HealthReason> = [.cannotRun, .actionMissing, .cannotStart]

    static func findings(_ evidence: Evidence) -> [Finding] {
        let entries = evidence.health?.verdicts ?? []
        let isIncomplete = evidence.alarms.contains { $0.id == Alarms.rules.incomplete.id }
        let ignored = isIncomplete ? secondary.union(incomplete) : secondary
        let sources = evidence.activities.flatMap { node, activity in
            activity.sources.compactMap { source($0, on: node) }
        }
        let verdicts = entries.compactMap { entry -> Finding? in
            let isIgnored = HealthReason(rawValue: entry.health.reason).map(ignored.contains) == true
            return (isIgnored ? nil : finding(entry)) ?? deadLetters(entry)
        }
        return sources + verdicts + deadLettersOfRemoved(evidence) + untried(entries)
    }

    private static func finding(_ entry: HealthReport.Entry) -> Finding? {
        let health = entry.health
        let title = "\(entry.kind.rawValue.capitalised) \(ShortForm.naming(entry.id))"
        let severity: Finding.Severity
        switch health.state {
        case .failing: severity = .problem
        case .degraded, .paused: severity = .warning
        case .unknown: severity = .unknown
        case .idle where entry.kind == .action && health.reason == HealthReason.unconfirmed.rawValue:
            severity = .unknown
        case .idle, .healthy, .disabled: return nil
        }
        let finding = Finding(
            severity, entry.area, health.reason, about: entry.id, on: health.nodes ?? [], "\(title): \(health.message)",
            next: health.next ?? "Send it one real request: sluice ctl actions test \(entry.id.asShellWord)")
        return entry.kind == .listener
            ? finding : finding.explaining(["*:\(entry.id)", "\(Alarms.actions.deadLetters.name):\(entry.id)"])
    }

    private static func deadLetters(_ entry: HealthReport.Entry) -> Finding? {
        guard let count = entry.health.deadLetters else { return nil }
        let sink = entry.kind == .rule ? DeadLetter.sink(ofRule: entry.id) : entry.id
        return Finding(
            .warning, entry.area, Alarms.actions.deadLetters.name, about: entry.id,
            "\(entry.kind.rawValue.capitalised) \(ShortForm.naming(entry.id)) has \(count.counting("dead letter")).",
            next: "Read them, and replay them once the cause is fixed: sluice ctl dlq show --action \(sink.asShellWord)"
        ).explaining(["\(Alarms.actions.rowsLost.name):\(entry.id)"])
    }

    /// Removed rules and actions have no verdict that would mention theirs.
    private static func deadLettersOfRemoved(_ evidence: Evidence) -> [Finding] {
        guard let entries = evidence.health?.verdicts else { return [] }
        let present = Set(entries.map { $0.kind == .rule ? DeadLetter.sink(ofRule: $0.id) : $0.id })
        let counts = Dictionary(
            evidence.activities.flatMap { $0.activity.deadLetters ?? [:] }.map { ($0.key, $0.value) },
            uniquingKeysWith: +)
        return counts.filter { $0.value > 0 && !present.contains($0.key) }.sorted { $0.key < $1.key }.map {
            sink, count in
            let rule = DeadLetter.rule(ofSink: sink)
            let (isRule, id) = (rule != nil, rule ?? sink)
            return Finding(
                .warning, isRule ? .rules : .actions, Alarms.actions.deadLetters.name, about: id,
                "The removed \(isRule ? "rule" : "action") \(ShortForm.naming(id)) has \(count.counting("dead letter")).",
                next: "Define it again and replay them, or purge them: sluice ctl dlq show --action \(sink.asShellWord)"
            )
        }
    }

    private static func source(_ source: SourceRecord, on node: String) -> Finding? {
        let next = "Check the remote broker and the connector \(source.connector): sluice ctl sources list"
        switch source.status {
        case "disconnected":
            return Finding(
                .problem, .actions, Alarms.rules.sourceDisconnected.name, about: source.id,
                "The source \(source.id) on \(node) is disconnected" + (source.statusReason.map { ": \($0)" } ?? ""),
                next: next
            ).explaining(source.rules.map { "source_disconnected:\($0)" })
        case "connecting":
            return Finding(
                .unknown, .actions, "source_connecting", about: source.id, on: [node],
                "The source \(source.id) has not connected yet.", next: next)
        default: return nil
        }
    }

    /// Nothing has shown yet that these work.
    private static func untried(_ entries: [HealthReport.Entry]) -> [Finding] {
        let ids = entries.filter { $0.kind == .action && $0.health.reason == HealthReason.noTraffic.rawValue }
            .map(\.id).filter { id in !["archive:", "console:"].contains(where: id.hasPrefix) }
        guard !ids.isEmpty else { return [] }
        return [
            Finding(
                .note, .actions, "actions_untried",
                "These actions have delivered no row since they started: \(ids.map { ShortForm.naming($0) }.listed).",
                next: "Publish a message that their rules select, and run: sluice ctl actions list")
        ]
    }
}

extension HealthReport.Entry {
    fileprivate var area: Area {
        switch kind {
        case .rule: .rules
        case .action: .actions
        case .listener: .listeners
        }
    }
}
