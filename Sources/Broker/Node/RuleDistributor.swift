import Buffers
import Synchronization

/// Activates rule sets on a node's shards. Any thread.
final class RuleDistributor: Sendable {
    private let router: Router
    private let runtime: any Runtime
    private let state = Mutex((snapshot: RuleSnapshot.empty, shards: [Shard]()))

    init(router: Router, runtime: any Runtime) {
        self.router = router
        self.runtime = runtime
    }

    var active: RuleSnapshot { state.withLock { $0.snapshot } }
    /// Empty until each of them can be woken.
    var shards: [Shard] { state.withLock { $0.shards } }

    /// Gives the shards the active rules, before they run. None if the start has failed.
    func begin(_ shards: [Shard]) {
        let snapshot = state.withLock { state in
            state.shards = shards
            return state.snapshot
        }
        for shard in shards { shard.install(snapshot) }
    }

    /// No message sees only a part of the new rules.
    func install(_ snapshot: RuleSnapshot) {
        let (old, shards) = state.withLock { (exchange(&$0.snapshot, with: snapshot), $0.shards) }
        let kept = Set(snapshot.routed.map { ObjectIdentifier($0) })
        let before = Set(old.routed.map { ObjectIdentifier($0) })
        router.replaceRules(
            removed: old.routed.filter { !kept.contains(ObjectIdentifier($0)) },
            added: snapshot.routed.filter { !before.contains(ObjectIdentifier($0)) }, checks: snapshot.checks)
        for shard in shards { shard.execute { $0.install(snapshot) } }
    }

    /// Calls `body` once every shard works with the rules that have been installed: on a shard's thread, or at once without shards.
    func whenInstalled(_ body: @escaping @Sendable () -> Void) {
        let shards = shards
        guard !shards.isEmpty else { return body() }
        let gate = Gate(count: shards.count, body)
        for shard in shards { shard.execute { _ in gate.pass() } }
    }

    /// Has the shards evaluate their queued messages and hand over the rows. Blocks for a tick of each, at most a second; not on
    /// a shard's thread.
    func settle() {
        for shard in shards {
            let done = runtime.makeSemaphore()
            shard.execute { shard in
                shard.rules.handOver()
                done.signal()
            }
            done.wait(milliseconds: 1000)
        }
    }
}
