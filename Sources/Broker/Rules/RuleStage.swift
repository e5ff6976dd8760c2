import Buffers
import Dispatcher
import Logging
import MQTTCodec
import RowQueue
import RuleEngine
import RuleState
import Synchronization
import Topics

/// The rule engine's seat on a shard: evaluates, counts, hands rows to the actions. Confined to the shard's thread.
final class RuleStage {
    let context: EvaluationContext
    let logger: Logger
    let ignoresSystemTopics: Bool
    private let templates: TemplateContext
    private let rows = RowList()
    let event = MessageEvent()
    /// What sinks are told of the event under evaluation.
    private(set) var record = RowEvent(timestamp: 0)
    let tracer = MessageTracer()
    /// Set during a replay, whose rows' outcomes go to all archives.
    private var isReplaying = false
    private var snapshot = RuleSnapshot.empty
    private var runners: [ObjectIdentifier: RuleRunner] = [:]
    /// This shard's end of each sink that its rules use.
    private var appenders: [ObjectIdentifier: SinkAppender] = [:]
    /// Those with something to hand over at the end of the tick.
    var dirtyAppenders: [SinkAppender] = []
    /// The sinks with `buffer.replicate: always`.
    private var strictSinks: [SinkHandle] = []
    /// Whether a sink has `on_full: block`.
    private(set) var mayBlock = false
    /// Rises with each tick, after which a sink's congestion may have changed.
    var tick = 0
    /// Rises with each rule set.
    private(set) var installs = 0
    /// The messages of this tick that are published again if the node is fenced before the session log has recorded them.
    var exactlyOnceMessages: Set<MessageID> = []
    let stateInputs: StateInputs
    var presence = SenderPresence()
    /// Whether a rule has state, or a sink has its rows in the log.
    private(set) var storesRows = false
    /// An acknowledgement waits for the rows of what is in the backlog.
    var awaitsRows = false
    /// Some of those rows must be replicated.
    var awaitsReplication = false
    /// Messages that are published again after a crash, with the sinks that have their rows. See ``RowJournal``.
    var journaledMessages: [MessageID: Set<String>] = [:]
    private var sets: [[ObjectIdentifier]: RuleSetRunner] = [:]
    var eventSets: [EventName: RuleSetRunner] = [:]
    private(set) var sourceSets: [String: RuleSetRunner] = [:]
    /// One of them, which may run for every message.
    private(set) var droppedSet: RuleSetRunner?
    let shard: ShardContext
    let rowStore: (any RowStore)?
    /// What republish actions have made.
    let deferred = DeferredMessages()
    /// An action hit a bound of the evaluation with a row of the event under evaluation.
    private var hasHitBound = false
    /// By rule.
    var failures: [String: RepublishFailures] = [:]

    // Read on the message path: an event that no rule listens to costs this test.
    private(set) var wantsDelivered = false
    private(set) var wantsAcked = false
    private(set) var wantsDropped = false
    private(set) var wantsDeliveryDropped = false
    private(set) var wantsAuthorization = false
    /// Whether something may be denied.
    var authorizes = false { didSet { watchesAccess = authorizes || wantsAuthorization } }
    /// The one test of the message path: something may be denied, or a rule wants to hear of each decision.
    private(set) var watchesAccess = false
    private(set) var wantsPing = false
    /// Whether some rule's columns need the publisher of a message that comes from another shard.
    var needsPublisher: Bool { wantsDelivered || wantsAcked || wantsDeliveryDropped }

    // The window in which messages and rows gather; see RuleStage+Window.swift.

    /// Milliseconds for which they may gather under load. 0 where the loop does not come back by itself.
    var linger: Int64 = 0
    /// Monotonic milliseconds at which the loop is to come back for what has gathered.
    var due = Int64.max
    var windowEnd: Int64 = 0
    var windowCount = 0
    var isBatching = false
    let backlog = RuleBacklog()

    init(context: EvaluationContext, ignoresSystemTopics: Bool, rowStore: (any RowStore)?, shard: ShardContext) {
        self.context = context
        templates = TemplateContext(arena: context.arena)
        self.ignoresSystemTopics = ignoresSystemTopics
        self.rowStore = rowStore
        stateInputs = StateInputs(rowStore)
        self.shard = shard
        logger = shard.logger
    }

