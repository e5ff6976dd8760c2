import Archive
import ArgumentParser
import Buffers
import Control
import FoundationEssentials
import Glibc
import History
import JSONTree
import OfflineRules
import RuleEngine
import RuleTools

/// `sluice rules try … --from`: rows on standard output, everything else on standard error.
struct ArchiveTry {
    let rule: OfflineRule
    /// Files and folders.
    let paths: [String]
    /// The summary as JSON.
    let json: Bool
    /// For lines without a timestamp, since 1970.
    let now: Int64

    /// More bad lines are counted and not shown.
    private static let shownLines = 100

    func run() throws {
        var run = ArchiveRun(rule, nowNanoseconds: now)
        let progress = ProgressLine()
        var shown = 0
        var failures: [String] = []
        let files: [String]
        do { files = try paths.flatMap { try ArchivedLines.files(at: $0, isQuiet: json) } } catch let error
            as ControlError
        {
            throw unreadable(error.message, run.summary)
        }
        func write(_ bytes: UnsafeRawBufferPointer) {
            guard !bytes.isEmpty else { return }
            progress.clear()
            writeAll(bytes)
        }
        func report(file: String, line: Int, reason: String) {
            shown += 1
            guard shown <= Self.shownLines else { return }
            progress.clear()
            Problems.print(line: "\(file):\(line): error: \(reason)")
            if shown == Self.shownLines {
                Problems.print(line: "further errors of this kind are counted but not shown")
            }
        }
        func show(_ summary: ArchiveRun.Summary, share: Double?) {
            let percent = share.map { "\(Int($0 * 100)) %, " } ?? ""
            progress.show(
                "\(percent)\(summary.messages) messages, \(summary.rows) rows, \(summary.perSecond) messages/s")
        }
        if rule.isStateful {
            let lines = MergedLines(files)
            run.run(lines, write: write, bad: report, progress: show)
            failures = lines.failures
        }
        for path in files where !rule.isStateful {
            let reader: LineReader
            do throws(LineReader.Failure) { reader = try LineReader(path) } catch {
                guard files.count > 1 else { throw unreadable(error.description, run.summary) }
                failures.append(error.description)
                continue
            }
            do throws(LineReader.Failure) {
                try run.run(
                    reader, write: write, bad: { report(file: reader.name, line: $0, reason: $1) }, progress: show)
            } catch { failures.append(error.description) }
        }
        progress.clear()
        try reportCoverage(of: run.summary)
        let failure = failures.isEmpty ? nil : failures.joined(separator: "\n")
        let warnings = RecordedFormats.warnings(
            for: rule.compiled.declarations, in: rule.compiled.options.resources.payloads, at: paths)
        if !json { Problems.print(line: summary(run.summary) + warnings.map { "\nwarning: " + $0 }.joined()) }
        if let failure { throw unreadable(failure, run.summary) }
        if json { Problems.print(line: jsonSummary(run.summary, nil, warnings: warnings)) }
        if run.summary.badLines > 0 { throw ExitCode(5) }
        if run.summary.failed > 0 { throw ExitCode(4) }
        if run.summary.rows == 0 { throw ExitCode(3) }
    }

    /// Of the managed archives among the paths.
    private func reportCoverage(of summary: ArchiveRun.Summary) throws {
        var filter = ArchiveFilter()
        filter.sources = .init(rule.compiled.topics)
        var report = CoverageReport(zone: .system, isJSON: json)
        for path in paths {
            let store = ArchiveStore(folder: URL(fileURLWithPath: path).standardizedFileURL.path)
            report.add(try AnswerCoverage(in: store, filter).gaps(isEmpty: summary.matched == 0))
        }
    }

    private func unreadable(_ text: String, _ summary: ArchiveRun.Summary) -> ExitCode {
        Problems.print(line: json ? jsonSummary(summary, text) : text)
        return ExitCode(5)
    }

