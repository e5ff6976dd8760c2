import Broker
import RuleSets

/// The rules in one process of a node.
final class NodeRules {
    let active: ActiveRules
    /// Of the ``RuleBook`` that is installed; 0 for none.
    private(set) var generation: UInt64 = 0
    private var installCount = 0

    init(_ active: ActiveRules) { self.active = active }

    /// Blocks while rules are being installed.
    func update() {
        guard case let count = active.installCount, exchange(&installCount, with: count) != count else { return }
        let sql = active.ruleStatuses.first { $0.id == RuleDeployer.markerRule }?.sql
        generation = sql.flatMap { UInt64($0.filter(\.isNumber)) } ?? 0
    }
}
