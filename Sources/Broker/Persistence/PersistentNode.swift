import Access
import Buffers
import Logging
import Storage
import Synchronization

/// The node's side of persistent and cross-node sessions: the store, the links, and what the shards share.
///
/// `@unchecked Sendable`: `links`, `store` and the shards are set before the shards' threads start; the rest is thread-safe.
final class PersistentNode: @unchecked Sendable {
    let alarms: AlarmTable
    let recovered = RecoveredExchanges()
    let received = ReceivedExchanges()
    /// Ended sessions whose shared groups' messages no other member has yet.
    let leftovers = Atomic<Int>(0)
    /// Nil for a node without a mesh.
    var links: NodeLinks?
    private(set) var store: DurableStore?

    private let services: NodeServices
    private let startedAt = MonotonicClock.milliseconds
    private var builtShards: [PersistentShard] = []
    private let isBuilt = Atomic<Bool>(false)

    init(_ services: NodeServices, alarms: AlarmTable) {
        self.services = services
        self.alarms = alarms
    }

    var name: String { services.name }
    var logger: Logger { services.logger }
    var lines: LogThrottle { services.lines }
    var router: Router { services.router }
    var registry: ClientRegistry { services.registry }
    var retained: RetainedStore { services.retained }
    var delayed: DelayedStore { services.delayed }
    var access: AccessControl? { services.access }
    var uptimeMilliseconds: Int64 { MonotonicClock.milliseconds - startedAt }

    /// Empty until they can be woken.
    var shards: [PersistentShard] { isBuilt.load(ordering: .acquiring) ? builtShards : [] }

    /// In a cluster, false until the other nodes have been heard or waited for.
    var letsClientsIn: Bool { links?.acceptsClients.load(ordering: .acquiring) ?? true }

    /// Opens the store, if there is one, and restores what it has. Call it before the shards' threads start.
    func start(_ shards: [PersistentShard], storage: StorageOptions?) throws(StorageError) {
        links?.begin(shards)
        builtShards = shards
        isBuilt.store(true, ordering: .releasing)
        guard let storage else { return }
        let store = try openStore(storage)
        self.store = store
        for shard in shards { shard.durable = DurableStage(store: store, shard: shard) }
        router.keepsForAbsent = links != nil
        try restore(from: store)
    }

    func closeStore() {
        store?.close()
        store = nil
    }
}
