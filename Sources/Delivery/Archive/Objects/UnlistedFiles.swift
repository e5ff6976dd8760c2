import Glibc

/// Consecutive files that a node has written, and that neither a disk nor a bucket's listing has. Somebody may have deleted
/// them, or the listing may be incomplete. [ADR-0052]
package struct UnlistedFiles: Hashable, Sendable {
    /// With a size, the name of the only file. Otherwise their names are unknown, and this one sorts just before them.
    let name: ArchiveFileName
    let bytes: Int?
    /// The date of their last row.
    let lastDate: String

    init?(_ hole: FileLedger.Hole, of record: CoverageRecord, _ series: ArchiveSeries) {
        guard !record.archive.isEmpty, !record.node.isEmpty else { return nil }
        name = ArchiveFileName(
            new: hole.file == nil ? max(0, hole.number - 1) : hole.number, archive: record.archive, series: series,
            node: record.node, at: hole.file?.start ?? hole.gap.since ?? 0)
        bytes = hole.file?.bytes
        lastDate = ArchiveFileName.date(hole.gap.until ?? .max)
    }

    /// Asks for the object by its key.
    /// - Returns: the object or none; nil if that cannot tell.
    func probe(_ target: UploadTarget, _ storage: any ObjectStorage) throws(ArchiveError) -> [FileEntry]? {
        guard let bytes else { return nil }
        do { _ = try storage.read(target.key(of: name), 0..<1) } catch {
            // An access key that may list only below a prefix is denied a missing object.
            guard error.isMissing || error.code == EACCES else { throw error }
            return error.isMissing ? [] : nil
        }
        return [FileEntry(object: name, bytes: bytes)]
    }
}
