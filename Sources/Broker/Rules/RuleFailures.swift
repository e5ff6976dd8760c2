import Buffers
import Dispatcher
import RowQueue
import RuleEngine
import Windows

/// One row of an event at one action of a rule.
struct RowPosition {
    let action: Int
    let row: Int
}

/// The one way out for an event or a row that fails before a sink has it. It counts and traces the failure, and gives the
/// event to `on_error` or keeps it as a dead letter of the rule. Confined to its shard. [ADR-0043]
final class RuleFailures {
    /// The rows of the current event and rule that one action has failed on.
    private struct FailedRows {
        let action: Int
        let part: RuleFailure.Part
        /// Of the first of them.
        let error: EvaluationError
        var rows: [Int]
    }

    /// A dead letter that is being replayed.
    private struct Replay {
        /// The number of rows that it stands for; nil for a failed statement.
        let rows: Int?
        /// Set if all of it has failed again.
        var error: EvaluationError?
    }

    /// Whether ``endRows(of:_:event:message:)`` is due.
    private(set) var hasFailedRows = false

    private let writer: RowWriter
    private let pending: PendingRows
    private let shard: ShardContext
    private var failedRows: [FailedRows] = []
    private var hasHitBound = false
    /// The size of the payloads that the failed rows of the current event and rule have given to `on_error`.
    private var reportedBytes = 0
    private var replay: Replay?
    private var isWatching = false
    /// Of the archived message that is being replayed.
    private var watched: ReplayFailure?
    private lazy var encoder = FailedEventEncoder(node: writer.context.node)

    init(writer: RowWriter, pending: PendingRows, shard: ShardContext) {
        self.writer = writer
        self.pending = pending
        self.shard = shard
    }

    @inline(never)
    func statementFailed(_ error: EvaluationError, _ runner: RuleRunner, event: any EventColumns, message: MessageView?)
    {
        assert(!hasFailedRows, "A statement fails before any action runs.")
        let error = runner.rule.loadError ?? error
        runner.counters.exceptions.add(1)
        writer.tracer.note(runner.rule, .failed, error.name)
        guard !report(error, in: .statement, runner, event: event) else { return }
        if replay != nil {
            replay?.error = error
        } else {
            keep(error, in: .statement, nil, runner.rule, event: event, message: message)
        }
    }

    /// The rule's state has refused an input by one of its limits, or has failed on its values. The message is gone, so a
    /// dead letter has only those values.
    func stateRejected(_ error: EvaluationError, _ runner: RuleRunner, event: any EventColumns, message: MessageView) {
        runner.counters.rejected.add(1)
        runner.rule.compiled.rowPayloads?.declare(rejected: event, in: writer.context)
        guard !report(error, in: .state, runner, event: event), StateRejection(rawValue: error.name) == nil else {
            return
        }
        keep(error, in: .state, nil, runner.rule, event: event, message: message)
    }

    /// An action has made nothing of a row. ``endRows(of:_:event:message:)`` follows.
    @inline(never)
    func rowFailed(
        _ error: EvaluationError, in part: RuleFailure.Part, at place: RowPosition, _ runner: RuleRunner,
        event: any EventColumns
    ) {
        hasFailedRows = true
        if error.isBound { hasHitBound = true }
        note(error, in: part, action: place.action, runner)
        let target = runner.actionLetters[place.action]
        var isTaken = false
        // Each report repeats the payload, and a FOREACH can fail on thousands of rows.
        if let target, reportedBytes < writer.context.arena.limit,
            let bytes = send(error, to: target, runner, event: event)
        {
            reportedBytes += bytes
            isTaken = true
        }
        if part == .condition {
            runner.counters.guards[place.action].failed.add(1)
        } else if part != .template {
            runner.counters.republished[place.action].failed.add(1)
        }
        // A sink counts and traces a row that it cannot render. Without an `on_error`, it keeps the row itself.
        if part != .template {
            let detail = part == .action ? error.explanation : error.name
            writer.tracer.note(runner.rule, action: place.action, .failed, detail)
        }
        if part == .template, target == nil { watched?.add(.actionDeadLetter) }
        guard !isTaken, part != .template || target != nil else { return }
        if let known = failedRows.firstIndex(where: { $0.action == place.action }) {
            failedRows[known].rows.append(place.row)
        } else {
            failedRows.append(FailedRows(action: place.action, part: part, error: error, rows: [place.row]))
        }
    }

    /// Keeps one dead letter for each action that has failed on rows of the event.
    /// - Returns: whether an action has hit a bound of the evaluation.
    @inline(never) @discardableResult
    func endRows(of runner: RuleRunner, _ source: FailedEvent.RowSource, event: any EventColumns, message: MessageView?)
        -> Bool
    {
        for failed in failedRows {
            guard failed.rows.count != replay?.rows else {
                replay?.error = failed.error
                continue
            }
            let rows = FailedEvent.Rows(
                action: failed.action, among: runner.rule.actionKeys, numbers: failed.rows, source: source)
            keep(failed.error, in: failed.part, rows, runner.rule, event: event, message: message)
        }
        failedRows.removeAll(keepingCapacity: true)
        hasFailedRows = false
        reportedBytes = 0
        return exchange(&hasHitBound, with: false)
    }

