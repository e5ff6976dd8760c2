import Buffers
import Dispatcher
import RowQueue
import RuleEngine
import RuleState
import Windows

/// Evaluates rules for one event, counts the outcomes, and passes the rows on. Confined to its shard.
final class RuleEvaluator {
    let context: EvaluationContext
    /// The columns of all events that are about a message.
    let event = MessageEvent()
    /// See ``RowEvent/requiredEpoch``; for the events that are not about a message.
    var requiredEpoch: UInt64 = 0

    private let rows = RowList()
    private let writer: RowWriter
    private let tracer: MessageTracer
    private let actions: ActionRunner
    private let failures: RuleFailures
    private let pending: PendingRows
    private let repeats: RepeatedMessages
    private let presence: SenderPresence

    init(
        writer: RowWriter, actions: ActionRunner, failures: RuleFailures, pending: PendingRows,
        repeats: RepeatedMessages, presence: SenderPresence
    ) {
        self.writer = writer
        self.actions = actions
        self.failures = failures
        self.pending = pending
        self.repeats = repeats
        self.presence = presence
        context = writer.context
        tracer = writer.tracer
    }

    @inline(__always)
    func run(_ set: RuleSetRunner, published message: MessageView) {
        event.kind = .messagePublish
        event.receiver = nil
        run(set, kind: .message, about: message)
    }

    /// The caller has set the other columns of ``event``.
    @inline(__always)
    func run(_ set: RuleSetRunner, kind: EventKind, about message: MessageView) {
        event.message = message
        let client = event.receiver ?? message.publisher
        run(
            set, event: event, kind: kind, message: message,
            clientID: client?.clientIDValue.bytes ?? Bytes(start: nil, count: 0), topic: message.topic)
    }

    func run(
        _ set: RuleSetRunner, event: any EventColumns, kind: EventKind, message: MessageView?, clientID: Bytes,
        topic: Bytes
    ) {
        var record = RowEvent(timestamp: context.nowNanoseconds / 1_000_000, clientID: clientID, topic: topic)
        record.isExpendable = true
        var key: DeliveryID?
        if let message {
            record.messageID = SourceMessageID(message.id)
            if !message.properties.isEmpty { record.traceContext = TraceContext(properties: message.properties) }
            if kind == .message { record.messageTime.milliseconds = message.traits.receivedAt }
            record.isDeadLetter = message.traits.hops == MessageTraits.deadLetterHops
            if let repeated = kind == .delivery ? self.event.repeated : repeats.exactlyOnce(message.id) {
                record.isExactlyOnce = true
                record.requiredEpoch = repeated.requiredEpoch
                // The events about a message depend on the node, and must not share the ids of its rows.
                if kind != .notice { key = repeated.key }
            }
            record.isQoS0 = kind == .message && message.traits.qos == 0 && !message.traits.isUnacknowledged
            record.isExpendable =
                kind != .message || message.traits.qos == 0 || message.traits.isUnacknowledged
        } else {
            record.requiredEpoch = requiredEpoch
        }
        writer.begin(record, kind: kind, key: key)
        let tracedID = set.archives && kind == .message ? message?.id : nil
        if tracedID != nil { tracer.begin(pending: set.mixedArchives) }
        for position in 0..<set.shortcuts {
            set.withMember(position) { archive(event, with: $0, message: message) }
        }
        var position = set.shortcuts
        set.group.evaluate(event, in: context, rows: rows) { _, outcome in
            set.withMember(position) { finish($0, outcome, event: event, message: message) }
            position += 1
        }
        if !set.skipWatches.isEmpty { watchSkips(of: set, event: event) }
        guard let tracedID else { return }
        for rule in set.disabled { tracer.note(rule, .disabled) }
        tracer.end(tracedID, at: record.timestamp)
    }

    @inline(never)
    private func watchSkips(of set: RuleSetRunner, event: any EventColumns) {
        guard !writer.isBackfilling else { return }
        for watch in set.skipWatches { watch.check(event, writer.record, in: context, rows: rows) }
        set.skipWatches.removeAll(where: \.isFinished)
    }

