import Glibc

/// What a file's size and footer say.
package struct ArchiveSummary: Sendable {
    package let file: ArchiveFile
    package let bytes: Int
    /// Nil for an open file or one whose index is damaged, like the next.
    package let rows: Int?
    package let earliest: Int64?
    /// Without an index, the time of the last change.
    package let latest: Int64

    /// Nil if the file has just been finished or deleted.
    init?(_ file: ArchiveFile) {
        var status = stat()
        guard stat(file.path, &status) == 0 else { return nil }
        // A file that cannot be read still counts, and is still deleted in time. Queries name it.
        let footer = file.isFinished ? try? FileIndex.Footer(FileHandle(file.path)) : nil
        (self.file, bytes, rows, earliest) = (file, status.st_size, footer.map { Int($0.rows) }, footer?.earliest)
        latest = footer?.latest ?? Int64(status.st_mtim.tv_sec) * 1000
    }

    package static func all(in directory: String) throws(ArchiveError) -> [ArchiveSummary] {
        try ArchiveFile.all(in: directory).compactMap(ArchiveSummary.init)
    }
}
