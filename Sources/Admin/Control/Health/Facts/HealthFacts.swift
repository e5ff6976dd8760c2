import Access
import Broker
import Buffers
import Dispatcher
import RowQueue

/// What one node knows about its rules, actions and listeners.
struct HealthFacts: ControlMessage {
    /// Ids are values, since ``ViewerRedaction`` would mask the members of a key such as `body`.
    struct Object<Facts: ControlMessage>: ControlMessage {
        var id: String
        var facts: Facts
    }

    var rules: [Object<RuleFacts>] = []
    var actions: [Object<ActionFacts>] = []
    var listeners: [Object<ListenerFacts>] = []
}

extension HealthFacts {
    /// Blocks for a tick of each shard. The facts of a rule come with those of its actions.
    init(_ query: HealthQuery, _ plane: ControlPlane, _ caller: Caller) {
        self.init()
        let active = plane.rules.active
        let statuses = query.kind == .listener ? [] : plane.rules.ruleStatuses
        let history = plane.outcomes.read()
        for listener in plane.node.listeners where query.includes(.listener, listener.id) {
            var facts = ListenerFacts(listener, refusals: history[.refusals(listener: listener.id)])
            facts.isClosedByNode = plane.listenerGate.keepsListenersClosed
            listeners.append(Object(id: listener.id, facts: facts))
        }
        guard query.kind != .listener else { return }

        // The verdict says that they cannot be counted; the store logs why.
        let deadLetters = try? active.runtime.queues.deadLetters.countsBySink()
        let sources = active.sourceStatuses.filter { $0.status == "disconnected" }
        let ruleName = ShortForm.naming(among: statuses.map(\.id))
        for rule in statuses where query.includes(.rule, rule.id) {
            var facts = RuleFacts(rule, history)
            facts.name = ruleName(rule.id)
            facts.inputs = InputFacts(rule.totals, now: Int(plane.node.runtime.read().wall), caller)
            if rule.stateKind != nil, facts.stateProblem == nil {
                facts.stateProblem = active.stateStatus(of: rule.id, key: nil, limit: 0)?.problem
            }
            facts.sourceProblem = sources.first { $0.rules.contains(rule.id) }.map { $0.reason ?? $0.id }
            facts.deadLetters = deadLetters?[DeadLetter.sink(ofRule: rule.id)] ?? 0
            rules.append(Object(id: rule.id, facts: facts))
        }
        for (id, reason) in plane.rules.missingRules where query.includes(.rule, id) {
            var facts = RuleFacts()
            facts.loadFailure = reason
            facts.deadLetters = deadLetters?[DeadLetter.sink(ofRule: id)] ?? 0
            rules.append(Object(id: id, facts: facts))
        }

        // This waits for an installation, so a new action's sink is among the statuses.
        let descriptions = active.sinkDescriptions
        let sinkName = ShortForm.naming(among: descriptions.map(\.id))
        let sinks = active.sinkStatuses.filter { !$0.isDraining }
        let running = Dictionary(sinks.map { ($0.id, $0) }) { first, _ in first }
        let isBacklogKnown = deadLetters != nil && SinkBacklog.reporters(plane.node, sinks) != nil
        let (used, idleRows) = (Set(rules.flatMap(\.facts.sinks)), active.runtime.queues.idleRows)
        for sink in descriptions where used.contains(sink.id) || query.includes(.action, sink.id) {
            var facts = ActionFacts()
            facts.name = sinkName(sink.id)
            facts.isEnabled = sink.isEnabled && !sink.isInDisabledRule
            facts.isRunning = false
            facts.queued = idleRows[sink.id] ?? 0
            if let status = running[sink.id] { facts.add(status, history, caller) }
            facts.isBacklogKnown = isBacklogKnown
            facts.deadLetters = deadLetters?[sink.id] ?? 0
            actions.append(Object(id: sink.id, facts: facts))
        }
    }
}

