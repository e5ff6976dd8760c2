import Glibc

/// Deletes an archive's finished files, the oldest first.
package struct ArchiveRetention: Sendable {
    package struct Outcome {
        package var deletedFiles = 0
        /// Whether free space was below the floor, so that files had to go early, if there were any.
        package var wasShortOfSpace = false
    }

    package var maxAge: Duration?
    package var maxBytes: Int?
    /// Nil for 5 % of the file system, from 32 MiB, which lets the WAL recover, to 1 GiB.
    package var minFreeBytes: Int?

    package init() {}

    /// - Parameter now: milliseconds since 1970.
    package func apply(to directory: String, now: Int64) throws(ArchiveError) -> Outcome {
        let all = try ArchiveSummary.all(in: directory)
        var (total, outcome) = (all.reduce(0) { $0 + $1.bytes }, Outcome())
        for entry in all.filter(\.file.isFinished).sorted(by: { $0.latest < $1.latest }) {
            let isExpired = maxAge.map { Double(now) - Double(entry.latest) > $0 / .milliseconds(1) } ?? false
            if !isExpired, total <= maxBytes ?? .max {
                guard try isShortOfSpace(directory) else { return outcome }
                outcome.wasShortOfSpace = true
            }
            try Folder.remove(file: entry.file.finishedPath)
            // These fail, as they should, unless the folder is empty.
            if rmdir(entry.file.folder) == 0 { rmdir(Folder.parent(of: entry.file.folder)) }
            total -= entry.bytes
            outcome.deletedFiles += 1
        }
        if try isShortOfSpace(directory) { outcome.wasShortOfSpace = true }
        return outcome
    }

    package func isShortOfSpace(_ directory: String) throws(ArchiveError) -> Bool {
        var status = statvfs()
        guard statvfs(directory, &status) == 0 else { throw ArchiveError(failedTo: "examine \(directory)") }
        let (free, size) = (
            Double(status.f_bavail) * Double(status.f_frsize), Double(status.f_blocks) * Double(status.f_frsize)
        )
        return free < minFreeBytes.map(Double.init) ?? min(max(size / 20, Double(32 << 20)), Double(1 << 30))
    }
}
