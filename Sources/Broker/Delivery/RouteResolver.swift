import Buffers
import RuleEngine

/// Finds the route of a topic for one shard, from its cache or from the router. Confined to its shard.
///
/// The cache owns the routes, so a result is valid until the next look-up.
final class RouteResolver {
    private let context: ShardContext
    private let router: Router
    private let rules: ShardRules
    private let retained: RetainedStore
    private var cache = RouteCache()
    /// Whether any topic has that format.
    private(set) var declaresSparkplug = false

    init(router: Router, rules: ShardRules, retained: RetainedStore, context: ShardContext) {
        self.retained = retained
        self.context = context
        self.router = router
        self.rules = rules
    }

    @inline(__always)
    func cached(_ topic: Bytes, hash: UInt64) -> Unmanaged<Route>? { cache.find(topic, hash: hash, router: router) }

    /// The miss path: asks the router.
    @inline(never)
    func read(_ topic: Bytes, hash: UInt64) -> Unmanaged<Route> {
        let route = cache.match(topic, hash: hash, router: router, shard: context.index) {
            rules.runner(for: $0, topic: topic)
        }
        route.isCounted = context.countedTopics?.find(topic, hash: hash) != nil
        let isDeclared = route.checks?.sparkplug != nil
        route.needsBirths =
            (isDeclared || followsBirths) && SparkplugTopic(topic).map { isDeclared || $0.isBirth } == true
        return .passUnretained(route)
    }

    /// Whether a birth matters although its own topic has no declaration: that of its data may have one, or had one.
    var followsBirths: Bool { declaresSparkplug || retained.birthChanges > 0 }

    @inline(__always)
    func route(for topic: Bytes) -> Unmanaged<Route> {
        let hash = topicHash(topic)
        return cached(topic, hash: hash) ?? read(topic, hash: hash)
    }

    /// - Returns: the route itself, unless the router may have changed it since it was read.
    func refreshed(_ route: Route, of topic: Bytes) -> Route {
        let hash = topicHash(topic)
        let generation = router.wildGeneration.load(ordering: .acquiring) &+ router.exactGeneration(hash)
        return route.generation == generation ? route : read(topic, hash: hash).takeUnretainedValue()
    }

    /// Applies changed settings. A cached route has passed `mqtt.max_topic_levels`, and knows whether it is counted. Not
    /// while a message is being published.
    func adopt(_ topics: CountedTopics?) {
        context.countedTopics = topics
        cache.removeAll()
    }

    /// Releases outdated routes, and so the sessions that they retain.
    func sweep() { cache.sweep(router: router) }

    /// Removes all routes. Not while a message is being published.
    func reset(for snapshot: RuleSnapshot) {
        cache.removeAll()
        declaresSparkplug = snapshot.checks.contains { $0.declaration?.format == .sparkplug }
    }
}
