import Buffers
import RowQueue
import RuleEngine
import Storage
import Synchronization

/// The commits that one forwarded dead letter waits for. Any thread.
final class Forwarding: Sendable {
    struct State {
        /// Shards and the shared log that have not answered.
        var unanswered = 0
        var isRefused = false
        /// Of the node's own WAL.
        var walSequence: UInt64 = 0
        var republished: [TracedOutcome] = []
    }

    private let guarded = Mutex(State())

    var state: State { guarded.withLock { $0 } }

    fileprivate func update(_ change: (inout State) -> Void) { guarded.withLock { change(&$0) } }

    /// - Returns: takes the answer.
    fileprivate func expectAnswer(waking inbox: SinkInbox) -> @Sendable (_ isCommitted: Bool) -> Void {
        update { $0.unanswered += 1 }
        return { [self] isCommitted in
            update { state in
                state.unanswered -= 1
                if !isCommitted { state.isRefused = true }
            }
            inbox.wake()
        }
    }
}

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
    /// - Returns: nil if the dead letter is to be stored instead.
    func forward(_ letter: DeadLetter, isStopping: Bool) -> Forwarding? {
        guard !targets.isEmpty else { return nil }
        return letter.withFrame { frame in
            let origin = RowOrigin(frame)
            arena.reset()
            guard !origin.isDeadLetter, let row = try? row(of: letter, origin) else { return nil }
            let forwarding = Forwarding()
            let results = targets.map { target -> Bool in
                switch target {
                case .republish(let arguments):
                    if !isStopping { publish(row, of: letter, frame, origin, as: arguments, forwarding) }
                    return !isStopping
                case .action(let id):
                    // Rows in memory may not outlast a stop.
                    guard let injector = outlets.injector(id),
                        injector.isStored || !isStopping || !outlets.queues.local.isOpen
                    else { return false }
                    return queue(row, of: letter, frame, origin, with: injector, forwarding)
                }
            }
            return results.contains(false) ? nil : forwarding
        }
    }

    /// The original row with one more member, `dead_letter`.
    private func row(of letter: DeadLetter, _ origin: RowOrigin) throws(EvaluationError) -> Value? {
        guard let row = try origin.row(in: arena), row.kind == .object else { return nil }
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

    private func publish(
        _ row: Value, of letter: DeadLetter, _ frame: RowFrame, _ origin: RowOrigin, as arguments: RepublishArguments,
        _ forwarding: Forwarding
    ) {
        let templates = TemplateContext(
            arena: arena, eventMilliseconds: frame.eventMilliseconds, ruleID: letter.ruleID,
            undefinedAs: origin.undefinedAs)
        let parent = TracedOutcome(frame, .republished).map { outcome in
            ArchivedParent(id: outcome.trace.messageID) { child, topic in
                var outcome = outcome
                outcome.child = child
                outcome.detail = topic
                forwarding.update { $0.republished.append(outcome) }
            }
        }
        outlets.publish(
            RepublishAction(arguments, ruleID: letter.ruleID), row, templates, parent,
            forwarding.expectAnswer(waking: inbox))
    }

    /// - Returns: false if the target has no room, cannot render the row, or cannot store it.
    private func queue(
        _ row: Value, of letter: DeadLetter, _ frame: RowFrame, _ origin: RowOrigin, with injector: RowInjector,
        _ forwarding: Forwarding
    ) -> Bool {
        guard injector.hasRoom(for: 2 * frame.length, beside: injector.heldBytes) else { return false }
        let use = injector.use(
            ruleID: letter.ruleID, undefinedAs: origin.undefinedAs, payloadEncoding: origin.payloadEncoding)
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
        forwarding.update { $0.walSequence = max($0.walSequence, injection.walSequence) }
        if !injection.shared.isEmpty {
            outlets.queues.shared.submit(injection.shared, completion: forwarding.expectAnswer(waking: inbox))
        }
        return true
    }
}
