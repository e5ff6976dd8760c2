import Synchronization

/// Lets the shards learn with one atomic read per tick that no queue has filled or drained. Any thread.
package final class FullQueues: Sendable {
    private let changes = Atomic(0)
    private let rules = Mutex<Set<String>>([])

    /// Rises after an action's queue or a rule's dead letters have become full, or have room again.
    package var version: Int { changes.load(ordering: .acquiring) }

    package func noteChange() { changes.wrappingAdd(1, ordering: .releasing) }

    /// Whether the rule's dead letters have used their share.
    package func contains(rule id: String) -> Bool { rules.withLock { $0.contains(id) } }

    func setRules(_ ids: Set<String>) { if rules.withLock({ exchange(&$0, with: ids) }) != ids { noteChange() } }
}
