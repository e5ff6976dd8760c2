import Buffers
import Mesh
import Sessions
import Synchronization
import Topics

/// Finds the subscriptions, shared groups, other nodes, rules and payload checks of a topic. One index per node holds
/// them all, so a publish pays for one lookup. Shards match at the same time, through their ``RouteCache``.
///
/// Invalidation: a filter without wildcards advances one of 4,096 generations, chosen by its hash. A filter with
/// wildcards advances the one that all cached routes carry.
///
/// `@unchecked Sendable`: `table` is under `lock`, and the generations are atomics.
final class Router: @unchecked Sendable {
    static let generationCount = 4096

    private let lock = ShardedLock()
    private let table = RouteTable()
    private let exactGenerations: UnsafeMutablePointer<Atomic<UInt64>>
    let wildGeneration = Atomic<UInt64>(1)
    let strategy: SharedStrategy
    let exclusive: ExclusiveTable
    /// Subscriptions to `$SYS/…`.
    let systemReaders = Atomic<Int>(0)
    /// A bit for each other node that can be reached, by slot: routes name no others.
    let reachableNodes = Atomic<UInt64>(0)
    /// Set before the shards run; nil for a node without a mesh.
    var links: (any RouteAdvertiser)?

    init(strategy: SharedStrategy, time: any TimeSource, timeouts: ClusterTimeouts) {
        self.strategy = strategy
        exclusive = ExclusiveTable(clock: time, timeouts: timeouts)
        exactGenerations = .allocate(capacity: Self.generationCount)
        for slot in 0..<Self.generationCount { (exactGenerations + slot).initialize(to: Atomic(1)) }
    }

    deinit {
        exactGenerations.deinitialize(count: Self.generationCount)
        exactGenerations.deallocate()
    }

    @inline(__always)
    func exactGeneration(_ hash: UInt64) -> UInt64 {
        exactGenerations[Int(truncatingIfNeeded: hash) & (Self.generationCount - 1)].load(ordering: .acquiring)
    }

    var counts: (topics: Int, subscriptions: Int, shared: Int) { lock.read { table.counts } }

    /// Every subscribed filter, a shared one with its `$share/group/`, and where it is subscribed: on which other nodes,
    /// by slot, and whether on this one.
    var routes: [(filter: String, nodes: UInt64, isHere: Bool)] {
        let reachable = reachableNodes.load(ordering: .acquiring)
        return lock.read { table.routes }.map { ($0.filter, $0.nodes & reachable, $0.isHere) }
            .filter { $0.nodes != 0 || $0.isHere }
    }

    // MARK: Writers

    /// Puts a subscription in force; one of the same session and filter must have been removed before.
    /// - Returns: see ``RouteAdvertiser/advertise(_:isPresent:)``.
    @discardableResult
    func add(_ subscription: Subscription) -> UInt64? {
        guard subscription.stream == nil else { return nil }
        if subscription.isExclusive { exclusive.add(subscription) }
        if subscription.isToSystem { systemReaders.wrappingAdd(1, ordering: .relaxed) }
        withBytes(subscription.topicFilter) { filter in
            lock.write { table.add(subscription, filter: filter) }
            invalidate(filter)
        }
        return links?.advertise(subscription, isPresent: true)
    }

    func remove(_ subscription: Subscription) {
        guard subscription.stream == nil else { return }
        if subscription.isExclusive { exclusive.release(subscription) }
        if subscription.isToSystem { systemReaders.wrappingSubtract(1, ordering: .relaxed) }
        withBytes(subscription.topicFilter) { filter in
            lock.write { table.remove(subscription, filter: filter) }
            invalidate(filter)
        }
        links?.advertise(subscription, isPresent: false)
    }

    /// Its client has come or gone, or it is kept on disk from now on: other nodes choose by that.
    func advertise(_ session: Session) {
        guard let links else { return }
        for subscription in session.subscriptions.values where subscription.stream == nil {
            links.advertiseAgain(subscription)
        }
    }

    /// Changes the active rules and payload checks in one step.
    /// - Parameter checks: all of them.
    func replaceRules(removed: [InstalledRule], added: [InstalledRule], checks: [InstalledCheck]) {
        lock.write {
            table.replaceRules(removed: removed, added: added)
            table.replaceChecks(with: checks)
        }
        wildGeneration.wrappingAdd(1, ordering: .acquiringAndReleasing)
        for slot in 0..<Self.generationCount {
            exactGenerations[slot].wrappingAdd(1, ordering: .acquiringAndReleasing)
        }
    }

