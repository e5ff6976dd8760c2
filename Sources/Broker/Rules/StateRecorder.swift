import Buffers
import Dispatcher
import RowQueue
import Windows

/// Gives the notes of a rule's state to this node's archives, many in one frame. They are stored before the results
/// that have carried them are removed. Confined to its shard. [ADR-0038]
final class StateRecorder {
    /// So that one frame is a small part of an archive's buffer.
    private static let maxFrameBytes = 16 << 10

    private let ruleID: String
    private let stage: RuleStage
    private let now: Int64
    private lazy var archives = stage.sets.archives.map {
        (appender: stage.sets.appender(of: $0), lines: OutputBuffer(capacity: 1024))
    }
    private lazy var steps = OutputBuffer(capacity: 512)
    private lazy var detail = OutputBuffer(capacity: 256)
    private var hasRecords = false

    /// - Parameter now: milliseconds since 1970.
    init(ruleID: String, on stage: RuleStage, now: Int64) {
        self.ruleID = ruleID
        self.stage = stage
        self.now = now
    }

    func record(_ note: StateNote) { record(note, following: Bytes(start: nil, count: 0)) }

    /// Records a result's note, and the steps that `act` takes with the result.
    func record(_ note: StateNote, act: () -> Void) {
        stage.tracer.collect(for: note.subject.archives, act) { record(note, following: $0) }
    }

    /// Records that a result was removed without reaching an action.
    func recordDrop(_ note: StateNote) {
        let step = OutputBuffer(capacity: 256)
        withBytes("the rule was removed") {
            TraceRecord.appendStep(
                rule: ruleID, action: DeadLetter.sink(ofRule: ruleID), .dropped, detail: $0, to: step)
        }
        withExtendedLifetime(step) { record(note, following: step.bytes) }
    }

    /// Before the rows are stored.
    func finish() {
        guard hasRecords else { return }
        for (appender, lines) in archives { flush(lines, to: appender) }
    }

    private func record(_ note: StateNote, following: Bytes) {
        hasRecords = true
        steps.removeAll()
        StateStep.append(note, rule: ruleID, to: steps, through: detail)
        if !following.isEmpty {
            steps.append(UInt8(ascii: ","))
            steps.append(following)
        }
        for (appender, lines) in archives where appender.archiveKey & note.subject.archives != 0 {
            TraceRecord.append(state: SourceMessageID(note.subject.id), at: now, steps: steps.bytes, to: lines)
            if lines.count >= Self.maxFrameBytes { flush(lines, to: appender) }
        }
    }

    private func flush(_ lines: OutputBuffer, to appender: SinkAppender) {
        if !lines.isEmpty, appender.append(records: lines.bytes, at: now) { stage.pending.add(appender) }
        lines.removeAll()
    }
}