    @inline(__always)
    private func archive(_ event: any EventColumns, with runner: RuleRunner, message: MessageView?) {
        if let archive = runner.archive, event === self.event, !repeats.hasJournaled, !writer.isBackfilling,
            let row = archive.row(of: self.event, at: writer.record.timestamp)
        {
            writer.append(row, to: archive.appender, archive.use)
            runner.counters.rows.add(1)
            runner.counters.passed.add(1)
        } else {
            rows.removeAll()
            let outcome = runner.rule.compiled.evaluate(event, in: context, rows: rows)
            finish(runner, outcome, event: event, message: message)
        }
    }

    /// Evaluates one rule for the event that the writer has begun.
    /// - Returns: false if `throttle` has held back rows, and none has passed.
    func run(_ runner: RuleRunner, event: any EventColumns, message: MessageView) -> Bool {
        let throttled = runner.counters.gate?.totals.throttled
        let passed = runner.counters.rows.current
        rows.removeAll()
        let outcome = runner.rule.compiled.evaluate(event, in: context, rows: rows)
        if case .passed(1...) = outcome, let gate = runner.replayThrottle, !admitsAnyRow(gate, of: runner) {
            return false
        }
        finish(runner, outcome, event: event, message: message)
        return runner.counters.gate?.totals.throttled == throttled || runner.counters.rows.current > passed
    }

    /// A row whose key fails is admitted, so that the rule's state reports the error.
    private func admitsAnyRow(_ gate: RowGate, of runner: RuleRunner) -> Bool {
        let (record, templates) = (writer.record, writer.templates(for: runner.rule))
        let admitted = (0..<rows.count).filter { index in
            let keys = try? gate.keys(
                row: rows[index], topic: record.topic, clientID: record.clientID, context: templates)
            return keys.map { gate.admit($0, now: context.uptimeNanoseconds) == .passes } ?? true
        }
        return !admitted.isEmpty
    }

    /// Runs the actions for a result of a rule's state, or `on_error` for a rejection.
    func act(
        on result: StateResult, _ runner: RuleRunner, as record: RowEvent, event: ResultEvent, message: MessageView
    ) {
        writer.begin(record, kind: .result)
        event.result = result
        if let filtered = result.message { actions.echoes.storedActions = filtered.echoes }
        defer { actions.echoes.storedActions = Bytes(start: nil, count: 0) }
        do throws(EvaluationError) {
            if let error = result.error { throw error }
            let row = try result.row(of: runner.rule.compiled, in: context.arena)
            writer.noteTime(ofResult: row, of: runner.rule)
            runner.counters.rows.add(1)
            actions.run(runner, row: row, number: 0, event: event, message: message)
            if failures.hasFailedRows {
                failures.endRows(of: runner, .result(row), event: event, message: message)
            }
        } catch {
            failures.stateRejected(error, runner, event: event, message: message)
        }
        runner.counters.takeUnusableValues(from: context, of: record)
    }

    @inline(__always)
    private func finish(_ runner: RuleRunner, _ outcome: Outcome, event: any EventColumns, message: MessageView?) {
        defer { if context.unusable.count > 0 { runner.counters.takeUnusableValues(from: context, of: writer.record) } }
        switch outcome {
        case .noResult:
            runner.counters.noResult.add(1)
            tracer.note(runner.rule, .noResult)
        case .passed(let count):
            if let inputs = runner.inputs { return enqueue(runner, inputs, event: event, message: message) }
            if let gate = runner.gate { return pass(runner, gate, count, event: event, message: message) }
            runner.counters.rows.add(count)
            for index in 0..<count {
                actions.run(runner, row: rows[index], number: index, event: event, message: message)
            }
            countPassed(runner, rows: count, event: event, message: message)
        case .failed(let error): failures.statementFailed(error, runner, event: event, message: message)
        }
    }

    /// An event whose row an action cannot take within the bounds of an evaluation counts as failed.
    @inline(__always)
    private func countPassed(_ runner: RuleRunner, rows: Int, event: any EventColumns, message: MessageView?) {
        if failures.hasFailedRows, failures.endRows(of: runner, .selected(count: rows), event: event, message: message)
        {
            runner.counters.exceptions.add(1)
        } else {
            runner.counters.passed.add(1)
        }
        tracer.note(runner.rule, .passed)
    }

