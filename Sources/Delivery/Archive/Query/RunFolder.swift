import Buffers
import RuleEngine

/// Builds the page of an ``ArchiveSummary``. Rows come in the order of their frames, and are held without their content
/// until no unread frame can have an earlier one. It allocates for a line of the page, not for a row. Confined to one thread.
final class RunFolder {
    private struct Source {
        let name: ArchiveFileName
        let local: ListedFile?
        /// The hashes of the names.
        let node: Int
        let archive: Int
        var hasRows = false
    }

    private struct HeldRow {
        let time: Int64
        let source: Int
        let number: Int
        /// In ``RunFolder/lines``.
        var line: Range<Int>
        /// In the line.
        let event: Range<Int>
        let reason: Range<Int>
        let isAboutMessage: Bool
        /// Only for a row that is identified by its content, which the line lacks.
        let key: Int?
    }

    private struct Kind {
        let event: [UInt8]
        let reason: [UInt8]
        var last: HeldRow
        var rows = 1
    }

    private static let minSortedRows = 4096
    /// They are searched one by one. With more kinds, a run gets several lines for each.
    private static let maxKinds = 16

    /// The millisecond before which the page has become full.
    private(set) var end: Int64?
    private let limit: Int
    private let files: FileOpener
    /// The next is at the end.
    private var breaks: [ArchivePosition]
    private var sources: [Source] = []
    private var sourceIndexes: [ArchiveFileName: Int] = [:]
    private var hasSeveralArchives = false
    private var repeats = RepeatedEvents()

    private var held: [HeldRow] = []
    private var (lines, spareLines) = (OutputBuffer(), OutputBuffer())
    private var sortAt = minSortedRows

    private var time: Int64?
    private var run: (start: ArchivePosition, shown: Int)?
    private var kinds: [Kind] = []
    private var summary = ArchiveSummary()
    private var bytes = 0
    private let output = OutputBuffer()

    /// - Parameter files: its page receives the lines.
    init(limit: Int, breaks: [ArchivePosition], files: FileOpener) {
        self.limit = limit
        self.breaks = breaks.sorted(by: >)
        self.files = files
    }

    // MARK: Holding rows

    func source(for file: FileOpener.OpenFile) -> Int {
        if let known = sourceIndexes[file.name] { return known }
        let name = file.name
        sourceIndexes[name] = sources.count
        sources.append(
            Source(name: name, local: file.local, node: name.node.hashValue, archive: name.archive.hashValue))
        if name.archive != sources[0].name.archive { hasSeveralArchives = true }
        return sources.count - 1
    }

