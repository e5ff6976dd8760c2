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
    init?(_ file: ArchiveFile) throws(ArchiveError) {
        let handle: FileHandle
        do { handle = try FileHandle(file.path) } catch {
            guard error.code == ENOENT else { throw error }
            return nil
        }
        let (status, footer) = (try handle.status(), file.isFinished ? try FileIndex.Footer(handle) : nil)
        (self.file, bytes, rows, earliest) = (file, status.st_size, footer.map { Int($0.rows) }, footer?.earliest)
        latest = footer?.latest ?? Int64(status.st_mtim.tv_sec) * 1000
    }

    package static func all(in directory: String) throws(ArchiveError) -> [ArchiveSummary] {
        try ArchiveFile.all(in: directory).map { file throws(ArchiveError) in try ArchiveSummary(file) }.compactMap {
            $0
        }
    }
}
