import Archive
package import Buffers
package import RuleEngine
import Windows

/// Runs a statement over archived messages, one after the other, in memory that does not depend on how many there are.
package struct ArchiveRun {
    package struct Failure: Sendable {
        package let file: String
        package let line: Int
        package let text: String
    }

    /// What it came to so far. messages = refused + unmatched + skipped + passed + not selected + failed.
    package struct Summary: Sendable {
        /// Lines that are events.
        package fileprivate(set) var messages = 0
        /// Those of them that are published messages. Only these are checked.
        package fileprivate(set) var published = 0
        /// Those that a declaration or a validation would stop. The rule does not see them.
        package fileprivate(set) var refused = 0
        /// Those that were not checked, because the archive has not stored all of them.
        package fileprivate(set) var redacted = 0
        /// One for each declaration and validation, also if no message had its topics.
        package fileprivate(set) var checks: [CheckTally] = []
        /// Those that FROM takes.
        package fileprivate(set) var matched = 0
        /// Those among them that the rule would misread; see ``PayloadLoss``.
        package fileprivate(set) var skipped = 0
        /// Those that gave a row, or that a stateful rule's statement selected.
        package fileprivate(set) var passed = 0
        package fileprivate(set) var rows = 0
        /// Rows of `silent` and `sustained` that say `firing`, without the reminders.
        package fileprivate(set) var fired = 0
        /// Periods without any line that were long enough to make an alarm fire. The broker may have been down.
        package fileprivate(set) var gaps = 0
        package fileprivate(set) var failed = 0
        package fileprivate(set) var firstFailure: Failure?
        package fileprivate(set) var unusable: UnusableSummary?
        package fileprivate(set) var badLines = 0
        package fileprivate(set) var duration = Duration.zero

        package var perSecond: Int {
            let (seconds, attoseconds) = duration.components
            let time = Double(seconds) + Double(attoseconds) / 1e18
            return time > 0 ? Int(Double(messages) / time) : 0
        }
    }

    private let rule: OfflineRule
    private let offline: OfflineRun
    private let checks: OfflineChecks
    private let now: Int64
    private let event = ArchivedEvent()
    private let arena = Arena()
    private let output = OutputBuffer(capacity: 128 * 1024)
    private var file = ""
    private var line = 0
    package private(set) var summary = Summary()

    private static let flushSize = 64 * 1024

    /// - Parameter nowNanoseconds: the clock for lines without a timestamp; others are evaluated as of theirs.
    package init(_ rule: OfflineRule, nowNanoseconds: Int64) {
        self.rule = rule
        offline = rule.start(in: rule.makeContext(nowNanoseconds))
        checks = OfflineChecks(rule.compiled, rule.validations, beside: offline.context)
        now = nowNanoseconds
        summary.checks = checks.all.map { CheckTally(id: $0.id, onInvalid: $0.onInvalid) }
    }

    /// Reads a file to its end, and adds to the summary.
    ///
    /// - Parameters:
    ///   - write: takes the rows, whole lines of JSON.
    ///   - bad: is told of each line that is no event: its number and why.
    ///   - progress: is told now and then how far it came, from 0 to 1 if that is known.
    /// - Throws: when the file can't be read further; the rows in front of that are written.
    package mutating func run(
        _ reader: LineReader, write: (Bytes) -> Void, bad: (Int, String) -> Void, progress: (Summary, Double?) -> Void
    ) throws(LineReader.Failure) {
        let start = ContinuousClock.now - summary.duration
        (file, line) = (reader.name, 0)
        defer { flush(start, write) }
        while let next = try reader.next() {
            line += 1
            take(next) { _, line, reason in bad(line, reason) }
            guard output.count >= Self.flushSize || line % 1024 == 0 else { continue }
            flush(start, write)
            progress(summary, reader.progress)
        }
    }

    /// Reads all files in the order of time, and then emits the windows that are still open.
    /// - Parameter bad: is also told the line's file.
    package mutating func run(
        _ lines: MergedLines, write: (Bytes) -> Void, bad: (String, Int, String) -> Void,
        progress: (Summary, Double?) -> Void
    ) {
        let start = ContinuousClock.now - summary.duration
        while let next = lines.next() {
            (file, line) = (next.file, next.number)
            take(next.line, bad)
            guard output.count >= Self.flushSize || line % 1024 == 0 else { continue }
            flush(start, write)
            progress(summary, lines.progress)
        }
        let offline = offline
        offline.finish { output, _ in receive(output) }
        flush(start, write)
    }

    private mutating func flush(_ start: ContinuousClock.Instant, _ write: (Bytes) -> Void) {
        summary.duration = ContinuousClock.now - start
        summary.unusable = offline.unusable
        write(output.bytes)
        output.removeAll()
    }

    private mutating func take(_ next: LineReader.Line, _ bad: (String, Int, String) -> Void) {
        do throws(ArchivedEvent.BadLine) {
            guard case .text(let text) = next else { throw ArchivedEvent.BadLine(reason: "it is too long") }
            guard !text.allSatisfy({ $0 == 0x20 || $0 == 0x09 }) else { return }
            arena.reset()
            try event.read(text, in: arena)
            let misfit = event.encodePayload(by: rule.compiled.options.resources.payloads, in: arena)
            evaluate(misfit: misfit.map { OfflineChecks.Verdict($0, $1) })
        } catch {
            summary.badLines += 1
            bad(file, line, error.reason)
        }
    }

    /// - Parameter misfit: set if the line has a decoded payload that cannot be encoded.
    private mutating func evaluate(misfit: OfflineChecks.Verdict?) {
        let offline = offline
        summary.messages += 1
        if event.kind == .messagePublish { summary.published += 1 }
        // Every line shows that the broker ran, whatever its topic. One without a time must not move a state's clock.
        let isTimed = event.timestamp != nil || !offline.isStateful || summary.messages == 1
        if isTimed {
            let time = event.timestamp.map { Int64($0) * 1_000_000 } ?? now
            let pause = summary.messages > 1 ? time - offline.context.nowNanoseconds : 0
            var isGap = false
            offline.advance(to: time) { output, _ in
                // Each key may have a duration of its own.
                if let since = firingSince(output), pause >= offline.context.nowNanoseconds - since { isGap = true }
                receive(output)
            }
            if isGap { summary.gaps += 1 }
        }
        guard passesChecks(misfit), rule.compiled.listens(to: event.kind, topic: event.topic, source: event.source)
        else {
            return
        }
        summary.matched += 1
        if let fault = misfit?.fault { return receive(.failure(.encodePayload(fault))) }
        guard event.loss(for: rule.compiled, in: arena) == nil else { return summary.skipped += 1 }
        let before = (summary: summary, bytes: output.count)
        let isSelected = offline.feed(event) { output, _ in receive(output) }
        if summary.failed == before.summary.failed {
            if offline.isStateful ? isSelected : summary.rows > before.summary.rows { summary.passed += 1 }
        } else if !offline.isStateful {
            // A message gives all of its rows or none. The rows of a state may stem from other messages.
            output.truncate(to: before.bytes)
            summary.rows = before.summary.rows
            summary.failed = before.summary.failed + 1
        }
    }

    /// Each check counts the message, also if an earlier one has refused it.
    private mutating func passesChecks(_ misfit: OfflineChecks.Verdict?) -> Bool {
        let verdicts =
            misfit.map { event.kind == .messagePublish ? [$0] : [] } ?? checks.verdicts(on: event, event.kind)
        guard !verdicts.isEmpty else { return true }
        guard !event.isRedacted else {
            summary.redacted += 1
            return true
        }
        for verdict in verdicts {
            guard let index = summary.checks.firstIndex(where: { $0.id == verdict.id }) else { continue }
            summary.checks[index].count(verdict.fault, file: file, line: line)
        }
        guard verdicts.contains(where: \.refuses) else { return true }
        summary.refused += 1
        return false
    }

    /// - Returns: an alarm's `since` in nanoseconds; nil unless this is its first `firing` row.
    private func firingSince(_ result: OfflineRun.Output) -> Int64? {
        guard rule.hasAlarm, case .row(let row) = result,
            row.member(Value.string("alert").bytes).bytes.elementsEqual("firing".utf8),
            !rule.hasReminders || row.member(Value.string("reminder").bytes).integer == 0
        else { return nil }
        return Int64(row.member(Value.string("since").bytes).integer) * 1_000_000
    }

    private mutating func receive(_ result: OfflineRun.Output) {
        let before = output.count
        do throws(EvaluationError) {
            try JSON.append(
                try result.row, to: output, undefinedAs: rule.compiled.options.version.undefinedAs,
                keepsBytes: offline.context.arena.keepsBytes, marksText: true,
                limit: EvaluationLimits.maxRowBytes)
            output.append(UInt8(ascii: "\n"))
            summary.rows += 1
            if firingSince(result) != nil { summary.fired += 1 }
        } catch {
            output.truncate(to: before)
            summary.failed += 1
            guard summary.firstFailure == nil else { return }
            summary.firstFailure = Failure(file: file, line: line, text: "\(error.name): \(error.explanation)")
        }
    }
}
