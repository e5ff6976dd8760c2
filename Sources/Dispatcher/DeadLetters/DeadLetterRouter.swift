import Buffers
package import RowQueue
package import RuleEngine
import Storage

/// Publishes the message that an action makes of a row. Called on a sink's thread; the row is borrowed.
/// - Returns: false if the row makes no valid message.
package typealias DeadLetterPublisher =
    @Sendable (RepublishAction, _ ruleID: String, _ row: Value, TemplateContext, ArchivedParent?) -> Bool

/// The archived message that a dead letter's row was made of.
package struct ArchivedParent: Sendable {
    package let id: SourceMessageID
    /// Records the message that is published for the dead letter. It does not block.
    package let noteChild: @Sendable (SourceMessageID, _ topic: String) -> Void
}

/// What a node offers for dead letters and for the outcomes of rows.
struct DeadLetterOutlets: Sendable {
    let queues: RowQueues
    let publish: DeadLetterPublisher
    /// Of the running sink with that id.
    let injector: @Sendable (String) -> RowInjector?
    /// Of that queue's running sink.
    let queueInjector: @Sendable (ActionQueue) -> RowInjector?
    /// Of the running archives.
    let archives: @Sendable () -> [RowInjector]

    var recorder: OutcomeRecorder { OutcomeRecorder(runtime: queues.runtime, archives: archives) }
}

/// Turns one sink's failed rows into dead letters, and forwards or stores them. Confined to the worker's thread.
final class DeadLetterRouter {
    /// False once the shards have ended.
    var canPublish = true

    private let definition: SinkDefinition
    private let inbox: SinkInbox
    private let outlets: DeadLetterOutlets
    private lazy var arena = Arena()

    init(_ definition: SinkDefinition, inbox: SinkInbox, outlets: DeadLetterOutlets) {
        self.definition = definition
        self.inbox = inbox
        self.outlets = outlets
    }

    /// To be called before the rows are removed from their log, so that a crash in between loses none.
    /// - Returns: the dead letters of replicated rows, which the caller stores together with their removal.
    func route(_ failed: [FailedRow], of lease: QueueLease) -> [DeadLetter] {
        let now = outlets.queues.runtime.read().wall
        let letters = failed.compactMap { makeLetter($0, lease, now) }.filter { !forward($0) }
        func isShared(_ letter: DeadLetter) -> Bool { letter.withFrame(\.place.isShared) }
        outlets.queues.deadLetters.add(letters.filter { !isShared($0) })
        return letters.filter(isShared)
    }

    private func makeLetter(_ failed: FailedRow, _ lease: QueueLease, _ now: Int64) -> DeadLetter? {
        failed.frame.withUnsafeBytes { bytes in
            guard let frame = RowFrame(checking: bytes) else { return nil }
            let ruleID = inbox.withBuffer { [use = frame.use] in $0.uses.keys[use].ruleID }
            var letter = DeadLetter(
                failed.frame, sink: definition.id, key: lease.key(for: frame.place), ruleID: ruleID,
                cause: failed.cause, time: now)
            letter.reason = failed.reason
            letter.attempts = failed.attempts
            letter.status = failed.lastAttempt?.status
            letter.location = failed.lastAttempt?.location
            letter.response = failed.lastAttempt?.response ?? ""
            if failed.isCurrent,
                let request = definition.renderer.maskedRequest(frame, attempt: max(1, failed.attempts))
            {
                letter.request = request
            }
            return letter
        }
    }

    /// - Returns: whether every target took it.
    private func forward(_ letter: DeadLetter) -> Bool {
        guard !definition.deadLetterTargets.isEmpty else { return false }
        return letter.withFrame { frame in
            let origin = RowOrigin(frame)
            arena.reset()
            // One whose row cannot be rebuilt is stored instead.
            guard !origin.isDeadLetter, let row = try? row(of: letter, origin) else { return false }
            return definition.deadLetterTargets.map { send(row, of: letter, frame, origin, to: $0) }.allSatisfy { $0 }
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

    private func parent(of frame: RowFrame) -> ArchivedParent? {
        TracedOutcome(frame, .republished).map { outcome in
            ArchivedParent(id: outcome.trace.messageID) { [inbox] child, topic in
                var outcome = outcome
                outcome.child = child
                outcome.detail = topic
                inbox.withBuffer { $0.outcomes.append(outcome) }
                inbox.wake()
            }
        }
    }

    private func send(
        _ row: Value, of letter: DeadLetter, _ frame: RowFrame, _ origin: RowOrigin, to target: DeadLetterTarget
    ) -> Bool {
        switch target {
        case .republish(let arguments):
            let templates = TemplateContext(
                arena: arena, eventMilliseconds: frame.eventMilliseconds, ruleID: letter.ruleID,
                undefinedAs: origin.undefinedAs)
            let action = RepublishAction(arguments, ruleID: letter.ruleID)
            return canPublish && outlets.publish(action, letter.ruleID, row, templates, parent(of: frame))
        case .action(let id):
            guard let injector = outlets.injector(id),
                injector.hasRoom(for: 2 * frame.length, beside: injector.heldBytes)
            else { return false }
            let use = injector.use(
                ruleID: letter.ruleID, undefinedAs: origin.undefinedAs, payloadEncoding: origin.payloadEncoding)
            var forwarded = origin
            forwarded.isDeadLetter = true
            forwarded.requeuedAt = letter.time
            var isQueued = false
            // After either error, the dead letter is stored instead.
            let shared = try? injector.inject { appender in
                isQueued = appender.withOutput { output in
                    (try? appender.encoder.append(row, use, replacing: frame, origin: forwarded, in: arena, to: output))
                        != nil
                }
            }
            guard let shared else { return false }
            outlets.queues.shared.submit(shared)
            return isQueued
        }
    }
}
