import Buffers
import Dispatcher
import RuleEngine

/// One shard's runners for the active rules, and their sets by topic and by source. Confined to its shard.
final class ShardRules {
    private static let maxTopicSets = 4096

    /// By the source's id.
    private(set) var bySource: [String: RuleSetRunner] = [:]
    /// Rises with each rule set.
    private(set) var installs = 0
    /// Whether a sink of the rules has `reply`.
    private(set) var hasReplies = false
    /// The sinks that are archives.
    private(set) var archives: [SinkHandle] = []

    private let ignoresSystemTopics: Bool
    private let pending: PendingRows
    private let shard: ShardContext
    private var runners: [ObjectIdentifier: RuleRunner] = [:]
    /// This shard's end of each sink that its rules use.
    private var appenders: [ObjectIdentifier: SinkAppender] = [:]
    private var topicSets: [[ObjectIdentifier]: RuleSetRunner] = [:]
    /// The sinks with `buffer.replicate: always`.
    private var strictSinks: [SinkHandle] = []
    /// The sinks with `on_full: block`.
    private var blockingSinks: [SinkHandle] = []
    private var fullRules = FullRules([])

    init(ignoresSystemTopics: Bool, pending: PendingRows, shard: ShardContext) {
        self.ignoresSystemTopics = ignoresSystemTopics
        self.pending = pending
        self.shard = shard
    }

    /// The runners of unchanged rules stay, with their counters and their sinks' buffers.
    func install(_ snapshot: RuleSnapshot) {
        let current = Set(snapshot.rules.map { ObjectIdentifier($0) })
        runners = runners.filter { current.contains($0.key) }
        topicSets = [:]
        let disabled = snapshot.tracedDisabled
        bySource = [:]
        for (id, rules) in snapshot.bySource {
            bySource[id] = makeSet(rules, disabled: disabled.filter { $0.compiled.sources.contains(id) })
        }
        let sinks = snapshot.enabledSinks
        blockingSinks = sinks.filter(\.blocks)
        hasReplies = sinks.contains(where: \.replies)
        archives = sinks.reduce(into: []) { found, sink in
            if sink.archiveKey != 0, !found.contains(where: { $0 === sink }) { found.append(sink) }
        }
        let used = Set(sinks.map { ObjectIdentifier($0) })
        appenders = appenders.filter { used.contains($0.key) }
        strictSinks = snapshot.rules.filter(\.isEnabled).flatMap(\.directWorkers).filter(\.requiresReplication)
        fullRules = FullRules(snapshot.rules.filter(\.isEnabled))
        installs += 1
    }

    var mayBlock: Bool { !blockingSinks.isEmpty }
    var hasFullQueue: Bool { fullRules.isAnyFull }
    var hasOverfullSink: Bool { blockingSinks.contains(where: \.isOverfull) }

    /// Whether rows that must be replicated have to wait for earlier ones, which are on their way into the shared log.
    var delaysRows: Bool { strictSinks.contains(where: \.delaysRows) }
    var refusesRows: Bool { strictSinks.contains(where: \.refusesRows) }

    /// The runner of a topic's rules; nil when there are none. It is called when a route is read.
    func runner(for rules: [InstalledRule], topic: Bytes) -> RuleSetRunner? {
        let enabled = rules.filter(\.isEnabled)
        guard !enabled.isEmpty, !(ignoresSystemTopics && topic.starts(with: "$SYS/".utf8)) else { return nil }
        let disabled = enabled.contains(where: \.archives) ? rules.filter { !$0.isEnabled } : []
        let key = (enabled + disabled).map { ObjectIdentifier($0) }
        if let known = topicSets[key] { return known }
        // Clients choose the topics, and so the combinations of rules. A set that is not cached ends with its route, so
        // its messages must not wait in the backlog.
        let isCached = topicSets.count < Self.maxTopicSets
        let made = makeSet(enabled, disabled: disabled, mayWait: isCached)
        if isCached { topicSets[key] = made }
        return made
    }

    func makeSet(_ rules: [InstalledRule], disabled: [InstalledRule] = [], mayWait: Bool = true) -> RuleSetRunner {
        // Archives first, so that the other rules' rows can say which archives have their message.
        let rules = rules.filter(\.onlyArchives) + rules.filter { !$0.onlyArchives }
        return RuleSetRunner(runners: rules.map(runner), disabled: disabled, mayWait: mayWait)
    }

    func runner(of rule: InstalledRule) -> RuleRunner {
        if let known = runners[ObjectIdentifier(rule)] { return known }
        let made = RuleRunner(rule, appender: appender(of:))
        runners[ObjectIdentifier(rule)] = made
        if rule.state != nil { pending.expectStoredRows() }
        return made
    }

    func appender(of sink: SinkHandle) -> SinkAppender {
        if let known = appenders[ObjectIdentifier(sink)] { return known }
        let made = sink.makeAppender(nanoseconds: shard.nanoseconds)
        appenders[ObjectIdentifier(sink)] = made
        // A route may show a new rule before the shard has installed it.
        if made.isStored { pending.expectStoredRows() }
        if made.replies { hasReplies = true }
        return made
    }
}