    /// Runs the replay of one dead letter. If only some of its rows fail again, they become a new dead letter.
    /// - Parameter rows: how many it stands for; nil for a failed statement.
    /// - Returns: the error if all of it has failed again, so that it has to stay.
    func replaying(rows: Int?, _ body: () -> Void) -> EvaluationError? {
        replay = Replay(rows: rows)
        body()
        return replay.take()?.error
    }

    /// Runs the replay of one archived message.
    /// - Returns: nil if no rule and no action has failed on it.
    func watching(_ body: () -> Void) -> ReplayFailure? {
        isWatching = true
        body()
        isWatching = false
        return watched.take()
    }

    // MARK: on_error

    /// - Returns: whether the rule's `on_error` has taken the event.
    private func report(
        _ error: EvaluationError, in part: RuleFailure.Part, _ runner: RuleRunner, event: any EventColumns
    ) -> Bool {
        note(error, in: part, runner)
        guard let target = runner.deadLetter, send(error, to: target, runner, event: event) != nil else { return false }
        runner.counters.deadLetters.add(1)
        return true
    }

    private func note(_ error: EvaluationError, in part: RuleFailure.Part, action: Int? = nil, _ runner: RuleRunner) {
        if isWatching, watched == nil {
            let subject = part.subject(action: action.map { runner.rule.actionKeys[$0].name })
            watched = ReplayFailure(error, in: "\(subject) of the rule \(runner.rule.id)")
        }
        runner.counters.note(error, in: part, of: writer.record)
        shard.lines.debug(
            "A rule failed.",
            metadata: ["rule.id": "\(runner.rule.id)", "rule.part": "\(part.rawValue)", "error": "\(error)"])
    }

    /// - Returns: the size of the event's payload; nil if the event is too large for a row.
    private func send(
        _ error: EvaluationError, to target: RuleRunner.DeadLetter, _ runner: RuleRunner, event: any EventColumns
    ) -> Int? {
        do throws(EvaluationError) {
            let row = try event.errorRow(error, ruleID: runner.rule.id, in: writer.context)
            writer.append(row, to: target.appender, target.use, of: runner.rule, detail: "on_error")
            // The target keeps a row that it cannot render. That is no failure of the rule's next action.
            writer.context.actionFailure = nil
            return row.member(Value.string("payload").bytes).bytes.count
        } catch {
            shard.lines.warning(
                "Cannot give an event to on_error.", metadata: ["rule.id": "\(runner.rule.id)", "error": "\(error)"])
            return nil
        }
    }

    // MARK: Dead letters

    /// Keeps a QoS 1 or 2 message, a result of the rule's state, or any message of a rule that the node cannot compile.
    private func keep(
        _ error: EvaluationError, in part: RuleFailure.Part, _ rows: FailedEvent.Rows?, _ rule: InstalledRule,
        event: any EventColumns, message: MessageView?
    ) {
        var destination = ReplayFailure.Destination.discarded
        defer { watched?.add(destination) }
        guard let message,
            writer.kind == .result || writer.kind == .message && (message.traits.qos > 0 || rule.loadError != nil)
        else { return }
        // A replay removes the dead letter that this one replaces.
        let isAcknowledged = writer.kind == .result || message.traits.qos > 0 && !message.traits.isUnacknowledged
        let admission =
            replay == nil
            ? rule.letters.admit(bytes: message.payload.count, of: rule.id, isAcknowledged: isAcknowledged) : .accepted
        switch admission {
        case .disabled: return
        case .overLimit:
            let limit = rule.letters.store.maxBytes == .max ? "its share of the budget" : "max_bytes_per_rule"
            return writer.tracer.note(rule, letter: nil, "over \(limit)")
        case .accepted: break
        }
        var record = writer.record
        record.archives = writer.archives
        let id = Self.letterID(
            of: writer.derivedIDs.key ?? DeliveryID(high: message.id.high, low: message.id.low), rule, rows)
        do throws(EvaluationError) {
            var letter = try encoder.letter(
                id, of: event, writer.kind, record, message, rows, rule: rule, cause: error.name)
            letter.reason = part.subject(action: rows?.key.name) + " failed: " + error.explanation
            pending.add(letter, of: rule)
            destination = .ruleDeadLetter
            writer.tracer.note(rule, letter: id, error.name)
        } catch {
            rule.letters.store.countUnstored(1)
            writer.tracer.note(rule, letter: nil, error.name)
        }
    }

    /// The same for a QoS 2 message that is published again, so that the rows of both replays have the same ids.
    private static func letterID(of message: DeliveryID, _ rule: InstalledRule, _ rows: FailedEvent.Rows?)
        -> DeliveryID
    {
        let parts = OutputBuffer(capacity: 128)
        parts.append(littleEndian: message.high)
        parts.append(littleEndian: message.low)
        parts.append(counted: rule.id)
        for number in rows.map({ [$0.action] + $0.numbers }) ?? [] { parts.append(littleEndian: number) }
        return withExtendedLifetime(parts) { DeliveryID(high: stableHash(parts.bytes), low: 0) }
    }
}

extension RuleFailure.Part {
    fileprivate func subject(action: String?) -> String {
        guard let action else { return "the SQL" }
        return self == .condition ? "the condition of \(action)" : "the action \(action)"
    }
}