    private func summary(_ summary: ArchiveRun.Summary) -> String {
        var text =
            "\(Text.count(summary.messages, "message")), \(summary.matched) matched FROM, \(summary.passed) passed, "
        text +=
            "\(Text.count(summary.rows, "row")), \(summary.failed) failed, \(Text.count(summary.badLines, "bad line")); "
        text += "\(summary.perSecond) messages/s"
        if rule.hasAlarm {
            text += "\nthe alert would have fired \(summary.fired == 1 ? "once" : "\(summary.fired) times")"
        }
        if summary.gaps > 0 {
            let gaps = summary.gaps == 1 ? "a gap" : "\(summary.gaps) gaps"
            text += "\nnote: it fired in \(gaps) of the archive; if the broker was down then, it would not have fired"
        }
        if summary.skipped > 0 {
            text += "\nnote: the rule skipped \(summary.skipped.counting("row")) with a redacted or unstored payload"
        }
        if let unusable = summary.unusable { text += "\n" + unusable.note }
        if let first = summary.firstFailure { text += "\nfirst failure: \(first.file):\(first.line): \(first.text)" }
        return text + checks(summary)
    }

    /// Empty without declarations and validations.
    private func checks(_ summary: ArchiveRun.Summary) -> String {
        guard !summary.checks.isEmpty else { return "" }
        var text = "\n\(summary.refused) of \(summary.published) messages would be refused"
        for check in summary.checks {
            let fate = check.onInvalid == .pass ? "published anyway" : "refused"
            let counts = "\(check.invalid) of \(check.checked) invalid" + (check.invalid > 0 ? ", \(fate)" : "")
            text += "\n  \(check.id): \(check.checked > 0 ? counts : "no message was checked")"
            for fault in check.firstFaults { text += "\n    \(fault.file):\(fault.line): \(fault.text)" }
        }
        if summary.redacted > 0 {
            text += "\nnote: \(summary.redacted.counting("redacted message was", "redacted messages were")) not checked"
        }
        return text
    }

    private func object(_ failure: ArchiveRun.Failure) -> JSONValue {
        .object(["file": .string(failure.file), "line": .integer(failure.line), "text": .string(failure.text)])
    }

    private func object(ofCheck check: CheckTally) -> JSONValue {
        .object([
            "id": .string(check.id), "on_invalid": .string(check.onInvalid.rawValue),
            "checked": .integer(check.checked), "invalid": .integer(check.invalid),
            "first_faults": .array(check.firstFaults.map { object($0) }),
        ])
    }

    private func jsonSummary(_ summary: ArchiveRun.Summary, _ failure: String?, warnings: [String] = []) -> String {
        let first = summary.firstFailure.map { object($0) }
        var report = JSONValue.object([
            "messages": .integer(summary.messages), "matched": .integer(summary.matched),
            "passed": .integer(summary.passed), "rows": .integer(summary.rows),
            "failed": .integer(summary.failed), "first_failure": first ?? .null,
            "bad_lines": .integer(summary.badLines), "messages_per_second": .integer(summary.perSecond),
            "read_error": failure.map { .string($0) } ?? .null,
        ])
        if rule.hasAlarm { report["fired"] = .integer(summary.fired) }
        report["unusable"] = summary.unusable.map(JSONValue.init)
        report["skipped"] = .integer(summary.skipped)
        if !warnings.isEmpty { report["warnings"] = .array(warnings.map { .string($0) }) }
        if !summary.checks.isEmpty {
            report["refused"] = .integer(summary.refused)
            report["redacted"] = .integer(summary.redacted)
            report["checks"] = .array(summary.checks.map { object(ofCheck: $0) })
        }
        return report.text
    }

    /// To standard output. A reader that went away ends the program, as with other filters.
    private func writeAll(_ bytes: UnsafeRawBufferPointer) {
        guard !WholeFile.write(bytes, to: STDOUT_FILENO) else { return }
        Problems.print(line: "the rows cannot be written: \(String(cString: strerror(errno)))")
        Glibc.exit(5)
    }
}
