import Buffers
import Dispatcher
import RowQueue
import RuleEngine
import Windows

/// Gives archived messages and rules' dead letters to rules, and a replay's results to actions. Subscribers do not see the
/// messages. Confined to its shard.
final class RuleReplayer {
    private let sets: ShardRules
    private let window: EvaluationWindow
    private let evaluator: RuleEvaluator
    private let actions: ActionRunner
    private let failures: RuleFailures
    private let writer: RowWriter
    private let context: EvaluationContext
    private let rows = RowList()
    private let resultEvent = ResultEvent()

    init(
        sets: ShardRules, window: EvaluationWindow, evaluator: RuleEvaluator, actions: ActionRunner,
        failures: RuleFailures, writer: RowWriter
    ) {
        self.sets = sets
        self.window = window
        self.evaluator = evaluator
        self.actions = actions
        self.failures = failures
        self.writer = writer
        context = writer.context
    }

    // MARK: Archived messages

    func replay(_ message: MessageView, through rules: [InstalledRule]) -> ReplayOutcome {
        guard let set = sets.runner(for: rules, topic: message.topic) else { return .unmatched }
        window.evaluateBacklog()
        func rowCount() -> Int { rules.reduce(0) { $0 + sets.runner(of: $1).counters.rows.current } }
        let before = rowCount()
        let failure = failures.watching { writer.replaying { evaluator.run(set, published: message) } }
        return failure.map(ReplayOutcome.failed) ?? (rowCount() > before ? .taken : .filtered)
    }

    /// The sink keeps a row that it cannot render.
    func replay(_ message: MessageView, selectedBy rule: CompiledRule, to sink: SinkHandle, id: DeliveryID)
        -> ReplayOutcome
    {
        window.evaluateBacklog()
        let event = evaluator.event
        event.kind = .messagePublish
        event.message = message
        event.receiver = nil
        var record = RowEvent(
            timestamp: context.nowNanoseconds / 1_000_000,
            clientID: message.publisher?.clientIDValue.bytes ?? Bytes(start: nil, count: 0), topic: message.topic)
        record.messageID = SourceMessageID(message.id)
        record.messageTime.milliseconds = message.traits.receivedAt
        record.deliveryID = id
        record.traceContext = TraceContext(properties: message.properties)
        writer.begin(record, kind: .message)
        rows.removeAll()
        switch rule.evaluate(event, in: context, rows: rows) {
        case .passed(1...): break
        case .passed, .noResult: return .filtered
        case .failed(let error): return .failed(ReplayFailure(error, in: "SELECT *", destination: .discarded))
        }
        writer.replaying { writer.append(rows[0], to: sets.appender(of: sink), sink.replayUse) }
        guard let error = context.actionFailure.take() else { return .taken }
        return .failed(ReplayFailure(error, in: "the action's templates", destination: .actionDeadLetter))
    }

    // MARK: Results

    /// Runs a rule's actions for results that a replay has computed. The rule's own counters stay as they are.
    /// - Returns: what the actions count, also when the deferred messages are published.
    func replay(_ results: [ReplayedResult], through rule: InstalledRule, reading read: ReplayedResult.LineReader)
        -> RuleCounters
    {
        window.evaluateBacklog()
        let runner = RuleRunner(rule, isCounted: false, appender: sets.appender(of:))
        let arena = Arena()
        for replayed in results {
            replayed.record.withUnsafeBytes { record in
                replayed.line.withUnsafeBytes { line in
                    var reader = StoredReader(record)
                    guard let result = StateResult(&reader) else { return assertionFailure("The record is a result.") }
                    arena.reset()
                    replay(result, key: replayed.key, of: line.isEmpty ? nil : read(line, arena), runner)
                }
            }
        }
        return runner.counters
    }

    private func replay(
        _ result: StateResult, key: DeliveryID, of original: ReplayedResult.Original?, _ runner: RuleRunner
    ) {
        var (record, message) = runner.event(of: result, id: key)
        record.resultNumber = withUnsafeBytes(of: key.high) { stableHash($0) } &+ key.low
        record.isBackfilled = true
        record.queuedAt = context.nowNanoseconds / 1_000_000
        if let id = original.flatMap({ MessageID(hex: $0.id) }) { record.messageID = SourceMessageID(id) }
        writer.begin(record, kind: .result, key: key)
        resultEvent.result = result
        let event: any EventColumns = original?.event ?? resultEvent
        func act() {
            do throws(EvaluationError) {
                let row = try result.row(of: runner.rule.compiled, in: context.arena)
                writer.noteTime(ofResult: row, of: runner.rule)
                actions.run(runner, row: row, number: 0, event: event, message: message)
                if failures.hasFailedRows {
                    failures.endRows(of: runner, .result(row), event: event, message: message)
                }
            } catch { failures.stateRejected(error, runner, event: event, message: message) }
        }
        // Only a message has a trace for the rows' outcomes.
        if record.messageID == .none { act() } else { writer.replaying(act) }
    }

