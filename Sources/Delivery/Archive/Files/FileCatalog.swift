import Buffers
import Glibc
import Synchronization

/// Lists the files below a folder with their footers. It reads only the folders that have changed. Any thread.
package final class FileCatalog: Sendable {
    private struct Listing {
        let modifiedAt: Int64
        let names: [String]
        /// Of a node's folder, once they have been read.
        var files: [ListedFile]?
    }

    private struct State {
        var listings: [String: Listing] = [:]
        /// By path, the inode in which a search has found damage.
        var damaged: [String: UInt] = [:]
    }

    /// A folder's time of change is coarse, so it does not show a second change right after a listing.
    private static let settlingMilliseconds: Int64 = 2000

    package let root: String
    private let holdsCopies: Bool
    private let state = Mutex(State())

    /// - Parameter root: one archive, or a folder of archives.
    package init(root: String, holdsCopies: Bool = false) {
        self.root = root
        self.holdsCopies = holdsCopies
    }

    package func files() throws(ArchiveError) -> [ListedFile] {
        try state.withLock { state throws(ArchiveError) in
            var current: [String: Listing] = [:]
            let known = state.listings
            func names(_ path: String) throws(ArchiveError) -> [String] {
                current[path] = try Self.listing(of: path, known: known[path])
                return current[path]?.names ?? []
            }
            var files: [ListedFile] = []
            for folder in try NodeFolder.all(in: root, names: names) {
                let entries = try names(folder.path)
                let listed = current[folder.path]?.files ?? list(folder, entries, earlier: known[folder.path]?.files)
                current[folder.path]?.files = listed
                files += listed.compactMap { refreshed($0, damaged: &state.damaged) }
            }
            state.listings = current
            return files
        }
    }

    /// After a read error that has passed.
    func noteIntact(_ file: ArchiveFile) { state.withLock { $0.damaged[file.path] = nil } }

    /// From then on it is listed as damaged, until another file replaces it or it is found intact.
    package func noteDamage(of file: ArchiveFile) {
        guard file.form == .finished, let inode = Self.inode(of: file.path) else { return }
        state.withLock { $0.damaged[file.path] = inode }
    }

    private static func inode(of path: String) -> UInt? {
        var status = stat()
        return stat(path, &status) == 0 ? UInt(status.st_ino) : nil
    }

    private static func listing(of path: String, known: Listing?) throws(ArchiveError) -> Listing {
        var status = stat()
        let time =
            stat(path, &status) == 0
            ? Int64(status.st_mtim.tv_sec) * 1000 + Int64(status.st_mtim.tv_nsec / 1_000_000) : -1
        if let known, known.modifiedAt == time, time >= 0 { return known }
        let isSettled = abs(WallClock.microseconds / 1000 - time) > settlingMilliseconds
        return Listing(modifiedAt: isSettled ? time : -1, names: try Folder.names(in: path))
    }

    /// - Parameter earlier: their footers are not read again.
    private func list(_ folder: NodeFolder, _ names: [String], earlier: [ListedFile]?) -> [ListedFile] {
        let intact = Dictionary((earlier ?? []).filter { $0.entry.rows != nil }.map { ($0.file.name, $0.entry) }) { $1 }
        let markers = Dictionary(grouping: names.compactMap(UploadTarget.parse(markerFile:)), by: \.stem)
        return folder.files(among: names).compactMap { file in
            guard var entry = (file.form == .finished ? intact[file.name] : nil) ?? FileEntry(reading: file) else {
                return Self.finishedForm(of: file)
            }
            let uploads = markers[file.name.stem]?.map(\.marker) ?? []
            entry.isUploaded = !uploads.isEmpty
            return ListedFile(file: file, entry: entry, uploads: uploads)
        }
    }

    /// For a file that has been finished since its folder was listed.
    private static func finishedForm(of file: ArchiveFile) -> ListedFile? {
        var file = file
        file.form = .finished
        return FileEntry(reading: file).map { ListedFile(file: file, entry: $0) }
    }

    /// Adds what a folder's time of change does not show.
    private func refreshed(_ known: ListedFile, damaged: inout [String: UInt]) -> ListedFile? {
        var listed = known
        if known.file.form != .finished {
            let grown = FileEntry(reading: known.file).map { ListedFile(file: known.file, entry: $0) }
            guard let current = grown ?? Self.finishedForm(of: known.file) else { return nil }
            listed = current
        }
        if !damaged.isEmpty, let inode = damaged[listed.file.path] {
            if inode == Self.inode(of: listed.file.path) {
                listed.entry.isDamaged = true
            } else {
                damaged[listed.file.path] = nil
            }
        }
        listed.entry.isCopy = holdsCopies
        return listed
    }
}
