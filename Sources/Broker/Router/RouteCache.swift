import Buffers

/// The routes of one shard's busiest topics: 4,096 entries in sets of four, checked against the router's generations on
/// every lookup. A hit costs a hash and a comparison of bytes.
///
/// A topic is cached only when it misses twice in a short while. In a fleet with a topic per device most topics do not,
/// and their routes are built in a few reused objects that stay in the processor's cache. Confined to its shard.
struct RouteCache: ~Copyable {
    private static let slots = 4096
    /// With one slot for a topic, two busy topics that collide would evict each other for ever.
    private static let ways = 4
    /// Longer topics are not cached: 4,096 of the longest would take 256 MiB.
    private static let maxTopicBytes = 1024
    /// An uncached route stays valid for one fewer misses than this.
    private static let transientRoutes = 4

    private struct Entry {
        var hash: UInt64 = 0
        var exactGeneration: UInt64 = 0
        var wildGeneration: UInt64 = 0
        var topic = UnsafeMutableRawBufferPointer(start: nil, count: 0)
        var topicCapacity = 0
        /// Retained by the entry.
        var route: Unmanaged<Route>?
    }

    private let entries = UnsafeMutableBufferPointer<Entry>.allocate(capacity: slots)
    /// By slot, the high bits of the hash of the last topic that missed.
    private let recentMisses = UnsafeMutableBufferPointer<UInt16>.allocate(capacity: slots)
    private let transient = (0..<transientRoutes).map { _ in Route() }
    private var draft = RouteDraft()
    private var matches = RouteMatches()
    /// Also numbers the routes.
    private var misses: UInt64 = 0

    init() {
        entries.initialize(repeating: Entry())
        recentMisses.initialize(repeating: 0)
    }

    deinit {
        for slot in entries.indices { remove(slot) }
        entries.deallocate()
        recentMisses.deallocate()
    }

    /// - Returns: the topic's cached route, if it is current. It stays valid until the next miss.
    @inline(__always)
    func find(_ topic: Bytes, hash: UInt64, router: Router) -> Unmanaged<Route>? {
        guard let slot = slot(of: hash), entries[slot].topic.count == topic.count, isCurrent(slot, router),
            compareBytes(Bytes(entries[slot].topic), topic) == 0
        else { return nil }
        return entries[slot].route
    }

    /// Asks the router after ``find(_:hash:router:)`` has missed. Once the buffers have grown, it allocates nothing.
    ///
    /// - Parameter makeRunner: joins the rules of a combination that has not been seen lately.
    /// - Returns: a route that the cache owns and will reuse: the caller must not keep it.
    mutating func match(
        _ topic: Bytes, hash: UInt64, router: Router, shard: Int, makeRunner: ([InstalledRule]) -> RuleSetRunner?
    ) -> Route {
        misses += 1
        // Read first, so that a change during the match invalidates the entry.
        let (wild, exact) = (router.wildGeneration.load(ordering: .acquiring), router.exactGeneration(hash))
        router.match(topic, on: shard, into: &draft, matches: &matches)
        let route: Route
        if let slot = slotForCaching(topic, hash: hash, wild: wild) {
            route = store(topic, in: slot)
            (entries[slot].hash, entries[slot].wildGeneration, entries[slot].exactGeneration) = (hash, wild, exact)
        } else {
            route = transient[Int(truncatingIfNeeded: misses) & (Self.transientRoutes - 1)]
        }
        let checks = matches.checks.runner { TopicChecks($0, shard: shard) }
        route.assign(
            &draft, number: misses, generation: wild &+ exact, rules: matches.rules.runner(makeRunner), checks: checks)
        return route
    }

    /// Drops outdated routes, which keep their sessions alive.
    mutating func sweep(router: Router) {
        for slot in entries.indices where entries[slot].route != nil && !isCurrent(slot, router) { remove(slot) }
        clearTransient()
    }

    /// Not while a message is being routed.
    mutating func removeAll() {
        for slot in entries.indices { remove(slot) }
        clearTransient()
        matches = RouteMatches()
    }

    @inline(__always)
    private func slot(of hash: UInt64) -> Int? {
        let first = Int(truncatingIfNeeded: hash) & (Self.slots - 1)
        for way in 0..<Self.ways where entries[first ^ way].hash == hash { return first ^ way }
        return nil
    }

    @inline(__always)
    private func isCurrent(_ slot: Int, _ router: Router) -> Bool {
        entries[slot].wildGeneration == router.wildGeneration.load(ordering: .acquiring)
            && entries[slot].exactGeneration == router.exactGeneration(entries[slot].hash)
    }

    /// The topic's own slot; after a repeated miss, a free or outdated one of its set, or else each in turn.
    private func slotForCaching(_ topic: Bytes, hash: UInt64, wild: UInt64) -> Int? {
        guard topic.count <= Self.maxTopicBytes else { return nil }
        if let slot = slot(of: hash) { return slot }
        let (first, tag) = (Int(truncatingIfNeeded: hash) & (Self.slots - 1), UInt16(truncatingIfNeeded: hash >> 48))
        // Not `exchange`: with the thread sanitizer, Swift 6.3 crashes on an element passed as `inout`.
        guard recentMisses[first] == tag else {
            recentMisses[first] = tag
            // Two busy topics may share the tag's slot, so free room is used at once.
            return (0..<Self.ways).first { entries[first ^ $0].route == nil }.map { first ^ $0 }
        }
        let way = (0..<Self.ways).first { entries[first ^ $0].wildGeneration != wild }
        return first ^ (way ?? Int(truncatingIfNeeded: misses) & (Self.ways - 1))
    }

    /// - Returns: the slot's route, to be assigned.
    private func store(_ topic: Bytes, in slot: Int) -> Route {
        if entries[slot].topicCapacity < topic.count {
            entries[slot].topic.deallocate()
            entries[slot].topicCapacity = (topic.count + 31) & ~31
            entries[slot].topic = .allocate(byteCount: entries[slot].topicCapacity, alignment: 8)
        }
        entries[slot].topic = UnsafeMutableRawBufferPointer(start: entries[slot].topic.baseAddress, count: topic.count)
        entries[slot].topic.copyMemory(from: topic)
        let route = entries[slot].route ?? .passRetained(Route())
        entries[slot].route = route
        return route.takeUnretainedValue()
    }

    private func remove(_ slot: Int) {
        entries[slot].route?.release()
        entries[slot].topic.deallocate()
        entries[slot] = Entry()
    }

    private mutating func clearTransient() {
        draft = RouteDraft()
        for route in transient { route.assign(&draft, number: 0, generation: 0, rules: nil, checks: nil) }
    }
}