    /// Takes over a set of rules, once no route retains a previous ``RuleSetRunner``.
    /// Runners of rules that stay are kept, with their counters and their sinks' buffers.
    func install(_ snapshot: RuleSnapshot) {
        handOver()
        self.snapshot = snapshot
        let current = Set(snapshot.rules.map { ObjectIdentifier($0) })
        runners = runners.filter { current.contains($0.key) }
        sets = [:]
        eventSets = [:]
        for (event, rules) in snapshot.byEvent { eventSets[event] = makeSet(rules) }
        sourceSets = snapshot.bySource.mapValues { makeSet($0) }
        wantsDelivered = eventSets[.messageDelivered] != nil
        wantsAcked = eventSets[.messageAcked] != nil
        droppedSet = eventSets[.messageDropped]
        wantsDropped = droppedSet != nil
        wantsDeliveryDropped = eventSets[.deliveryDropped] != nil
        wantsAuthorization = snapshot.byEvent[.clientCheckAuthzComplete]?.contains { !$0.takesOnlyDenials } ?? false
        watchesAccess = authorizes || wantsAuthorization
        wantsPing = eventSets[.clientPing] != nil
        let workers = snapshot.rules.filter(\.isEnabled).flatMap(\.workers)
        mayBlock = workers.contains(where: \.blocks)
        stateInputs.channels = snapshot.states
        storesRows = workers.contains(where: \.isStored) || !stateInputs.channels.isEmpty
        presence.isTracked = snapshot.rules.contains { $0.gate?.settings.onChange != nil }
        let used = Set(workers.map { ObjectIdentifier($0) })
        appenders = appenders.filter { used.contains($0.key) }
        strictSinks = snapshot.rules.filter(\.isEnabled).flatMap(\.directWorkers).filter(\.requiresReplication)
        tracer.generation = snapshot.generation
        tracer.hasArchives = workers.contains { $0.archiveKey != 0 }
        installs += 1
    }

    private func appender(of worker: SinkHandle) -> SinkAppender {
        if let known = appenders[ObjectIdentifier(worker)] { return known }
        let made = worker.makeAppender()
        appenders[ObjectIdentifier(worker)] = made
        // A route may show a new rule before the shard has heard of it.
        if made.isStored { storesRows = true }
        return made
    }

    /// Whether rows that must be replicated have to wait for earlier ones, which are on their way into the shared log.
    var delaysRows: Bool { strictSinks.contains(where: \.delaysRows) }

    func noteExactlyOnce(_ id: MessageID) { if storesRows { exactlyOnceMessages.insert(id) } }

    // MARK: Rules by topic

    /// The runner of a topic's rules; nil when there are none. Cold: called when a route is read.
    func runner(for rules: [InstalledRule], topic: Bytes) -> RuleSetRunner? {
        let enabled = rules.filter(\.isEnabled)
        guard !enabled.isEmpty, !(ignoresSystemTopics && topic.starts(with: "$SYS/".utf8)) else { return nil }
        let key = enabled.map { ObjectIdentifier($0) }
        if let known = sets[key] { return known }
        // Whoever chooses topics chooses combinations. One that is not kept ends with its route, so its messages may not wait.
        let isKept = sets.count < Self.mostSets
        let made = makeSet(enabled, mayWait: isKept)
        if isKept { sets[key] = made }
        return made
    }

    private static let mostSets = 4096

    private func makeSet(_ rules: [InstalledRule], mayWait: Bool = true) -> RuleSetRunner {
        // Archives first, so that the other rules' rows can say which archives have their message.
        let rules = rules.filter(\.onlyArchives) + rules.filter { !$0.onlyArchives }
        return RuleSetRunner(group: RuleGroup(rules.map(\.compiled)), runners: rules.map(runner), mayWait: mayWait)
    }

