import Synchronization

/// A node's archive folders: its own files below `archive/`, and other nodes' files below `archive-copies/`. Creating it
/// reads nothing. Any thread.
package final class ArchiveStore: Sendable {
    /// What retention has to know of the nodes whose files are copied here.
    package struct Origins: Sendable, Equatable {
        /// The files that members of the cluster list as their own.
        package var listed: Set<ArchiveFileName> = []
        /// By node and archive.
        package var states: [String: [String: ArchiveState]] = [:]

        package init() {}
    }

    package let own: FileCatalog
    package let copies: FileCatalog
    package let indexes = IndexCache()
    private let knownOrigins = Mutex<Origins?>(nil)
    private let ends = Mutex<[String: RowMark]>([:])

    package init(dataDirectory: String) {
        own = FileCatalog(root: dataDirectory + "/archive")
        copies = FileCatalog(root: dataDirectory + "/archive-copies", holdsCopies: true)
    }

    /// For a folder of files, without a node: one archive, or a folder of archives.
    package init(folder: String) {
        own = FileCatalog(root: folder)
        copies = FileCatalog(root: folder + "/.no-copies")
    }

    /// Nil until the node knows its cluster. No copy expires before that.
    package var origins: Origins? {
        get { knownOrigins.withLock { $0 } }
        set { knownOrigins.withLock { $0 = newValue } }
    }

    /// Follows the last row that this node has committed to the archive; nil until its writer has been opened.
    package func end(of archive: String) -> RowMark? { ends.withLock { $0[archive] } }

    func setEnd(_ end: RowMark, of archive: String) { ends.withLock { $0[archive] = end } }

    package func directory(of archive: String) -> String { "\(own.root)/\(ArchiveFileName.encoded(archive))" }

    /// The own files, then the copies. Of two with one name, it lists the higher version.
    package func files() throws(ArchiveError) -> [ListedFile] {
        var files = try own.files()
        let copied = try copies.files()
        guard !copied.isEmpty else { return files }
        let places = Dictionary(files.enumerated().map { ($1.file.name, $0) }) { $1 }
        for copy in copied {
            guard let place = places[copy.file.name] else {
                files.append(copy)
                continue
            }
            if copy.entry.version > files[place].entry.version { files[place] = copy }
        }
        return files
    }

    /// By archive. Read them after ``files()``: a state is saved before the deletions that it accounts for.
    package func states() throws(ArchiveError) -> [String: ArchiveState] {
        var states: [String: ArchiveState] = [:]
        for name in try Folder.names(in: own.root) where try Folder.names(in: "\(own.root)/\(name)").contains(".state")
        {
            states[ArchiveFileName.decoded(name)] = try ArchiveState(in: "\(own.root)/\(name)")
        }
        return states
    }

    func noteIntact(_ file: ArchiveFile) { for catalog in [own, copies] { catalog.noteIntact(file) } }

    package func noteDamage(of listed: ListedFile) { (listed.entry.isCopy ? copies : own).noteDamage(of: listed.file) }
}
