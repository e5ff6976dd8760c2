import Broker
import ConfigSchema
import Dispatcher
import RowQueue
import RuleFiles

/// The rules in one process of a node.
final class NodeRules {
    let active: ActiveRules
    private(set) var generation: UInt64 = 0

    init(_ active: ActiveRules) { self.active = active }

    /// Installs what the node has heard from its cluster.
    func follow(_ membership: MembershipModel, in world: World) {
        let book = membership.rules
        guard book.generation > generation, let cluster = membership.cluster else { return }
        generation = book.generation
        let loaded = RuleFileLoader.load(
            [SourceFile(name: "rules.yaml", bytes: Array(book.text.utf8))],
            .init(environment: Environment(variables: [:])))
        guard loaded.isValid else {
            return world.fail(.setup, "the rules are invalid: \(loaded.problems.map(\.headline))")
        }
        do {
            _ = try active.install(loaded, as: .init(clusterID: cluster.id, number: book.generation)) { _ in false }
        } catch { world.fail(.setup, "the rules cannot be installed: \(error.reason)") }
    }

    /// Of the actions that exist, the rows that no other node has.
    var ownRows: Int { active.runtime.queues.queues.reduce(0) { $0 + ($1.isRemoved ? 0 : $1.ownRows) } }
}
