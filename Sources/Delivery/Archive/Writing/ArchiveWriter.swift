package import Buffers
import Glibc
import RowQueue

/// Appends one node's rows to one series of one archive, each exactly once. Not thread-safe.
package final class ArchiveWriter {
    package struct Row {
        let id: RowID
        let milliseconds: Int64
        /// A ``PackedRow``, or whole lines, or nothing.
        let content: Bytes
        let isPacked: Bool

        package init(id: RowID, milliseconds: Int64, content: Bytes, isPacked: Bool) {
            self.id = id
            self.milliseconds = milliseconds
            self.content = content
            self.isPacked = isPacked
        }
    }

    /// A file is sealed when it reaches either.
    package struct Limits: Sendable {
        /// The bytes of its lines.
        let length: Int
        /// Its bytes on disk.
        let size: Int

        package init(length: Int, size: Int = .max) {
            self.length = length
            self.size = size
        }
    }

    private struct Current {
        let file: ArchiveFile
        let handle: FileHandle
        let encoder: FrameEncoder
        let day: Int64
        let dueAt: Int64
    }

    private static let day = ArchiveFileName.day
    private static let hour: Int64 = 3_600_000

    private let store: ArchiveStore
    private let archive: String
    private let series: ArchiveSeries
    private let node: String
    private let limits: Limits
    private let onSealed: (SealedFile) -> Void
    /// Locked for as long as the writer exists.
    private let checkpointFile: FileHandle
    private var checkpoint: Checkpoint
    /// By producer, the last row that was committed when the writer was opened.
    private let recovered: [UInt64: UInt64]
    private var current: Current?
    /// Follows the last committed row.
    private var end = RowMark.beginning

    /// Recovers from a crash.
    /// - Parameter onSealed: gets each open file that is complete, also those of an earlier run.
    package init(
        _ series: ArchiveSeries, of archive: String, in store: ArchiveStore, node: String, limits: Limits,
        onSealed: @escaping (SealedFile) -> Void
    ) throws(ArchiveError) {
        self.store = store
        self.archive = archive
        self.series = series
        self.node = node
        self.limits = limits
        self.onSealed = onSealed
        let directory = store.directory(of: archive) + series.subfolder
        try Folder.make(directory)
        checkpointFile = try FileHandle(directory + "/.checkpoint", O_RDWR | O_CREAT)
        guard flock(checkpointFile.descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw ArchiveError("\(directory) is in use by another archive")
        }
        try Checkpoint.allocate(checkpointFile)
        try FileHandle(directory).sync()
        let stored = try Checkpoint.read(checkpointFile)
        checkpoint = stored ?? Checkpoint()
        recovered = Dictionary(checkpoint.lastRows.map { ($0.producer, $0.number) }) { $1 }
        let files = try NodeFolder.all(in: store.directory(of: archive), names: Folder.names)
            .filter { $0.series == series && $0.node == node }
            .map { folder throws(ArchiveError) in
                folder.files(among: try Folder.names(in: folder.path), includesLeftovers: true)
            }.flatMap(\.self)
        for file in files where file.form == .open && file.name.number == stored?.fileNumber {
            let handle = try FileHandle(file.path, O_RDWR)
            try handle.truncate(to: min(handle.status().st_size, checkpoint.fileSize))
            try handle.sync()
        }
        checkpoint.fileNumber = max(checkpoint.fileNumber, files.map(\.name.number).max() ?? 0)
        let start = files.first { $0.name.number == checkpoint.fileNumber }?.name.start ?? WallClock.microseconds / 1000
        advance(to: RowMark(start: start, number: checkpoint.fileNumber, row: RowMark.endOfFile))
        for file in files where file.form == .open { onSealed(SealedFile(file: file)) }
    }

    /// Returns when the rows are on the disk.
    /// - Parameter committed: the number of leading rows that are, also after an error.
    package func append(_ rows: [Row], committed: inout Int, now: Int64) throws(ArchiveError) {
        // Rows must not go into a file that somebody has deleted.
        if try current?.handle.status().st_nlink == 0 { current = nil }
        sealIfDue(now: now)
        while committed < rows.count {
            guard !isCommitted(rows[committed]), !rows[committed].content.isEmpty else {
                committed += 1
                continue
            }
            let day = rows[committed].milliseconds / Self.day
            if current?.day != day { seal() }
            let current = if let current { current } else { try startFile(at: rows[committed].milliseconds, now: now) }
            committed += try commit(rows[committed...], to: current)
            if isFull(current) { seal() }
        }
    }

    /// Ends the open file at the full hour.
    /// - Returns: when that is due, in milliseconds since 1970; nil without an open file.
    @discardableResult
    package func sealIfDue(now: Int64) -> Int64? {
        if let current, now >= current.dueAt { seal() }
        return current?.dueAt
    }

    /// - Returns: whether there was an open file.
    @discardableResult
    package func seal() -> Bool {
        guard let current = current.take() else { return false }
        var sealed = SealedFile(file: current.file)
        // If this fails, the finisher compresses the file again, and reports its own failure.
        if current.encoder.isWorthKeeping, (try? current.encoder.appendEnd()) != nil {
            sealed.end = (checkpoint.fileSize, Array(current.encoder.output.bytes))
        }
        advance(to: end.at(row: RowMark.endOfFile))
        onSealed(sealed)
        return true
    }

    private func advance(to mark: RowMark) {
        end = mark
        if series == .rows { store.setEnd(mark, of: archive) }
    }

    private func isFull(_ file: Current) -> Bool {
        file.encoder.length >= limits.length || checkpoint.fileSize + file.encoder.output.count >= limits.size
    }

    private func isCommitted(_ row: Row) -> Bool {
        !recovered.isEmpty && row.id.number <= recovered[row.id.producer] ?? 0
    }

    /// Writes the first rows as one chunk, as far as they belong in the file.
    /// - Returns: their number.
    private func commit(_ rows: ArraySlice<Row>, to file: Current) throws(ArchiveError) -> Int {
        let encoder = file.encoder
        let length = encoder.length
        var next = checkpoint
        var count = 0
        var lines = 0
        do throws(ArchiveError) {
            for row in rows {
                guard count == 0 || row.milliseconds / Self.day == file.day && !isFull(file) && !isCommitted(row) else {
                    break
                }
                if row.isPacked, let packed = PackedRow.unpack(row.content)?.row {
                    try encoder.add(packed)
                    lines += 1
                } else {
                    try encoder.add(lines: row.content)
                    ArchiveRow.forEachLine(in: row.content) { _ in lines += 1 }
                }
                next.note(row.id)
                count += 1
            }
            try encoder.endChunk()
            try file.handle.write(encoder.output.bytes, at: checkpoint.fileSize)
            try file.handle.sync()
            next.fileSize += encoder.output.count
            try next.write(to: checkpointFile)
        } catch {
            encoder.rewind(to: length)
            try file.handle.truncate(to: checkpoint.fileSize)
            throw error
        }
        checkpoint = next
        encoder.output.removeAll()
        advance(to: end.at(row: end.row + lines))
        return count
    }

    /// The checkpoint names the file before it has a row.
    private func startFile(at milliseconds: Int64, now: Int64) throws(ArchiveError) -> Current {
        let encoder = try FrameEncoder(FileIndexer(series))
        var next = checkpoint
        (next.fileNumber, next.fileSize) = (checkpoint.fileNumber + 1, 0)
        let name = ArchiveFileName(new: next.fileNumber, archive: archive, series: series, node: node, at: milliseconds)
        let file = ArchiveFile(name, .open, root: store.own.root)
        try Folder.make(file.folder)
        let handle = try FileHandle(file.path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW)
        try FileHandle(file.folder).sync()
        try next.write(to: checkpointFile)
        checkpoint = next
        let started = Current(
            file: file, handle: handle, encoder: encoder, day: milliseconds / Self.day,
            dueAt: (now / Self.hour + 1) * Self.hour)
        current = started
        advance(to: RowMark(name, row: 0))
        return started
    }
}