    // MARK: Dead letters

    /// Evaluates a dead letter of the rule again. If one action had failed, only that action gets rows.
    func replay(_ letter: DeadLetter, through rule: InstalledRule) -> LetterOutcome {
        window.evaluateBacklog()
        let arena = Arena(chunkSize: 2048)
        arena.admit(inputBytes: letter.frame.count)
        defer { withExtendedLifetime(arena) {} }
        return letter.withFrame { frame in
            guard let event = FailedEvent(frame, now: context.nowNanoseconds / 1_000_000, in: arena) else {
                return .stays("the dead letter is damaged, or a later version has written it")
            }
            defer { withExtendedLifetime(event) {} }
            var problem: String?
            let steps = writer.tracer.recordReplay(for: frame.trace?.archives ?? 0) {
                problem = replay(event, through: rule)
            }
            return problem.map(LetterOutcome.stays) ?? .replayed(steps: steps)
        }
    }

    /// - Returns: why the dead letter has to stay.
    private func replay(_ event: FailedEvent, through rule: InstalledRule) -> String? {
        if let failed = event.rows, case .result(let row) = failed.source {
            writer.begin(event.record, kind: .result)
            writer.noteTime(ofResult: row, of: rule)
            rule.compiled.rowPayloads?.declare(in: row, topic: event.message.topic, context.arena)
            return replay([(0, row)], of: event, failed, .result(row), through: rule)
        }
        guard event.kind == .message else {
            return "the state of the rule \(rule.id) failed on these values, and cannot take them again; "
                + "read them with dlq show, then purge them"
        }
        guard event.source.map(rule.compiled.sources.contains) ?? rule.takes(topic: event.message.topic) else {
            return "the rule \(rule.id) no longer reads this topic; restore its FROM, or purge the dead letters"
        }
        writer.begin(event.record, kind: .message)
        guard let failed = event.rows else { return evaluate(event, by: rule) }
        guard rule.selectsRows else {
            return "the rule \(rule.id) has become stateful, so it has no rows for a single message"
        }
        rows.removeAll()
        switch rule.compiled.evaluate(event, in: context, rows: rows) {
        case .failed(let error): return stillFails(rule, error)
        case .noResult:
            writer.tracer.note(rule, .noResult)
            return nil
        case .passed(let count):
            // If the statement selects other rows than it did, the action gets all of them rather than the wrong ones.
            let numbers = if case .selected(count) = failed.source { failed.numbers } else { Array(0..<count) }
            return replay(numbers.map { ($0, rows[$0]) }, of: event, failed, .selected(count: count), through: rule)
        }
    }

    /// For a failed statement. The dead letter stays if the rows would be discarded only because of the time of the replay.
    private func evaluate(_ event: FailedEvent, by rule: InstalledRule) -> String? {
        let isOff = rule.actions.allSatisfy { if case .disabled = $0 { true } else { false } }
        guard rule.actions.isEmpty || !isOff else {
            return "the actions of the rule \(rule.id) are disabled; enable them, then replay again"
        }
        var isAdmitted = true
        let error = failures.replaying(rows: nil) {
            isAdmitted = evaluator.run(sets.runner(of: rule), event: event, message: event.message)
        }
        guard isAdmitted else {
            return "the throttle of the rule \(rule.id) has held them back; replay again, or raise it for the replay"
        }
        return error.map { stillFails(rule, $0) }
    }

    /// The rows have passed the rule's filters already, and the rule has counted them.
    private func replay(
        _ rows: [(number: Int, value: Value)], of event: FailedEvent, _ failed: FailedEvent.Rows,
        _ source: FailedEvent.RowSource, through rule: InstalledRule
    ) -> String? {
        guard let action = ActionKey.index(of: failed.action, in: failed.among, among: rule.actionKeys) else {
            return "the rule \(rule.id) no longer has the action \(failed.key.name), or several of its actions have "
                + "changed; restore the action, or purge the dead letters"
        }
        if case .disabled = rule.actions[action] {
            return "\(rule.actions[action].name) is disabled; enable it, then replay again"
        }
        let runner = RuleRunner(rule, isCounted: false, appender: sets.appender(of:))
        let error = failures.replaying(rows: rows.count) {
            for (number, row) in rows {
                actions.run(action: action, of: runner, row: row, number: number, event: event, message: event.message)
            }
            failures.endRows(of: runner, source, event: event, message: event.message)
        }
        return error.map { stillFails(rule, $0) }
    }

    private func stillFails(_ rule: InstalledRule, _ error: EvaluationError) -> String {
        "the rule \(rule.id) still fails with \(error.name); correct it, or purge the dead letters"
    }
}