    @inline(__always)
    func add(_ row: ArchiveRow, number: Int, of source: Int) {
        let (start, payload) = (lines.count, row.range(of: row.payload))
        let keptEnd = row.isAboutClient ? row.line.count - 2 : row.range(of: row.detail).lowerBound
        lines.append(Bytes(rebasing: row.line[..<payload.lowerBound]))
        lines.append(Bytes(rebasing: row.line[payload.upperBound..<keptEnd]))
        lines.append(#""}"# as StaticString)
        let reason = row.range(of: row.reason)
        held.append(
            HeldRow(
                time: row.timestamp, source: source, number: number, line: start..<lines.count,
                event: row.range(of: row.event),
                reason: reason.lowerBound - payload.count..<reason.upperBound - payload.count,
                isAboutMessage: !row.id.isEmpty,
                key: row.event.isEmpty ? RepeatedEvents.key(of: row, node: sources[source].node) : nil))
        sources[source].hasRows = true
    }

    /// All rows before that millisecond have been added.
    func settle(before time: Int64) { if held.count >= sortAt { fold(before: time) } }

    /// - Parameter time: the first millisecond of which rows may be unread; nil if there are none.
    func finish(before time: Int64?) -> ArchivePage {
        if end == nil { fold(before: time) }
        endRun()
        summary.origins = Array(
            Set(sources.filter(\.hasRows).map { .init(node: $0.name.node, archive: $0.name.archive) }))
        files.page.summary = summary
        files.page.next = (end ?? time).map { ArchivePosition(time: $0) }
        return files.page
    }

    private func fold(before time: Int64?) {
        var rows = exchange(&held, with: [])
        rows.sort { a, b in
            if a.time != b.time { return a.time < b.time }
            if a.source == b.source { return a.number < b.number }
            return position(of: a) < position(of: b)
        }
        spareLines.removeAll()
        for var row in rows where end == nil {
            let line = Bytes(rebasing: lines.bytes[row.line])
            guard let time, row.time >= time else {
                take(row, line)
                continue
            }
            row.line = spareLines.count..<spareLines.count + line.count
            spareLines.append(line)
            held.append(row)
        }
        swap(&lines, &spareLines)
        sortAt = max(Self.minSortedRows, 2 * held.count)
    }

    private func position(of row: HeldRow) -> ArchivePosition {
        ArchivePosition(sources[row.source].name, time: row.time, row: row.number)
    }

    // MARK: Runs

    private func take(_ row: HeldRow, _ line: Bytes) {
        if row.time != time, files.page.matches.count >= limit || bytes >= ArchivePage.maxBytes {
            end = row.time
            return
        }
        time = row.time
        if hasSeveralArchives, isRepeat(row, line) { return }
        while let next = breaks.last, next.time <= row.time, next < position(of: row) {
            breaks.removeLast()
            endRun()
        }
        guard row.isAboutMessage else {
            endRun()
            summary.breaks.append(position(of: row))
            return show(row, line)
        }
        let shown = run?.shown ?? 0
        guard shown < ArchiveSummary.shownOfRun else { return count(row, line) }
        run = (run?.start ?? position(of: row), shown + 1)
        show(row, line)
    }

    private func isRepeat(_ row: HeldRow, _ line: Bytes) -> Bool {
        let (node, archive) = (sources[row.source].node, sources[row.source].archive)
        guard let key = row.key ?? ArchiveRow(line).map({ RepeatedEvents.key(of: $0, node: node) }) else {
            return false
        }
        return repeats.isRepeat(key: key, time: row.time, archive: archive)
    }

    private func count(_ row: HeldRow, _ line: Bytes) {
        let (event, reason) = (Bytes(rebasing: line[row.event]), Bytes(rebasing: line[row.reason]))
        if let index = kinds.firstIndex(where: { event.equals($0.event) && reason.equals($0.reason) }) {
            kinds[index].rows += 1
            kinds[index].last = row
            return
        }
        if kinds.count == Self.maxKinds { showCounts() }
        kinds.append(Kind(event: Array(event), reason: Array(reason), last: row))
    }

    private func endRun() {
        showCounts()
        run = nil
    }

    // MARK: Lines

    private func show(_ row: HeldRow, _ line: Bytes) {
        output.removeAll()
        output.append(Bytes(rebasing: line.dropLast()))
        output.append(#","node":""# as StaticString)
        output.append(ArchiveRow.escaped(sources[row.source].name.node))
        output.append(#""}"# as StaticString)
        addOutput(for: row)
    }

    private func showCounts() {
        guard let run else { return }
        for kind in kinds {
            output.removeAll()
            output.append(#"{"timestamp":\#(kind.last.time),"event":""#)
            output.append(kind.event)
            output.append(#"","reason":""# as StaticString)
            output.append(kind.reason)
            output.append(#"","count":\#(kind.rows)}"#)
            addOutput(for: kind.last)
            summary.counts.append(.init(runStart: run.start, position: position(of: kind.last), rows: kind.rows))
        }
        kinds.removeAll()
    }

    private func addOutput(for row: HeldRow) {
        do throws(EvaluationError) { try JSON.check(output.bytes) } catch {
            let source = sources[row.source]
            return files.report(damage: "it has lines that are not JSON", of: source.name, local: source.local)
        }
        files.page.matches.append(.init(position: position(of: row), json: output.description))
        bytes += output.count
    }
}
