import Buffers
import RowQueue

/// Gives the outcomes of rows to this node's archives that have their messages. Any thread. [ADR-0038]
struct OutcomeRecorder: Sendable {
    private struct Entry {
        let outcome: TracedOutcome
        let rule: String
        let action: String
        /// Encoded steps that follow the outcome in its record.
        var following: [UInt8] = []
    }

    /// So that one record frame is a small part of an archive's buffer.
    private static let maxFrameBytes = 16 << 10

    let runtime: any Runtime
    /// Of the running archives.
    let archives: @Sendable () -> [RowInjector]

    /// To be called before the rows are removed from their log, so that a crash in between loses no outcome.
    func record(_ outcomes: [TracedOutcome], of sinkID: String, _ inbox: SinkInbox) {
        guard !outcomes.isEmpty else { return }
        let uses = inbox.withBuffer { $0.uses.keys }
        write(
            outcomes.lazy.map { Entry(outcome: $0, rule: uses[$0.use].ruleID, action: sinkID) }, at: runtime.read().wall
        )
    }

    /// Records what a command has done with dead letters.
    /// - Parameter action: the one that has their rows afterwards; nil for their own.
    func record(
        _ letters: [DeadLetter], as result: TraceResult, _ detail: String, action: String? = nil, at time: Int64
    ) {
        let entries = letters.flatMap { letter in
            func entry(_ result: TraceResult, _ detail: String, _ action: String) -> Entry? {
                letter.withFrame { TracedOutcome($0, result, detail) }.map {
                    Entry(outcome: $0, rule: letter.ruleID, action: action)
                }
            }
            // No worker has ended the rows of a removed action.
            let removal = letter.cause == DeadLetter.removedCause ? entry(.deadLetter, letter.cause, letter.sink) : nil
            return [removal, entry(result, detail, action ?? letter.sink)].compactMap(\.self)
        }
        if !entries.isEmpty { write(entries, at: time) }
    }

    /// Records that rules have evaluated their dead letters again, and the steps that this took.
    func record(replayed: [(letter: DeadLetter, steps: [UInt8])], at time: Int64) {
        let entries = replayed.compactMap { letter, steps in
            letter.withFrame { TracedOutcome($0, .replayed) }.map {
                Entry(outcome: $0, rule: letter.ruleID, action: letter.sink, following: steps)
            }
        }
        if !entries.isEmpty { write(entries, at: time) }
    }

    private func write(_ entries: some Collection<Entry>, at time: Int64) {
        let (lines, step) = (OutputBuffer(capacity: 1024), OutputBuffer(capacity: 256))
        for archive in archives() {
            // If the WAL refuses them, which it reports itself, they are queued in memory.
            _ = try? archive.inject { appender in
                for entry in entries where entry.outcome.trace.archives & archive.archiveKey != 0 {
                    append(entry, at: time, step, to: lines)
                    if lines.count >= Self.maxFrameBytes { archive.append(records: lines, at: time, to: appender) }
                }
                archive.append(records: lines, at: time, to: appender)
            }
        }
    }

    private func append(_ entry: Entry, at time: Int64, _ step: OutputBuffer, to lines: OutputBuffer) {
        let outcome = entry.outcome
        var detail = outcome.detail
        step.removeAll()
        detail.withUTF8 { detail in
            TraceRecord.appendStep(
                rule: entry.rule, action: entry.action, outcome.result, attempts: outcome.attempts,
                status: outcome.status ?? 0, detail: Bytes(detail), to: step
            ) { if let child = outcome.child { child.append(to: $0) } else { outcome.delivery.append(to: $0) } }
        }
        if !entry.following.isEmpty {
            step.append(UInt8(ascii: ","))
            step.append(entry.following)
        }
        TraceRecord.append(outcome.trace.messageID, at: time, generation: nil, steps: step.bytes, to: lines)
    }
}

/// An ``OutcomeRecorder`` for the rows of one sink.
struct SinkOutcomes: Sendable {
    let recorder: OutcomeRecorder
    let sinkID: String
    let inbox: SinkInbox

    var isRecording: Bool { !recorder.archives().isEmpty }

    func record(_ outcomes: [TracedOutcome]) { recorder.record(outcomes, of: sinkID, inbox) }
}
