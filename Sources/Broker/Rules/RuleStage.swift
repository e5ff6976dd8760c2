import Buffers
import RuleEngine
import Topics

/// A shard's rules: builds the components that evaluate them, and runs their part of the tick. Confined to its shard.
/// [ADR-0028]
final class RuleStage {
    let context: EvaluationContext
    let ignoresSystemTopics: Bool
    let sets: ShardRules
    let events: RuleEvents
    let evaluator: RuleEvaluator
    let window: EvaluationWindow
    let pending: PendingRows
    let repeats = RepeatedMessages()
    let tracer = MessageTracer()
    let presence = SenderPresence()
    let echoes = BridgeEchoes()
    let replayer: RuleReplayer
    /// The messages that republish actions have made.
    let deferred = DeferredMessages()
    let republisher: Republisher
    let republishCheck: RepublishCheck

    /// Rises with each tick, after which a sink's congestion may have changed.
    var tick = 0
    /// Whether something may be denied.
    var authorizes = false { didSet { watchesAccess = authorizes || events.wantsAuthorization } }
    /// The one test of the message path: something may be denied, or a rule wants to hear of each decision.
    private(set) var watchesAccess = false
    private(set) var hasRules = false
    /// It rises with each set of rules that the shard takes over.
    private(set) var installCount = 0
    /// Whether an action replies, so that Response Topics have to be authorized.
    var hasReplies: Bool { sets.hasReplies }

    init(context: EvaluationContext, ignoresSystemTopics: Bool, rowStore: (any RowStore)?, shard: ShardContext) {
        self.context = context
        self.ignoresSystemTopics = ignoresSystemTopics
        pending = PendingRows(store: rowStore, shard: shard)
        sets = ShardRules(ignoresSystemTopics: ignoresSystemTopics, pending: pending, shard: shard)
        let writer = RowWriter(pending: pending, tracer: tracer, context: context)
        let failures = RuleFailures(writer: writer, pending: pending, shard: shard)
        republisher = Republisher(
            writer: writer, deferred: deferred, repeats: repeats, presence: presence, shard: shard)
        republishCheck = RepublishCheck(beside: context)
        let actions = ActionRunner(
            writer: writer, republisher: republisher, failures: failures, repeats: repeats, echoes: echoes)
        evaluator = RuleEvaluator(
            writer: writer, actions: actions, failures: failures, pending: pending, repeats: repeats,
            presence: presence)
        window = EvaluationWindow(evaluator: evaluator)
        events = RuleEvents(evaluator: evaluator, window: window, ignoresSystemTopics: ignoresSystemTopics)
        replayer = RuleReplayer(
            sets: sets, window: window, evaluator: evaluator, actions: actions, failures: failures, writer: writer)
    }

    /// Takes over a set of rules, once no route retains a previous ``RuleSetRunner``.
    func install(_ snapshot: RuleSnapshot) {
        handOver()
        hasRules = !snapshot.rules.isEmpty
        installCount += 1
        sets.install(snapshot)
        pending.install(snapshot)
        republishCheck.install(snapshot.checks)
        events.install(snapshot, from: sets)
        watchesAccess = authorizes || events.wantsAuthorization
        presence.isTracked = snapshot.rules.contains { $0.gate?.settings.onChange != nil }
        tracer.generation = snapshot.generation
        tracer.hasArchives = snapshot.hasArchives
    }

    /// Runs a topic's rules over a published message, at once or together with the following ones.
    @inline(__always)
    func run(_ set: RuleSetRunner, message: MessageView) -> StorageEffect {
        // The publisher is acknowledged when a log has the rows, or the dead letter of a rule that has failed.
        let isStored = set.isStored && message.traits.qos > 0
        // A will or an event's message cannot be refused, so its rows follow those in the node's own buffer instead.
        if isStored { pending.awaitCommit(replicated: set.requiresReplication && !message.traits.isUnacknowledged) }
        if window.add(message, for: set) { return isStored ? .written : [] }
        window.evaluate(message, for: set)
        return isStored || message.traits.qos > 0 && pending.awaitDeadLetters() ? .written : []
    }

    /// Gives the message that `body` runs or replays its column `sparkplug_metrics`. It is evaluated at once, since the
    /// backlog has no place for the column.
    func withDefinitions<Result>(_ definitions: Value, _ body: () -> Result) -> Result {
        guard !definitions.isUndefined else { return body() }
        window.evaluateBacklog()
        evaluator.event.definitions = definitions
        defer {
            window.evaluateBacklog()
            evaluator.event.definitions = .undefined
        }
        return body()
    }

    /// Stores the rows of the client events that `body` raises, which the session log takes only if the node holds a session
    /// under the epoch. [ADR-0067]
    func withRequiredEpoch(_ epoch: UInt64, _ body: () -> Void) {
        guard pending.storesRows, !events.presenceSets.isEmpty else { return body() }
        // Earlier rows may belong in the other log.
        window.evaluateBacklog()
        pending.store()
        evaluator.requiredEpoch = epoch
        body()
        evaluator.requiredEpoch = 0
        pending.store()
    }

    /// Whether a sink of these rules asks its publishers to wait.
    @inline(__always)
    func isCongested(_ set: RuleSetRunner?) -> Bool { set?.isCongested(at: tick) ?? false }

    /// Deletes the `proc_dict` table of a client that has left, after the rules have seen its last message.
    func forgetProcess(of clientID: String) {
        guard context.knowsProcesses else { return }
        window.evaluateBacklog()
        context.forgetProcess(of: clientID)
    }

    // MARK: The tick

    /// Writes stored rows and dead letters to their logs. Before the tick's commit.
    func storeRows() {
        if pending.needsAllRows { window.evaluateBacklog() }
        pending.store()
    }

    /// Hands the rows over, unless more may gather. At the end of each tick.
    @inline(__always)
    func endTick(now: Int64) {
        tick &+= 1
        if window.isOpen(at: now), !pending.isFull {
            window.schedule(hasRows: !pending.isEmpty)
        } else {
            finishTick(now: now)
        }
    }

    private func finishTick(now: Int64) {
        handOver()
        window.advance(to: now)
    }

    /// Evaluates the backlog, and gives all rows to the sinks' workers.
    func handOver() {
        window.close()
        if deferred.isEmpty {
            repeats.removeAll()
            tracer.forgetOrigins()
            presence.forget()
        }
        if !pending.isEmpty { pending.handOver() }
    }

    func timerTick(now: Int64) { republisher.reportFailures(now: now) }
}