    func runner(of rule: InstalledRule) -> RuleRunner {
        if let known = runners[ObjectIdentifier(rule)] { return known }
        let made = RuleRunner(rule, appender: appender(of:))
        runners[ObjectIdentifier(rule)] = made
        if rule.state != nil { storesRows = true }
        return made
    }

    // MARK: Replay

    func replay(_ message: MessageView, through rules: [InstalledRule]) {
        guard let set = runner(for: rules, topic: message.topic) else { return }
        evaluateBacklog()
        (event.kind, event.message, event.receiver) = (.messagePublish, message, nil)
        isReplaying = true
        run(message, set)
        isReplaying = false
    }

    /// The sink counts a row that it cannot render.
    func replay(_ message: MessageView, selectedBy rule: CompiledRule, to worker: SinkHandle) {
        evaluateBacklog()
        (event.kind, event.message, event.receiver) = (.messagePublish, message, nil)
        context.arena.reset()
        rows.removeAll()
        guard case .passed(1...) = rule.evaluate(event, in: context, rows: rows) else { return }
        var record = RowEvent(
            timestamp: context.nowNanoseconds / 1_000_000,
            clientID: message.publisher?.clientIDValue.bytes ?? Bytes(start: nil, count: 0), topic: message.topic)
        record.messageID = SourceMessageID(message.id)
        record.archives = tracer.hasArchives ? .max : 0
        let appender = appender(of: worker)
        if appender.append(row: rows[0], use: worker.replayUse, event: record, context: context) {
            dirtyAppenders.append(appender)
        }
        context.actionFailure = nil
    }

    // MARK: Evaluation

    func run(
        _ set: RuleSetRunner, event: any EventColumns, message: MessageView?, clientID: Bytes, topic: Bytes
    ) {
        record = RowEvent(timestamp: context.nowNanoseconds / 1_000_000, clientID: clientID, topic: topic)
        if let message {
            record.messageID = SourceMessageID(message.id)
            record.isDeadLetter = message.traits.hops == MessageTraits.deadLetterHops
            record.isExactlyOnce =
                !exactlyOnceMessages.isEmpty && self.event.receiver == nil && exactlyOnceMessages.contains(message.id)
        }
        let tracedID = set.archives && self.event.kind == .messagePublish ? message?.id : nil
        if tracedID != nil { tracer.begin(pending: set.mixedArchives) }
        context.arena.reset()
        var position = 0
        set.group.evaluate(event, in: context, rows: rows) { _, outcome in
            set.withMember(position) { finish($0, outcome, event: event, message: message) }
            position += 1
        }
        if let tracedID { tracer.end(tracedID, at: record.timestamp) }
    }

    @inline(__always)
    private func finish(_ runner: RuleRunner, _ outcome: Outcome, event: any EventColumns, message: MessageView?) {
        switch outcome {
        case .noResult:
            runner.counters.noResult.add(1)
            tracer.note(runner.rule, .noResult)
        case .passed(let count):
            if let inputs = runner.inputs { return enqueue(runner, inputs, event: event, message: message) }
            if let gate = runner.gate { return pass(runner, gate, count, event: event, message: message) }
            runner.counters.rows.add(count)
            for index in 0..<count { act(runner, row: rows[index], event: event, message: message) }
            countPassed(runner)
        case .failed(let error): fail(runner, error, event: event)
        }
    }

    /// An event whose row an action cannot take within the bounds has failed.
    @inline(__always)
    private func countPassed(_ runner: RuleRunner) {
        if hasHitBound { runner.counters.exceptions.add(1) } else { runner.counters.passed.add(1) }
        hasHitBound = false
        tracer.note(runner.rule, .passed)
    }

    /// A stateful rule's actions run later, for the results of its state.
    @inline(never)
    private func enqueue(_ runner: RuleRunner, _ inputs: InputWriter, event: any EventColumns, message: MessageView?) {
        guard inputs.channel.rule.takesMatch(&context.random) else { return countSampled(runner, rows: rows.count) }
        do throws(EvaluationError) {
            try stateInputs.add(
                rows, of: event, record, message: message, to: inputs, in: context,
                templates: prepareTemplates(runner.rule))
            countPassed(runner)
        } catch { fail(runner, error, event: event) }
    }

