import Glibc
import Synchronization

/// The indexes of the last files that were searched, so that the next page does not read or rebuild them. Any thread.
package final class IndexCache: Sendable {
    struct Entry {
        /// Changes when the file is replaced, or, for a finished one, changed.
        var identity: [Int]
        var index: FileIndex
        var hasFilters: Bool
        var damage: String?
    }

    private static let capacity = 16

    private let entries = Mutex<[(path: String, entry: Entry)]>([])

    package init() {}

    func entry(of file: FileHandle, isFinished: Bool, withFilters: Bool) throws(ArchiveError) -> Entry {
        let status = try file.status()
        let identity =
            [Int(truncatingIfNeeded: status.st_ino)]
            + (isFinished ? [status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec] : [])
        let known = entries.withLock { $0.first { $0.path == file.path && $0.entry.identity == identity }?.entry }
        if let known, isFinished, known.hasFilters || !withFilters { return known }
        var entry = known ?? Entry(identity: identity, index: FileIndex(), hasFilters: false)
        if !isFinished {
            try FrameScanner.extend(&entry.index, plain: file)
        } else if let index = try FileIndex.read(file, withFilters: withFilters) {
            (entry.index, entry.hasFilters) = (index, withFilters)
        } else {
            let (index, damaged) = try FrameScanner.rebuild(compressed: file)
            (entry.index, entry.hasFilters) = (index, true)
            entry.damage =
                "its index is missing or damaged, so it was scanned"
                + (damaged > 0 ? "; \(damaged) bytes are unreadable" : "")
        }
        entries.withLock { $0 = ($0.filter { $0.path != file.path } + [(file.path, entry)]).suffix(Self.capacity) }
        return entry
    }
}
