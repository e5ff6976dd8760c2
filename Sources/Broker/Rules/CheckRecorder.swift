import Buffers
import Dispatcher
import RowQueue
import RuleEngine

/// Tells the archives of a topic why a message is invalid, and how it was transformed. The record stands alone, because
/// the message's row comes after its delay, or is that of its drop. Confined to its shard. [ADR-0038]
final class CheckRecorder {
    private let stage: RuleStage
    private lazy var step = OutputBuffer(capacity: 256)
    private lazy var line = OutputBuffer(capacity: 512)

    init(_ stage: RuleStage) { self.stage = stage }

    /// - Parameter rules: of the message's topic.
    func record(_ failure: CheckFailure, of message: MessageView, in rules: RuleSetRunner, at milliseconds: Int64) {
        // No archive gets a row of it.
        guard rules.archives, failure.action != .pass || !message.traits.bypassesHooks else { return }
        step.removeAll()
        appendStep(for: failure, to: step)
        record(step.bytes, as: "validation", of: message.id, in: rules, at: milliseconds)
    }

    func appendStep(for failure: CheckFailure, to steps: OutputBuffer) {
        withBytes(failure.fault.description) {
            TraceRecord.appendStep(
                rule: failure.check.id, action: failure.action.rawValue, .invalid, detail: $0, to: steps)
        }
    }

    func record(
        _ steps: Bytes, as event: StaticString, of id: MessageID, in rules: RuleSetRunner, at milliseconds: Int64
    ) {
        line.removeAll()
        TraceRecord.append(SourceMessageID(id), at: milliseconds, stage: event, steps: steps, to: line)
        for archive in rules.archiveSinks {
            let appender = stage.sets.appender(of: archive)
            if appender.append(records: line.bytes, at: milliseconds) { stage.pending.add(appender) }
        }
    }
}
