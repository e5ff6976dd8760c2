import Buffers
import Dispatcher
import RowQueue
import RuleEngine
import RuleState
import Windows

/// One rule on one shard: its counters and its hands into the sinks.
final class RuleRunner {
    enum Action {
        case sink(SinkAppender, RuleUse)
        case republish(InstalledRepublish)
        case missing
        case disabled
        case guarded(GuardedAction)
    }

    typealias DeadLetter = (appender: SinkAppender, use: RuleUse)

    let rule: InstalledRule
    let counters: RuleCounters
    let actions: [Action]
    /// Whether one of its actions has a `reply`.
    let replies: Bool
    /// Whether its rows wait in a queue anyway: that of its state, or those of its actions.
    var mayWait: Bool {
        inputs != nil
            || rule.actions.allSatisfy { action in
                switch action.unguarded {
                case .sink, .disabled: true
                default: false
                }
            }
    }
    /// There for a rule that can hold rows back.
    let gate: RunnerGate?
    /// There for a stateful rule.
    let inputs: InputWriter?
    /// A copy of a stored `throttle`. A replay of dead letters asks it first, because the state's answer would come too late
    /// to keep them.
    private(set) lazy var replayThrottle = makeReplayThrottle()
    /// There for an archive that needs no SQL for most messages.
    let archive: ArchiveShortcut?
    let skipWatch: SkipWatch?
    let deadLetter: DeadLetter?
    /// By action.
    let actionLetters: [DeadLetter?]
    /// The sender of what this rule republishes.
    let publisher: Publisher

    /// - Parameter isCounted: false for rows that the rule's counters already include.
    init(_ rule: InstalledRule, isCounted: Bool = true, appender: (SinkHandle) -> SinkAppender) {
        func action(_ installed: InstalledAction) -> Action {
            switch installed {
            case .sink(let sink, let use, _): .sink(appender(sink), isCounted ? use : sink.replayUse(like: use))
            case .republish(let republish, _): .republish(republish)
            case .missing: .missing
            case .disabled: .disabled
            case .guarded(_, let inner): action(inner)
            }
        }
        self.rule = rule
        let counters = isCounted ? rule.makeCounters() : RuleCounters(rule)
        self.counters = counters
        publisher = Publisher(clientID: rule.id, username: nil, peerHost: "", peerName: "", ruleID: rule.id)
        actions = zip(rule.actions, counters.guards).map { installed, guarding in
            guard let condition = installed.condition else { return action(installed) }
            return .guarded(GuardedAction(condition, action(installed), guarding))
        }
        replies = rule.workers.contains { appender($0).replies }
        gate = RunnerGate(rule.gate, counters.gate)
        archive = ArchiveShortcut(rule, actions: actions)
        skipWatch = SkipWatch(rule, counters)
        inputs = rule.state.map(InputWriter.init)
        deadLetter = rule.deadLetter.map { (appender($0.worker), $0.use) }
        actionLetters = rule.actionLetters.map { letter in letter.map { (appender($0.worker), $0.use) } }
    }

    private func makeReplayThrottle() -> RowGate? {
        guard rule.selectsRows, var filters = rule.state?.rule.settings.filters, filters.throttle != nil else {
            return nil
        }
        filters.onChange = nil
        filters.suppress = nil
        return RowGate(filters)
    }

    /// What sinks and actions are told of a result of the rule's state. Both borrow its bytes.
    func event(of result: StateResult, id: DeliveryID) -> (record: RowEvent, message: MessageView) {
        let source = result.source
        // A window has no client or topic. Its key keeps its rows in order, and lets other keys' go in parallel.
        let isWindow = result.error == nil && source.clientID.isEmpty && source.topic.isEmpty
        var record = RowEvent(
            timestamp: result.time, clientID: isWindow ? result.key : source.clientID,
            topic: isWindow ? result.key : source.topic)
        record.isKeyed = isWindow
        // A device's messages may come from several clients, and a `resolved` must not overtake its `firing`.
        if !rule.selectsRows { record.stateKey = isWindow ? result.key : result.orderKey }
        record.deliveryID = id
        record.resultNumber = id.high &+ id.low >> 16
        record.isExactlyOnce = true
        record.isDeadLetter = source.hops == MessageTraits.deadLetterHops
        var traits = MessageTraits(receivedAt: result.time, publisherID: 0, qos: 0, isRetained: false)
        traits.hops = source.hops
        // A window that its time has closed has no source.
        if rule.listens(to: .messageQueued) { traits.hops |= MessageTraits.queuedEventMark }
        let none = Bytes(start: nil, count: 0)
        let filtered = result.message
        if let filtered {
            record.messageID = SourceMessageID(high: filtered.id.high, low: filtered.id.low)
            record.messageTime.milliseconds = filtered.receivedAt
            if !filtered.properties.isEmpty { record.traceContext = TraceContext(properties: filtered.properties) }
            traits.isReplyAuthorized = filtered.isReplyAuthorized && filtered.mountpoint.isEmpty
        }
        let message = MessageView(
            topic: source.topic, properties: filtered?.properties ?? none, payload: none, traits: traits,
            id: MessageID(high: id.high, low: id.low), publisher: source.isOwn ? publisher : nil)
        return (record, message)
    }
}

/// An action that gets the rows that its condition holds for.
final class GuardedAction {
    let condition: RowCondition
    let action: RuleRunner.Action
    let counters: GuardCounters

    init(_ condition: RowCondition, _ action: RuleRunner.Action, _ counters: GuardCounters) {
        self.condition = condition
        self.action = action
        self.counters = counters
    }
}

/// A rule's gate, and what this shard has counted of it.
final class RunnerGate {
    let gate: RowGate
    let counters: GateCounters

    init?(_ gate: RowGate?, _ counters: GateCounters?) {
        guard let gate, let counters else { return nil }
        self.gate = gate
        self.counters = counters
    }
}