    /// Runs the actions for a result of a rule's state, or `on_error` for a rejection.
    func act(
        on result: StateResult, _ runner: RuleRunner, as record: RowEvent, event: ResultEvent, message: MessageView
    ) {
        self.record = record
        context.arena.reset()
        event.result = result
        do throws(EvaluationError) {
            if let error = result.error { throw error }
            let row = try result.row(in: context.arena)
            runner.counters.rows.add(1)
            act(runner, row: row, event: event, message: message)
            hasHitBound = false
        } catch {
            runner.counters.rejected.add(1)
            report(error, in: .state, runner, event: event)
        }
    }

    private func countSampled(_ runner: RuleRunner, rows: Int) {
        runner.counters.noResult.add(1)
        runner.counters.gate?.matches.add(1)
        runner.counters.gate?.add(.sampled, rows: rows)
        tracer.note(runner.rule, .heldBack, GateVerdict.sampled.option)
    }

    /// The rows that the rule does not hold back go on. What a row's keys raise ends the match before any of them does.
    @inline(never)
    private func pass(
        _ runner: RuleRunner, _ gate: RunnerGate, _ count: Int, event: any EventColumns, message: MessageView?
    ) {
        guard gate.gate.settings.takesSample(&context.random) else { return countSampled(runner, rows: count) }
        let since = rowStore?.hasPeers == true ? presence.since(of: message, clientID: record.clientID) : .min
        do throws(EvaluationError) {
            let templates = prepareTemplates(runner.rule)
            let keys = try context.arena.allocate(GateKeys.self, count: count)
            for index in 0..<count {
                keys[index] = try gate.gate.keys(
                    row: rows[index], topic: record.topic, clientID: record.clientID, context: templates)
            }
            var passed = 0
            var lastVerdict = GateVerdict.passes
            for index in 0..<count {
                let verdict = gate.gate.admit(keys[index], now: context.uptimeNanoseconds, presentSince: since)
                guard verdict == .passes else {
                    gate.counters.add(verdict, rows: 1)
                    lastVerdict = verdict
                    continue
                }
                passed += 1
                runner.counters.rows.add(1)
                act(runner, row: rows[index], event: event, message: message)
            }
            guard passed == 0 else { return countPassed(runner) }
            runner.counters.noResult.add(1)
            gate.counters.matches.add(1)
            tracer.note(runner.rule, .heldBack, lastVerdict.option)
        } catch {
            fail(runner, error, event: event)
        }
    }

    private func fail(_ runner: RuleRunner, _ error: EvaluationError, event: any EventColumns) {
        hasHitBound = false
        runner.counters.exceptions.add(1)
        tracer.note(runner.rule, .failed, error.name)
        report(error, in: .statement, runner, event: event)
    }

    private func report(
        _ error: EvaluationError, in part: RuleFailure.Part, _ runner: RuleRunner, event: any EventColumns
    ) {
        runner.counters.note(error, in: part, of: record)
        shard.lines.debug("A rule failed.", metadata: ["rule.id": "\(runner.rule.id)", "error": "\(error)"])
        guard let letter = runner.deadLetter else { return }
        runner.counters.deadLetters.add(1)
        send(error, to: letter, runner, event: event)
    }

    private func send(
        _ error: EvaluationError, to letter: RuleRunner.DeadLetter, _ runner: RuleRunner, event: any EventColumns
    ) {
        let (appender, use) = letter
        do throws(EvaluationError) {
            let row = try error.row(of: event, ruleID: runner.rule.id, in: context)
            context.actionFailure = nil
            append(row, to: appender, use, runner, detail: "on_error")
            // A letter that can't be rendered is counted there, and no failure of the action that comes next.
            context.actionFailure = nil
        } catch {
            shard.lines.warning(
                "Cannot create a dead letter.", metadata: ["rule.id": "\(runner.rule.id)", "error": "\(error)"])
        }
    }

