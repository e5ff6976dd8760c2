package import Buffers
import Glibc

/// Appends one node's rows to one series of one archive, each exactly once. Not thread-safe.
package final class ArchiveWriter {
    /// A producer numbers its rows in the order in which they are appended.
    package struct RowID {
        let producer: UInt64
        let number: UInt64

        package init(producer: UInt64, number: UInt64) { (self.producer, self.number) = (producer, number) }
    }

    package struct Row {
        let id: RowID
        let milliseconds: Int64
        /// Whole lines, or none.
        let line: Bytes

        package init(id: RowID, milliseconds: Int64, line: Bytes) {
            (self.id, self.milliseconds, self.line) = (id, milliseconds, line)
        }
    }

    private struct Current {
        let file: ArchiveFile
        let handle: FileHandle
        let day: Int64
        let dueAt: Int64
    }

    private static let day = ArchiveFileName.day
    private static let hour: Int64 = 3_600_000

    private let root: String
    private let archive: String
    private let series: ArchiveSeries
    private let node: String
    private let maxFileBytes: Int
    private let onSealed: (ArchiveFile) -> Void
    /// Locked for as long as the writer exists.
    private let checkpointFile: FileHandle
    private var checkpoint: Checkpoint
    /// By producer, the last row that was committed when the writer was opened.
    private let recovered: [UInt64: UInt64]
    private var current: Current?
    private let pending = OutputBuffer()

    /// Recovers from a crash.
    /// - Parameter onSealed: gets each plain file that is complete, also those of an earlier run.
    package init(
        _ series: ArchiveSeries, of archive: String, in store: ArchiveStore, node: String, maxFileBytes: Int,
        onSealed: @escaping (ArchiveFile) -> Void
    ) throws(ArchiveError) {
        root = store.own.root
        self.archive = archive
        self.series = series
        self.node = node
        self.maxFileBytes = maxFileBytes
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
        files.filter { $0.form == .open }.forEach(onSealed)
    }

    /// Returns when the rows are on the disk.
    /// - Parameter committed: the number of leading rows that are, also after an error.
    package func append(_ rows: [Row], committed: inout Int, now: Int64) throws(ArchiveError) {
        // Rows must not go into a file that somebody has deleted.
        if try current?.handle.status().st_nlink == 0 { current = nil }
        sealIfDue(now: now)
        while committed < rows.count {
            guard !isCommitted(rows[committed]), !rows[committed].line.isEmpty else {
                committed += 1
                continue
            }
            let day = rows[committed].milliseconds / Self.day
            if current?.day != day { seal() }
            let current = if let current { current } else { try startFile(at: rows[committed].milliseconds, now: now) }
            var (next, end) = (checkpoint, committed)
            pending.removeAll()
            while end < rows.count, rows[end].milliseconds / Self.day == day,
                next.fileSize + pending.count < maxFileBytes, !isCommitted(rows[end])
            {
                pending.append(rows[end].line)
                next.note(rows[end].id)
                end += 1
            }
            next.fileSize += pending.count
            try commit(next, to: current.handle)
            committed = end
            if checkpoint.fileSize >= maxFileBytes { seal() }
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
        guard let file = current.take()?.file else { return false }
        onSealed(file)
        return true
    }

    private func isCommitted(_ row: Row) -> Bool {
        !recovered.isEmpty && row.id.number <= recovered[row.id.producer] ?? 0
    }

    private func commit(_ next: Checkpoint, to file: FileHandle) throws(ArchiveError) {
        var next = next
        do throws(ArchiveError) {
            try file.write(pending.bytes, at: checkpoint.fileSize)
            try file.sync()
            try next.write(to: checkpointFile)
            checkpoint = next
        } catch {
            try file.truncate(to: checkpoint.fileSize)
            throw error
        }
    }

    /// The checkpoint names the file before it has a row.
    private func startFile(at milliseconds: Int64, now: Int64) throws(ArchiveError) -> Current {
        var next = checkpoint
        (next.fileNumber, next.fileSize) = (checkpoint.fileNumber + 1, 0)
        let name = ArchiveFileName(new: next.fileNumber, archive: archive, series: series, node: node, at: milliseconds)
        let file = ArchiveFile(name, .open, root: root)
        try Folder.make(file.folder)
        let handle = try FileHandle(file.path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW)
        try FileHandle(file.folder).sync()
        try next.write(to: checkpointFile)
        checkpoint = next
        let started = Current(
            file: file, handle: handle, day: milliseconds / Self.day, dueAt: (now / Self.hour + 1) * Self.hour)
        current = started
        return started
    }
}
