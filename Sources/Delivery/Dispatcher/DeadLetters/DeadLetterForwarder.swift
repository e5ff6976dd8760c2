import RowQueue
import RuleEngine

/// Sends dead letters to the targets of an action's `dead_letter`. Confined to the worker's thread.
final class DeadLetterForwarder {
    private let targets: [DeadLetterTarget]
    private let inbox: SinkInbox
    private let outlets: DeadLetterOutlets
    private lazy var arena = Arena()

    init(_ targets: [DeadLetterTarget], inbox: SinkInbox, outlets: DeadLetterOutlets) {
        self.targets = targets
        self.inbox = inbox
        self.outlets = outlets
    }

    /// - Parameter isStopping: the shards have ended, and the sinks are about to.
    /// - Returns: what to wait for, and the messages among it; nil if the dead letter is to be stored instead.
    func forward(_ letter: DeadLetter, isStopping: Bool) -> (Forwarding, [OutgoingMessage])? {
        guard !targets.isEmpty else { return nil }
        return letter.withFrame { frame in
            let origin = RowOrigin(frame)
            arena.reset()
            guard !origin.isDeadLetter, let row = try? row(of: letter, origin) else { return nil }
            let forwarding = Forwarding()
            var messages: [OutgoingMessage] = []
            let results = targets.map { target -> Bool in
                switch target {
                case .republish(let arguments):
                    guard !isStopping, let message = try? message(row, of: letter, frame, origin, as: arguments) else {
                        return false
                    }
                    messages.append(message)
                    outlets.publish([message], forwarding.expectAnswer(waking: inbox))
                    return true
                case .action(let id):
                    // Rows in memory may not outlast a stop.
                    guard let injector = outlets.injector(id),
                        injector.isStored || !isStopping || !outlets.queues.local.isOpen
                    else { return false }
                    return queue(row, of: letter, frame, origin, with: injector, forwarding)
                }
            }
            return results.contains(false) ? nil : (forwarding, messages)
        }
    }

    /// The original row with one more member, `dead_letter`.
    private func row(of letter: DeadLetter, _ origin: RowOrigin) throws(EvaluationError) -> Value? {
        guard let row = try origin.row(in: arena, outlets.catalog), row.kind == .object else { return nil }
        func member(_ name: String, _ value: Value) throws(EvaluationError) -> Member {
            Member(key: try arena.string(name).bytes, value: value)
        }
        let details = try arena.object([
            member("id", arena.string(letter.deliveryID)), member("sink", arena.string(letter.sink)),
            member("cause", arena.string(letter.cause)), member("reason", arena.string(letter.reason)),
            member("attempts", .integer(letter.attempts)),
            member("status", letter.status.map { .integer($0) } ?? .null),
            member("response", arena.string(letter.response)),
        ])
        return try arena.object(Array(row.members) + [member("dead_letter", details)])
    }

    private func message(
        _ row: Value, of letter: DeadLetter, _ frame: RowFrame, _ origin: RowOrigin, as arguments: RepublishArguments
    ) throws(EvaluationError) -> OutgoingMessage? {
        let templates = TemplateContext(
            arena: arena, eventMilliseconds: frame.eventMilliseconds, ruleID: letter.ruleID,
            undefinedAs: origin.undefinedAs)
        if arena.keepsBytes { templates.payloadEncoding = origin.payloadEncoding }
        let action = RepublishAction(arguments, ruleID: letter.ruleID, payloads: outlets.catalog.current)
        guard let made = try action.message(row: row, event: RepublishEvent(), context: templates) else { return nil }
        return try OutgoingMessage(copying: made, .deadLetter, ruleID: letter.ruleID, of: frame)
    }

    /// - Returns: false if the target has no room, cannot render the row, or cannot store it.
    private func queue(
        _ row: Value, of letter: DeadLetter, _ frame: RowFrame, _ origin: RowOrigin, with injector: RowInjector,
        _ forwarding: Forwarding
    ) -> Bool {
        guard injector.hasRoom(for: 2 * frame.length, beside: injector.heldBytes) else { return false }
        let use = injector.use(
            ruleID: letter.ruleID, undefinedAs: origin.undefinedAs, payloadEncoding: origin.payloadEncoding,
            fieldLists: FieldListOutputs(stored: origin.fieldLists))
        var forwarded = origin
        forwarded.isDeadLetter = true
        forwarded.requeuedAt = letter.time
        var isRendered = false
        let injection = try? injector.inject { appender in
            isRendered = appender.withOutput { output in
                (try? appender.encoder.append(row, use, replacing: frame, origin: forwarded, in: arena, to: output))
                    != nil
            }
        }
        guard let injection, isRendered, injection.isAccepted else { return false }
        forwarding.expect(walSequence: injection.walSequence)
        if !injection.shared.isEmpty {
            outlets.queues.shared.submit(injection.shared, completion: forwarding.expectAnswer(waking: inbox))
        }
        return true
    }
}