    @inline(__always)
    private func act(_ runner: RuleRunner, row: Value, event: any EventColumns, message: MessageView?) {
        for index in 0..<runner.actions.count {
            if case .guarded(let guarded) = runner.actions[index] {
                guard isWanted(row, by: guarded, index, runner, event: event) else { continue }
                perform(guarded.action, index, runner, row: row, event: event, message: message)
            } else {
                perform(runner.actions[index], index, runner, row: row, event: event, message: message)
            }
            if context.actionFailure != nil { noteFailure(of: index, runner, event: event) }
        }
    }

    @inline(never)
    private func noteFailure(of index: Int, _ runner: RuleRunner, event: any EventColumns) {
        guard let error = context.actionFailure else { return }
        if case .sink = runner.rule.actions[index].unguarded {
            runner.counters.note(error, in: .template, of: record)
        }
        settle(error, of: index, runner, event: event)
    }

    /// An event whose row an action makes nothing of goes where the action's `on_error` says.
    private func settle(_ error: EvaluationError, of index: Int, _ runner: RuleRunner, event: any EventColumns) {
        if error.isBound { hasHitBound = true }
        if let letter = runner.actionLetters[index] { send(error, to: letter, runner, event: event) }
        context.actionFailure = nil
    }

    @inline(__always)
    private func perform(
        _ action: RuleRunner.Action, _ index: Int, _ runner: RuleRunner, row: Value, event: any EventColumns,
        message: MessageView?
    ) {
        switch action {
        case .sink(let appender, let use):
            if !journaledMessages.isEmpty, journaledSinks(of: message)?.isDisjoint(with: appender.storedNames) == false
            {
                return
            }
            append(row, to: appender, use, runner)
        case .republish(let action):
            let succeeded = republish(action, runner, row: row, event: event, message: message)
            let counters = runner.counters.republished[index]
            if succeeded { counters.success.add(1) } else { counters.failed.add(1) }
            if let error = context.actionFailure { tracer.note(runner.rule, action: index, .failed, error.name) }
        case .missing:
            runner.counters.republished[index].failed.add(1)
            tracer.note(runner.rule, action: index, .failed, "the action could not run on this node")
        // The status counts its rows.
        case .disabled: tracer.note(runner.rule, action: index, .skipped, "the action was disabled")
        case .guarded: break  // conditions do not nest
        }
    }

    @inline(__always)
    private func append(
        _ row: Value, to appender: SinkAppender, _ use: RuleUse, _ runner: RuleRunner, detail: String = ""
    ) {
        record.archives = isReplaying && tracer.hasArchives ? .max : tracer.archives
        record.deliveryID?.low += 1
        if appender.append(row: row, use: use, event: record, context: context) { dirtyAppenders.append(appender) }
        tracer.note(runner.rule, appended: appender, failure: context.actionFailure, detail: detail)
    }

    /// The sinks that have this event's rows from an earlier run. A message's deliveries are new events.
    @inline(never)
    func journaledSinks(of message: MessageView?) -> Set<String>? {
        guard let message, event.receiver == nil else { return nil }
        return journaledMessages[message.id]
    }

    @inline(never)
    private func isWanted(
        _ row: Value, by guarded: GuardedAction, _ index: Int, _ runner: RuleRunner, event: any EventColumns
    ) -> Bool {
        do throws(EvaluationError) {
            let holds = try guarded.condition.holds(for: row, event: event, in: context)
            guard !holds else { return true }
            guarded.counters.skipped.add(1)
            tracer.note(runner.rule, action: index, .skipped, "its condition was not met")
            return false
        } catch {
            tracer.note(runner.rule, action: index, .failed, error.name)
            guarded.counters.failed.add(1)
            runner.counters.note(error, in: .condition, of: record)
            shard.lines.debug(
                "The condition of an action failed.",
                metadata: ["rule.id": "\(runner.rule.id)", "error": "\(error)"])
            settle(error, of: index, runner, event: event)
            return false
        }
    }

    func prepareTemplates(_ rule: InstalledRule) -> TemplateContext {
        templates.eventMilliseconds = context.nowNanoseconds / 1_000_000
        templates.ruleID = rule.id
        templates.undefinedAs = rule.undefinedAs
        templates.payloadEncoding = rule.payloadEncoding
        return templates
    }
}