    /// A stateful rule's actions run later, for the results of its state.
    @inline(never)
    private func enqueue(_ runner: RuleRunner, _ inputs: InputWriter, event: any EventColumns, message: MessageView?) {
        guard !isBypassed(runner) else { return }
        guard inputs.channel.rule.takesMatch(&context.random) else { return countSampled(runner, rows: rows.count) }
        do throws(EvaluationError) {
            context.missingKeys.reset()
            try pending.stateInputs.add(
                rows, of: event, writer.record, message: message, archives: tracer.archives,
                filtered: try filtered(message, by: runner), to: inputs, in: context,
                templates: writer.templates(for: runner.rule))
            runner.counters.takeMissingKeys(from: context, of: writer.record)
            runner.counters.passed.add(1)
            tracer.note(runner.rule, .passed, rows.count > 0 ? StateStep.inputDetail : "")
        } catch { failures.statementFailed(error, runner, event: event, message: message) }
    }

    /// Returns nil for a rule whose state computes its rows.
    private func filtered(_ message: MessageView?, by runner: RuleRunner) throws(EvaluationError) -> FilteredMessage? {
        guard runner.rule.selectsRows else { return nil }
        var filtered = FilteredMessage()
        filtered.isPublish = writer.kind == .message
        filtered.isAnswered = runner.replies
        filtered.id = (writer.record.messageID.high, writer.record.messageID.low)
        filtered.receivedAt = writer.record.messageTime.milliseconds
        filtered.echoes = actions.echoes.actions(echoing: rows, writer.templates(for: runner.rule))
        guard let message else { return filtered }
        filtered.isReplyAuthorized = message.traits.isReplyAuthorized
        filtered.mountpoint = try context.arena.string(message.publisher?.access?.mountpoint ?? "").bytes
        filtered.properties = message.properties
        return filtered
    }

    /// The results of a backfill are past, and must not enter the live state of another rule.
    private func isBypassed(_ runner: RuleRunner) -> Bool {
        guard pending.stateInputs.bypassed?.insert(runner.rule.id) != nil else { return false }
        runner.counters.noResult.add(1)
        tracer.note(runner.rule, .heldBack, "a replay")
        return true
    }

    private func countSampled(_ runner: RuleRunner, rows: Int) {
        runner.counters.noResult.add(1)
        runner.counters.gate?.matches.add(1)
        runner.counters.gate?.add(.sampled, rows: rows)
        tracer.note(runner.rule, .heldBack, GateVerdict.sampled.option)
    }

    /// Passes on the rows that the rule does not hold back. An error in any row's keys fails the event before a row goes on.
    @inline(never)
    private func pass(
        _ runner: RuleRunner, _ gate: RunnerGate, _ count: Int, event: any EventColumns, message: MessageView?
    ) {
        if writer.isBackfilling, case let settings = gate.gate.settings,
            settings.onChange != nil || settings.suppress != nil || settings.throttle != nil, isBypassed(runner)
        {
            return
        }
        guard gate.gate.settings.takesSample(&context.random) else { return countSampled(runner, rows: count) }
        let record = writer.record
        let since = pending.hasPeers ? presence.since(of: message, clientID: record.clientID) : .min
        do throws(EvaluationError) {
            let templates = writer.templates(for: runner.rule)
            let keys = try context.arena.allocate(GateKeys.self, count: count)
            context.missingKeys.reset()
            for index in 0..<count {
                keys[index] = try gate.gate.keys(
                    row: rows[index], topic: record.topic, clientID: record.clientID, context: templates)
            }
            runner.counters.takeMissingKeys(from: context, of: record)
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
                actions.run(runner, row: rows[index], number: index, event: event, message: message)
            }
            guard passed == 0 else { return countPassed(runner, rows: count, event: event, message: message) }
            runner.counters.noResult.add(1)
            gate.counters.matches.add(1)
            tracer.note(runner.rule, .heldBack, lastVerdict.option)
        } catch {
            failures.statementFailed(error, runner, event: event, message: message)
        }
    }
}
