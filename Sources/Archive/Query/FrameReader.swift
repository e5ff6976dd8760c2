import Buffers
import Glibc
import RuleEngine

/// Opens files and adds the matching rows of their frames to a page. Confined to one thread.
final class FrameReader {
    struct OpenFile {
        let file: ArchiveFile
        let handle: FileHandle
        /// Those that may have a match, in the file's order.
        let frames: [Frame]
        let rows: Int
    }

    private static let foreignLines = "it has lines that are not rows of an archive"

    var page = ArchivePage()
    var matcher: RowMatcher
    private let statement: RowStatement?
    private let cache: IndexCache
    private let hidesPayloads: Bool
    private let decompressor: ZstdDecompressor
    private let (stored, lines, output) = (OutputBuffer(), OutputBuffer(), OutputBuffer())

    init(_ filter: ArchiveFilter, cache: IndexCache, hidesPayloads: Bool) throws(ArchiveError) {
        matcher = try RowMatcher(filter, hidesPayloads: hidesPayloads)
        (statement, decompressor) = (try RowStatement(filter), try ZstdDecompressor())
        (self.cache, self.hidesPayloads) = (cache, hidesPayloads)
        page.warnings = statement?.warnings ?? []
    }

    func report(_ problem: String, of file: ArchiveFile) {
        let sentence = "\(file.path) on \(file.node): \(problem)"
        if page.damage.count < 100, !page.damage.contains(sentence) { page.damage.append(sentence) }
    }

    /// Nil if the file is gone or, after a report, unreadable.
    func open(_ file: ArchiveFile) -> OpenFile? {
        do throws(ArchiveError) {
            let handle = try FileHandle(file.path)
            let entry = try cache.entry(of: handle, isFinished: file.isFinished, withFilters: matcher.usesFilters)
            if let damage = entry.damage { report(damage, of: file) }
            if entry.index.frames.contains(where: { $0.earliest > $0.latest }) { report(Self.foreignLines, of: file) }
            let frames = entry.index.frames.filter { matcher.mayMatch($0, of: entry.index) }
            page.statistics.skippedFrames += entry.index.frames.count - frames.count
            return OpenFile(file: file, handle: handle, frames: frames, rows: entry.index.nextFrame.firstRow)
        } catch {
            if error.code != ENOENT { report(error.description, of: file) }
            guard error.code == ENOENT, !file.isFinished else { return nil }
            var finished = file
            finished.isFinished = true
            return open(finished)
        }
    }

    /// - Parameter isWanted: asked for each row that matches the filter, before the SQL.
    /// - Returns: the bytes of the matches.
    func scan(_ frame: Frame, of open: OpenFile, where isWanted: (ArchivePosition) -> Bool) -> Int {
        do throws(ArchiveError) {
            try open.handle.read(frame.size, at: frame.offset, into: open.file.isFinished ? stored : lines)
            if open.file.isFinished { try decompressor.expand(stored.bytes, into: lines) }
        } catch {
            report("\(frame.rows) rows at byte \(frame.offset) are unreadable (\(error))", of: open.file)
            return 0
        }
        page.statistics.scannedFrames += 1
        page.statistics.scannedRows += frame.rows
        statement?.setNode(open.file.node)
        let (matcher, nodeMember) = (
            matcher, Array(#","node":""#.utf8) + ArchiveRow.escaped(open.file.node) + #""}"#.utf8
        )
        var position = ArchivePosition(
            time: 0, node: open.file.node, archive: open.file.archive, file: open.file.number, row: frame.firstRow - 1)
        var bytes = 0
        ArchiveRow.forEachLine(in: lines.bytes) { line in
            position.row += 1
            guard let row = ArchiveRow(line) else {
                return report(Self.foreignLines, of: open.file)
            }
            position.time = row.timestamp
            guard matcher.matches(row), isWanted(position), render(row, nodeMember, of: open.file) else { return }
            page.matches.append(.init(position: position, json: output.description))
            bytes += output.count
        }
        return bytes
    }

    /// - Returns: whether the row passes; its JSON is in `output` then.
    private func render(_ row: ArchiveRow, _ nodeMember: [UInt8], of file: ArchiveFile) -> Bool {
        output.removeAll()
        do throws(EvaluationError) {
            guard try statement?.evaluate(row, into: output) ?? true else { return false }
        } catch {
            // A condition on the payload does not apply to an event without one.
            if case .decodeJSON = error, row.payload.isEmpty { return false }
            if page.statistics.failedRows == 0 {
                page.warnings.append("the SQL failed for some rows, such as with \(error.name)")
            }
            page.statistics.failedRows += 1
            return false
        }
        guard statement?.hasSelection != true else { return true }
        var rest = row.line.dropLast()
        // The detail of a message has its properties, and that of a rule's own row anything.
        let isAboutClient = row.event.starts(with: "client.".utf8) || row.event.starts(with: "session.".utf8)
        for part in !hidesPayloads ? [] : isAboutClient ? [row.payload] : [row.payload, row.detail] {
            guard let start = part.baseAddress, let base = row.line.baseAddress else { continue }
            output.append(Bytes(rebasing: rest[..<(start - base)]))
            rest = rest[(start - base + part.count)...]
        }
        output.append(Bytes(rebasing: rest))
        output.append(nodeMember)
        do throws(EvaluationError) { try JSON.check(output.bytes) } catch {
            report("it has lines that are not JSON", of: file)
            return false
        }
        return true
    }
}
