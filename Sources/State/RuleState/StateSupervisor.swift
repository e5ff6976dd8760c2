import Buffers
import Logging
import RowQueue
import Storage
import Windows

/// The life of one state on the leader: it creates the queues, decides whether the rule is active or has ended, loads the
/// state again after an interruption, and drops the queues in the end. Confined to the worker's thread.
final class StateSupervisor {
    private static let retryInterval: Int64 = 1000
    /// Milliseconds for which drained queues stay. A node that still writes to them has sent the definition again by then.
    private static let dropDelay = 4 * InputWriter.definitionInterval
    /// The same for queues without a definition, which an unfinished import leaves.
    private static let orphanDelay: Int64 = 86_400_000

    let name: StateName
    /// The queues that exist.
    var ids: [StateName.Part: UInt64] = [:] { didSet { if ids != oldValue { interrupt(until: 0) } } }
    /// The monotonic time of the next step.
    var due: Int64 = 0
    private(set) var run: StateRun?
    private(set) var isFull = false
    private(set) var problem: String?
    /// The monotonic time since which it has not completed a step.
    private(set) var stoppedAt: Int64?
    /// Orders the versions that have ended: the generation of the stored definition, and when this node saw the end.
    private(set) var age: (generation: UInt64, endedAt: Int64) = (0, 0)
    private let context: WorkerContext
    private var channel: StateChannel?
    /// The rule as it last was active here, with its tables.
    private var lastRule: StatefulRule?
    /// The rule of the last load.
    private var loadedRule: StatefulRule?
    /// It is not active, and has no definition.
    private var isOrphan = false
    private var idleSince: Int64?
    private var retryAt: Int64 = 0

    init(_ name: StateName, _ context: WorkerContext) {
        self.name = name
        self.context = context
    }

    var isActive: Bool { channel != nil }

    /// Nil until they exist.
    var queues: StateQueues? { run?.queues ?? StateQueues(name, ids: ids, context) }

    /// Whether its rule is of a kind whose keys outlast an edit, or is not known yet.
    var mayHaveKeys: Bool { (channel?.rule ?? loadedRule).map { $0.inherits(from: $0) } != false && !isOrphan }

    /// - Returns: false, without calling `done`, unless the state is running.
    func forget(_ key: String, done: @escaping (Bool) -> Void) -> Bool {
        guard isActive, let run, run.hasTurn else { return false }
        run.forget(key, done: done)
        due = 0
        return true
    }

    /// - Parameter active: nil unless this node's rules have this version of the rule.
    func assign(_ active: StateChannel?) {
        due = 0
        guard active !== channel else { return }
        channel = active
        age.endedAt = context.runtime.now
        isOrphan = false
        lastRule = active?.rule ?? lastRule
        // Even a rule that has ended is loaded again, since the cluster may be ahead of this node's rules.
        interrupt(until: 0)
    }

    func step(_ rules: StateRuleSet, in succession: Succession, at time: ClockReading) {
        defer { if run == nil { stoppedAt = stoppedAt ?? time.now } }
        guard time.now >= retryAt else { return due = retryAt }
        do throws(StateQueues.Interruption) {
            if run == nil { try load(rules, now: time.now) }
            try measure(run?.state.rule)
            guard let run else { return due = retryAt }
            let grant = succession.grant(for: self, now: time.now)
            due = try run.step(.init(isActive: isActive, isFull: isFull, grant: grant), at: time)
            try measure(run.state.rule)
            (problem, stoppedAt) = (nil, nil)
            guard !isActive, run.isDrained else { return idleSince = nil }
            due = min(due, drop(after: Self.dropDelay, now: time.now))
        } catch {
            if case .unreadable(let reason) = error { report(reason) }
            interrupt(until: time.now + (problem == nil ? 50 : Self.retryInterval))
        }
    }

    private func interrupt(until time: Int64) {
        run = nil
        retryAt = time
        due = time
    }

    private func report(_ reason: String) {
        guard exchange(&problem, with: reason) != reason else { return }
        context.logger.error(
            "A rule's state cannot be read.", metadata: ["rule.id": "\(name.ruleID)", "error": "\(reason)"])
    }

    private func measure(_ rule: StatefulRule?) throws(StateQueues.Interruption) {
        let limit = (rule ?? lastRule)?.settings.maxQueueBytes ?? StateSettings().maxQueueBytes
        isFull = (try run?.queuedBytes() ?? queuedBytes) >= limit
    }

    /// Of the inputs that no checkpoint has removed.
    var queuedBytes: Int {
        context.log.store.withStore { store in ids[.inputs].flatMap(store.queue).map { store.size(of: $0).bytes } ?? 0 }
            ?? 0
    }

    private func load(_ rules: StateRuleSet, now: Int64) throws(StateQueues.Interruption) {
        guard !context.actions.contains(name) else { return retryAt = now + 1 }
        retryAt = now + Self.retryInterval
        let found = if let channel { channel.rule } else { try endedRule(rules, now: now) }
        guard let rule = found else { return }
        loadedRule = rule
        guard let queues = StateQueues(name, ids: ids, context) else { return createQueues() }
        run = try StateRun(rule, definition: channel?.definition, queues, environment: rules.environment)
        retryAt = run == nil ? now + 1 : 0
    }

    private func createQueues() {
        let batch = RowLogBatch()
        for part in [StateName.Part.checkpoints, .results] { batch.setMetadata([], of: name.queue(part)) }
        if let channel { batch.setMetadata(channel.definition, of: name.queue(.inputs)) }
        context.log.submit(batch)
    }

    /// The rule of a state that is not active; nil while this node cannot tell that it has ended.
    private func endedRule(_ rules: StateRuleSet, now: Int64) throws(StateQueues.Interruption) -> StatefulRule? {
        let stored = context.log.store.withStore { store in
            Result { () throws(StorageError) -> [UInt8] in
                guard let queue = ids[.inputs].flatMap(store.queue) else { return [] }
                return try store.metadata(of: queue)
            }
        }
        guard case .success(let definition)? = stored else { throw .unreadable(reason: "its definition is unreadable") }
        isOrphan = definition.isEmpty
        guard !isOrphan else {
            _ = drop(after: Self.orphanDelay, now: now)
            return nil
        }
        idleSince = nil
        let found = definition.withUnsafeBytes { bytes -> StatefulRule?? in
            var input = StoredReader(bytes)
            let version = RuleSetVersion(&input)
            guard rules.hasEnded(name, definedIn: version, clusterID: context.log.clusterID) else { return .none }
            age.generation = version.generation
            return .some(lastRule ?? StatefulRule(&input, id: name.ruleID, resources: rules.resources))
        }
        if case .some(nil) = found { throw .unreadable(reason: "its definition was written by a newer version") }
        return found ?? nil
    }

    /// - Returns: when to be called again.
    private func drop(after delay: Int64, now: Int64) -> Int64 {
        let since = idleSince ?? now
        idleSince = since
        guard now - since >= delay, let guarded = ids[.inputs] ?? ids.values.min(),
            let end = context.log.store.withStore({ $0.ends(of: [guarded])[guarded] }) ?? nil
        else { return max(since + delay, now + Self.retryInterval) }
        // An input may have come since the run has last read the queue.
        guard run == nil || queuedBytes == 0 else { return now + Self.retryInterval }
        let drops = RowLogBatch()
        for id in ids.values.sorted() { drops.drop(id) }
        let batch = RowLogBatch()
        batch.add(drops, if: guarded, endsAt: end)
        context.log.submit(batch)
        return now + Self.retryInterval
    }
}
