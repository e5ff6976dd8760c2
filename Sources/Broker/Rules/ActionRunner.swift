import Dispatcher
import RuleEngine
import Windows

/// Gives one row of a rule to the rule's actions. Confined to its shard.
final class ActionRunner {
    private let writer: RowWriter
    private let context: EvaluationContext
    private let republisher: Republisher
    private let failures: RuleFailures
    private let repeats: RepeatedMessages
    let echoes: BridgeEchoes

    init(
        writer: RowWriter, republisher: Republisher, failures: RuleFailures, repeats: RepeatedMessages,
        echoes: BridgeEchoes
    ) {
        self.writer = writer
        self.republisher = republisher
        self.failures = failures
        self.repeats = repeats
        self.echoes = echoes
        context = writer.context
    }

    /// - Parameter number: the row's position among those that the statement has selected.
    @inline(__always)
    func run(_ runner: RuleRunner, row: Value, number: Int, event: any EventColumns, message: MessageView?) {
        for index in 0..<runner.actions.count {
            run(action: index, of: runner, row: row, number: number, event: event, message: message)
        }
    }

    @inline(__always)
    func run(
        action index: Int, of runner: RuleRunner, row: Value, number: Int, event: any EventColumns,
        message: MessageView?
    ) {
        let place = RowPosition(action: index, row: number)
        if case .guarded(let guarded) = runner.actions[index] {
            guard isWanted(row, at: place, by: guarded, runner, event: event) else { return }
            perform(guarded.action, runner, row: row, at: place, event: event, message: message)
        } else {
            perform(runner.actions[index], runner, row: row, at: place, event: event, message: message)
        }
    }

    @inline(__always)
    private func perform(
        _ action: RuleRunner.Action, _ runner: RuleRunner, row: Value, at place: RowPosition, event: any EventColumns,
        message: MessageView?
    ) {
        switch action {
        case .sink(let appender, let use):
            if echoes.isActive, skipsEcho(row, at: place, appender, runner) { return }
            // A later backfill would count a replayed result beside the live one.
            if appender.archiveKey != 0, writer.kind == .message, writer.isBackfilling {
                return runner.counters.guards[place.action].skipped.add(1)
            }
            if repeats.hasJournaled, hasRowAlready(appender, of: message) {
                return writer.skipRow(for: appender, of: runner.rule)
            }
            if appender.replies {
                return request(row, from: appender, use, at: place, runner, event: event, message: message)
            }
            writer.append(row, to: appender, use, of: runner.rule)
            if context.actionFailure != nil { templateFailed(at: place, runner, event: event) }
        case .republish(let action):
            do throws(EvaluationError) {
                try republisher.publish(row, by: action, at: place.action, runner, event: event, message: message)
            } catch {
                failures.rowFailed(error, in: .republish, at: place, runner, event: event)
            }
        case .missing: failures.rowFailed(Self.missingAction, in: .action, at: place, runner, event: event)
        // The status counts its rows.
        case .disabled: writer.tracer.note(runner.rule, action: place.action, .skipped, "the action was disabled")
        case .guarded: assertionFailure("Conditions do not nest.")
        }
    }

    /// Queues a row with what its reply needs of the message. Other events have no Response Topic.
    @inline(never)
    private func request(
        _ row: Value, from appender: SinkAppender, _ use: RuleUse, at place: RowPosition, _ runner: RuleRunner,
        event: any EventColumns, message: MessageView?
    ) {
        var request = ReplyRequest(hops: message?.traits.hops ?? 0, maxHops: runner.rule.maxHops)
        do throws(EvaluationError) {
            let filtered = (event as? ResultEvent)?.result?.message
            if filtered?.isPublish ?? (writer.kind == .message) {
                request.read(properties: try event.value(of: .pubProps, in: context))
            }
            request.isAuthorized = filtered?.isReplyAuthorized ?? (message?.traits.isReplyAuthorized == true)
            let mountpoint = try context.arena.string(message?.publisher?.access?.mountpoint ?? "").bytes
            request.mountpoint = filtered?.mountpoint ?? mountpoint
        } catch { return failures.rowFailed(error, in: .action, at: place, runner, event: event) }
        writer.append(row, to: appender, use, of: runner.rule, answering: request)
        if context.actionFailure != nil { templateFailed(at: place, runner, event: event) }
    }

    private static let missingAction = EvaluationError.rejected(
        name: "action_unavailable", reason: "the action could not run on this node")

    /// Whether an earlier run has stored the sink's row. A message's deliveries are new events.
    @inline(never)
    private func hasRowAlready(_ appender: SinkAppender, of message: MessageView?) -> Bool {
        writer.kind != .delivery && repeats.sinks(having: message)?.isDisjoint(with: appender.storedNames) == false
    }

    @inline(never)
    private func skipsEcho(_ row: Value, at place: RowPosition, _ appender: SinkAppender, _ runner: RuleRunner) -> Bool
    {
        guard echoes.isEcho(row, action: appender.sinkID, writer.templates(for: runner.rule)) else { return false }
        runner.counters.guards[place.action].skipped.add(1)
        writer.tracer.note(runner.rule, action: place.action, .skipped, "the message came from its broker")
        return true
    }

    @inline(never)
    private func templateFailed(at place: RowPosition, _ runner: RuleRunner, event: any EventColumns) {
        guard let error = context.actionFailure.take() else { return }
        failures.rowFailed(error, in: .template, at: place, runner, event: event)
    }

    @inline(never)
    private func isWanted(
        _ row: Value, at place: RowPosition, by guarded: GuardedAction, _ runner: RuleRunner, event: any EventColumns
    ) -> Bool {
        do throws(EvaluationError) {
            let holds = try guarded.condition.holds(for: row, event: event, in: context)
            guard !holds else { return true }
            guarded.counters.skipped.add(1)
            writer.tracer.note(runner.rule, action: place.action, .skipped, "its condition was not met")
        } catch {
            failures.rowFailed(error, in: .condition, at: place, runner, event: event)
        }
        return false
    }
}
