import Replication

/// Tasks that wait until the shard knows whether it still holds their sessions. A node that has hung or was cut off may have
/// lost them, and their new holders have published the wills. Confined to its shard. [ADR-0013]
///
/// The wait ends with ``SessionLogState/mayBeFenced``. No session is granted meanwhile, which bounds the number of tasks.
final class UnverifiedTasks {
    private let client: SessionLogClient
    /// By the session's epoch.
    private var tasks: [UInt64: [() -> Void]] = [:]

    init(client: SessionLogClient) { self.client = client }

    var isUnverified: Bool { client.state.mayBeFenced }

    func contains(epoch: UInt64) -> Bool { tasks[epoch] != nil }
    func add(epoch: UInt64, _ task: @escaping () -> Void) { tasks[epoch, default: []].append(task) }
    func remove(epoch: UInt64) { tasks[epoch] = nil }
    func removeAll() { tasks = [:] }

    /// Runs the tasks if the node is served again, or no leader serves any node.
    func runIfVerified() { if !tasks.isEmpty, !isUnverified { runAll() } }

    /// Runs `task` after the session's other tasks. If their wait is over, all of them run at once.
    func run(afterTasksOf epoch: UInt64, _ task: @escaping () -> Void) {
        if contains(epoch: epoch), isUnverified { return add(epoch: epoch, task) }
        for earlier in tasks.removeValue(forKey: epoch) ?? [] { earlier() }
        task()
    }

    func runAll() {
        let due = tasks.sorted { $0.key < $1.key }.flatMap(\.value)
        removeAll()
        for task in due { task() }
    }
}