    /// From the next look-up on, messages for this session go to another shard.
    /// - Returns: the epoch of the move: routes with an older one still count on the old shard.
    func move(_ session: Session, subscriptions: some Sequence<Subscription>, to shard: Int) -> UInt64 {
        lock.write {
            let epoch = table.advanceEpoch()
            session.place(on: shard, epoch: epoch)
            // Under the lock: who reads the new place from here on may send mail there before this call returns, and the
            // new shard must not look it up in a route from before the move.
            for subscription in subscriptions { withBytes(subscription.topicFilter) { invalidate($0) } }
            return epoch
        }
    }

    private func invalidate(_ filter: Bytes) {
        if TopicSyntax.hasWildcard(filter) {
            wildGeneration.wrappingAdd(1, ordering: .acquiringAndReleasing)
        } else {
            let hash = topicHash(filter)
            exactGenerations[Int(truncatingIfNeeded: hash) & (Self.generationCount - 1)]
                .wrappingAdd(1, ordering: .acquiringAndReleasing)
        }
    }

    // MARK: Other nodes

    /// Puts in force what another node says of its subscriptions. Some hundred at a time, since publishers wait meanwhile.
    /// Every shard's next lookup sees the changes.
    func apply(_ changes: [RouteChange], from node: RemoteNode) {
        let step = 256
        for start in stride(from: 0, to: changes.count, by: step) { apply(changes[start...].prefix(step), from: node) }
    }

    private func apply(_ changes: ArraySlice<RouteChange>, from node: RemoteNode) {
        var hasWildcard = false
        lock.write {
            for change in changes {
                change.key.withParts { filter, group in
                    let wasThere = table.set(filter, group: group, on: node, to: change.value)
                    let isThere = change.value != nil
                    if isThere != wasThere, filter.starts(with: "$SYS/".utf8) {
                        systemReaders.wrappingAdd(isThere ? 1 : -1, ordering: .relaxed)
                    }
                }
            }
            for change in changes {
                change.key.withParts { filter, _ in
                    if TopicSyntax.hasWildcard(filter) { hasWildcard = true } else { invalidate(filter) }
                }
            }
        }
        if hasWildcard { wildGeneration.wrappingAdd(1, ordering: .acquiringAndReleasing) }
    }

    /// Applies changes of the filters that the session log has.
    func setStored(_ changes: ArraySlice<(key: FilterKey, isPresent: Bool)>) {
        lock.write {
            for (key, isPresent) in changes {
                withBytes(key.filter) { filter in
                    table.setStored(key, filter: filter, isPresent: isPresent)
                    invalidate(filter)
                }
            }
        }
    }

    /// How messages get to another node.
    enum Reach {
        case linked
        /// It is in an outage, and its subscribers' messages are held.
        case awaited
        /// It is in an outage, and only the topics that it misses are recorded.
        case missing
        case down
    }

    /// Applies to all routes of the node at once.
    func setReach(_ reach: Reach, of slot: Int) {
        let bit: UInt64 = 1 << UInt64(slot)
        func set(_ mask: UInt64, _ isSet: Bool) -> UInt64 { isSet ? mask | bit : mask & ~bit }
        lock.write {
            reachableNodes.store(set(reachableNodes.load(ordering: .relaxed), reach == .linked), ordering: .releasing)
            table.outages = set(table.outages, reach == .awaited || reach == .missing)
            table.awaitedNodes = set(table.awaitedNodes, reach == .awaited)
        }
        wildGeneration.wrappingAdd(1, ordering: .acquiringAndReleasing)
    }

    /// The group of that name and filter; nil when nobody is in it. Cold.
    func sharedGroup(_ key: SharedFilter) -> GroupSnapshot? {
        let reachable = reachableNodes.load(ordering: .acquiring)
        return lock.read { table.group(key).map { GroupSnapshot($0, reachable: reachable) } }
    }

    // MARK: Readers

    /// The group with its members of now; nil when the last one has gone. Cold.
    func sharedGroup(_ number: UInt32) -> GroupSnapshot? {
        let reachable = reachableNodes.load(ordering: .acquiring)
        return lock.read { table.group(number: number).map { GroupSnapshot($0, reachable: reachable) } }
    }

    /// Fills an empty draft with the topic's route, as that shard sees it. In a tick of that shard.
    func match(_ topic: Bytes, on shard: Int, into draft: inout RouteDraft, matches: inout RouteMatches) {
        lock.read(on: shard) {
            let reachable = reachableNodes.load(ordering: .relaxed)
            table.match(topic, on: shard, reachable: reachable, into: &draft, matches: &matches)
        }
        draft.joinTargets()
    }

    /// The sessions that subscribe to a topic outside shared groups, on any shard. Cold.
    func sessions(matching topic: Bytes) -> [Session] { lock.read { table.sessions(matching: topic) } }
}
