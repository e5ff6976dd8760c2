import Dispatcher
import RuleEngine
import RuleState

/// The rules in force, as one immutable value. The node publishes it; each shard keeps its own reference.
final class RuleSnapshot: Sendable {
    let rules: [InstalledRule]
    let checks: [InstalledCheck]
    let byEvent: [EventName: [InstalledRule]]
    /// By the source's id.
    let bySource: [String: [InstalledRule]]
    /// As `sluice ctl cluster status` shows it.
    let generation: Int
    private let byID: [String: InstalledRule]

    init(rules: [InstalledRule], checks: [InstalledCheck], generation: Int = 0) {
        byID = Dictionary(rules.map { ($0.id, $0) }) { first, _ in first }
        self.generation = generation
        self.rules = rules
        self.checks = checks
        var byEvent: [EventName: [InstalledRule]] = [:]
        var bySource: [String: [InstalledRule]] = [:]
        for rule in rules where rule.isEnabled {
            for event in EventName.allCases where rule.listens(to: event) { byEvent[event, default: []].append(rule) }
            for id in rule.compiled.sources { bySource[id, default: []].append(rule) }
        }
        self.bySource = bySource
        self.byEvent = byEvent
    }

    /// Those of the enabled rules.
    var states: [StateChannel] { rules.filter(\.isEnabled).compactMap(\.state) }

    /// The sinks that the enabled rules use.
    var enabledSinks: [SinkHandle] { rules.filter(\.isEnabled).flatMap(\.workers) }

    var hasArchives: Bool { enabledSinks.contains { $0.archiveKey != 0 } }

    /// The disabled rules that traces name. Without an archive there are none.
    var tracedDisabled: [InstalledRule] { hasArchives ? rules.filter { !$0.isEnabled && !$0.isArchiveEntry } : [] }

    /// The rules that the router matches topics with.
    var routed: [InstalledRule] { rules.filter(\.isEnabled) + tracedDisabled }

    func rule(_ id: String) -> InstalledRule? { byID[id] }

    static let empty = RuleSnapshot(rules: [], checks: [])
}