extension RuleFacts {
    fileprivate init(_ rule: RuleStatus, _ history: OutcomeHistory.Reading) {
        self.init()
        isEnabled = rule.isEnabled
        problems = rule.problems
        stateProblem = rule.stateObstacle
        hasRows = rule.totals.rows > 0
        hasOnlyDisabledActions = !rule.actions.isEmpty && rule.actions.allSatisfy { $0.kind == .disabled }
        for action in rule.actions {
            switch action.kind {
            case .sink(let id): sinks.append(id)
            case .missing: missingActions.append(action.name)
            case .republish, .disabled: break
            }
        }
        let failure = rule.totals.lastFailure
        steps = rule.stepCounts.map { step in
            Step(
                step.kind, action: step.action, outcomes: history[.step(rule: rule.id, step.kind, action: step.action)],
                error: failure?.part.rawValue == step.kind.rawValue ? failure?.error.name : nil)
        }
    }
}

extension InputFacts {
    fileprivate init(_ totals: RuleTotals, now: Int, _ caller: Caller) {
        func recent(_ total: ExampleTotal) -> Finding? {
            Finding(total, caller).flatMap { now - $0.at < OutcomeHistory.ruleQuietPeriod ? $0 : nil }
        }
        self.init()
        missingKeys = recent(totals.missingKeys)
        unusableValues = recent(totals.unusable)
        skipped = Finding(totals.skipped, caller)
        hasUsableInput = totals.hasUsableInput
    }
}

extension InputFacts.Finding {
    init?(_ total: ExampleTotal, _ caller: Caller) {
        guard let example = total.latest else { return nil }
        self.init(
            count: total.count, at: Int(example.milliseconds), cause: example.cause,
            detail: caller.seesPayloads && !example.detail.isEmpty ? example.detail : nil,
            topic: example.topic.isEmpty ? nil : example.topic)
    }
}

extension ActionFacts {
    fileprivate mutating func add(_ sink: SinkStatus, _ history: OutcomeHistory.Reading, _ caller: Caller) {
        isRunning = sink.unavailability == nil
        unavailability = sink.unavailability
        isPaused = sink.isPaused
        outage = sink.isProbed ? nil : sink.state.reason
        problems = Dictionary(sink.problems.map { ($0.kind.name, $0.message) }) { first, _ in first }
        rows = history[.rows(sink: sink.id)]
        if sink.areFailuresOutdated { rows.failuresAfter = [] }
        overflows = history[.overflows(sink: sink.id)]
        // The last error may quote a row.
        if caller.seesPayloads {
            lastError = sink.lastError
            lossCause = sink.lossCause
        } else if let refusal = sink.deliveries?.lastRefusal?.verdict {
            lastError = refusal.reason
            if case .permanent = refusal { lossCause = refusal.reason }
        }
        isHalfFull = sink.isHalfFull
        if sink.isRefusing { isRefusing = true }
        queued = SinkBacklog([sink]).rows
        isRetrying = sink.nextAttempt != nil && sink.lastError != nil && queued > 0
        if sink.counters.inflight > 0, sink.oldestAge ?? .zero > .seconds(1) { awaitsResponse = true }
        guard sink.oldestAge ?? .zero > Self.maxLag else { return }
        isBatched = sink.isBatched
        laggingBy = sink.limiter?.rawValue
        requestMs = sink.deliveries?.attempts.first { $0.verdict == .delivered }.map { $0.timings.total / 1000 }
    }
}

extension ListenerFacts {
    fileprivate init(_ listener: ListenerStatus, refusals: Outcomes) {
        self.init()
        isStopped = !listener.isRunning
        socketError = listener.socketError
        closedBy = listener.login?.state == .closed ? listener.login?.reason.text : nil
        connections = listener.current
        maxConnections = listener.max == .max ? nil : listener.max
        self.refusals = refusals
        untrustedPeer = listener.untrustedPeer
        certificateExpiresAt = listener.certificateExpiresAt.map { Int($0) }
        certificate = listener.certificateProblem.map {
            Certificate(isInvalid: $0.isInvalid, problem: $0.description, remedy: $0.remedy)
        }
    }
}
