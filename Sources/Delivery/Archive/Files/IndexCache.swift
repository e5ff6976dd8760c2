import Synchronization

/// The indexes of files that were searched, so that the next search does not read, fetch or rebuild them. Any thread.
package final class IndexCache: Sendable {
    struct Entry {
        /// See ``ByteSource/identity(isFinished:)``.
        var identity: [Int]
        var footer: FileIndex.Footer?
        /// Whether ``index`` has been read.
        var hasIndex = false
        var index = FileIndex()
        var hasFilters = false
        var damage: String?
        /// See ``ChunkedFile/isPlain(_:)``.
        var isPlain = false
        var progress = FrameScanner.Progress()

        var bytes: Int { 512 + index.filters.count + index.frames.count * MemoryLayout<Frame>.stride }
    }

    /// A search reads the files in order, so evicting the oldest entry would leave no hit in a large archive.
    private struct Shelf {
        let maxBytes: Int
        var entries: [String: Entry] = [:]
        var bytes = 0

        mutating func store(_ entry: Entry, at path: String) {
            bytes -= entries.removeValue(forKey: path)?.bytes ?? 0
            while bytes + entry.bytes > maxBytes, let victim = entries.randomElement()?.key {
                bytes -= entries.removeValue(forKey: victim)?.bytes ?? 0
            }
            entries[path] = entry
            bytes += entry.bytes
        }
    }

    /// For files on disk, and for objects.
    private let shelves = Mutex([Shelf(maxBytes: 16 << 20), Shelf(maxBytes: 256 << 20)])

    package init() {}

    /// Nil if it is damaged.
    func footer(of file: any ByteSource) throws(ArchiveError) -> FileIndex.Footer? {
        var entry = try known(file, isFinished: true)
        guard entry.footer == nil, !entry.hasIndex else { return entry.footer }
        entry.footer = try FileIndex.Footer(file)
        store(entry, of: file)
        return entry.footer
    }

    func entry(of file: any ByteSource, _ form: ArchiveFile.Form, withFilters: Bool) throws(ArchiveError) -> Entry {
        var entry = try known(file, isFinished: form == .finished)
        switch form {
        case .open where try ChunkedFile.isPlain(file):
            entry.isPlain = true
            try FrameScanner.extend(&entry.index, plain: file)
        case .open, .partial:
            if try FrameScanner.extend(&entry.index, &entry.progress, chunked: file) { break }
            // It is not cached, since the file grows.
            let (index, damaged) = try FrameScanner.rebuild(compressed: file)
            entry.index = index
            entry.damage = damaged > 0 ? "\(damaged) bytes are unreadable" : nil
            return entry
        case .finished where entry.hasIndex && (entry.hasFilters || !withFilters): return entry
        case .finished:
            if let index = try FileIndex.read(file, withFilters: withFilters, footer: entry.footer) {
                (entry.index, entry.hasFilters) = (index, withFilters)
            } else {
                let (index, damaged) = try FrameScanner.rebuild(compressed: file)
                (entry.index, entry.hasFilters) = (index, true)
                entry.damage =
                    "its index is missing or damaged, so it was scanned"
                    + (damaged > 0 ? "; \(damaged) bytes are unreadable" : "")
            }
        }
        entry.hasIndex = true
        store(entry, of: file)
        return entry
    }

    private func known(_ file: any ByteSource, isFinished: Bool) throws(ArchiveError) -> Entry {
        let identity = try file.identity(isFinished: isFinished)
        let (shelf, path) = (file.isRemote ? 1 : 0, file.path)
        return shelves.withLock { $0[shelf].entries[path] }.flatMap { $0.identity == identity ? $0 : nil }
            ?? Entry(identity: identity)
    }

    private func store(_ entry: Entry, of file: any ByteSource) {
        let (shelf, path) = (file.isRemote ? 1 : 0, file.path)
        shelves.withLock { $0[shelf].store(entry, at: path) }
    }
}
