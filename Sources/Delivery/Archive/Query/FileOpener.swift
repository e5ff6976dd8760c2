import Glibc

/// Finds and opens the files of one search, and collects what is wrong with them. Confined to one thread.
final class FileOpener {
    struct OpenFile {
        let name: ArchiveFileName
        let isCompressed: Bool
        let source: any ByteSource
        /// Those that may have a match, in the file's order.
        let frames: [Frame]
        let rows: Int
        /// Where it has its ``FileCounts``.
        let counts: Range<Int>?
        let local: ListedFile?
    }

    static let foreignLines = "it has lines that are not archive rows"

    /// Without matches.
    var page = ArchivePage()
    private let sources: SearchSources
    /// By archive. After a failure of the whole bucket, its other objects are not tried.
    private var storages: [String: Result<any ObjectStorage, ArchiveError>] = [:]
    private var objects: [RemoteObject] = []
    private(set) var failedObjects: Set<ArchiveFileName> = []

    init(_ sources: SearchSources) { self.sources = sources }

    var fetchedBytes: Int { objects.reduce(0) { $0 + $1.fetchedBytes } }

    /// The files that their date and their footer do not exclude.
    func candidates(_ filter: ArchiveFilter) throws(ArchiveError) -> [SearchedFile] {
        var listed = try sources.scope == nil ? sources.store.own.files() : sources.store.files()
        if let scope = sources.scope {
            let known = Dictionary(listed.map { ($0.file.name, $0) }) { $1 }
            listed = scope.files.compactMap { known[$0] }
            page.moved += scope.files.filter { known[$0] == nil }
        }
        return
            (listed.map { SearchedFile(entry: $0.entry, local: $0) }
            + (sources.scope?.objects ?? []).map {
                SearchedFile(entry: FileEntry(object: $0.name, bytes: $0.bytes), local: nil)
            })
            .filter { filter.mayMatch($0.entry) }
    }

    /// Reads an object's footer, which narrows its period.
    /// - Returns: false if it is gone or, after a report, unreadable.
    func resolve(_ file: inout SearchedFile) -> Bool {
        do throws(ArchiveError) {
            if let footer = try sources.store.indexes.footer(of: object(file.entry)) { file.entry.adopt(footer) }
            return true
        } catch {
            report(error, of: file.entry.name, local: nil)
            return false
        }
    }

    /// Nil if the file is gone or, after a report, unreadable.
    /// - Parameter rows: the result has only frames with these rows, and at most `maxFrames`.
    func open(_ file: SearchedFile, _ matcher: RowMatcher, rows: Range<Int> = 0..<Int.max, maxFrames: Int = .max)
        -> OpenFile?
    {
        let name = file.entry.name
        do throws(ArchiveError) {
            let source: any ByteSource =
                if let local = file.local { try FileHandle(local.file.path) } else { try object(file.entry) }
            let known = try sources.store.indexes.entry(of: source, file.entry.form, withFilters: matcher.usesFilters)
            if let damage = known.damage { report(damage: damage, of: name, local: file.local) }
            if known.index.frames.contains(where: { $0.earliest > $0.latest }) {
                report(damage: Self.foreignLines, of: name, local: file.local)
            }
            var frames: [Frame] = []
            for frame in known.index.frames where rows.overlaps(frame.firstRow..<frame.firstRow + frame.rows) {
                if matcher.mayMatch(frame, of: known.index) { frames.append(frame) }
                if frames.count == maxFrames { break }
            }
            page.statistics.skippedFrames += known.index.frames.count - frames.count
            (source as? RemoteObject)?.expect(frames)
            return OpenFile(
                name: name, isCompressed: !known.isPlain, source: source, frames: frames,
                rows: known.index.nextFrame.firstRow, counts: known.index.counts, local: file.local)
        } catch {
            guard error.isMissing, let local = file.local, local.file.form != .finished else {
                report(error, of: name, local: file.local)
                return nil
            }
            var finished = ListedFile(file: ArchiveFile(name, .finished, folder: local.file.folder), entry: local.entry)
            finished.entry.form = .finished
            return open(SearchedFile(entry: finished.entry, local: finished), matcher, rows: rows, maxFrames: maxFrames)
        }
    }

    private func object(_ entry: FileEntry) throws(ArchiveError) -> RemoteObject {
        let archive = entry.name.archive
        guard let target = sources.targets[archive] else {
            throw ArchiveError(ofBucket: "the archive is not open on this node")
        }
        let storage = storages[archive] ?? Result { () throws(ArchiveError) in try sources.connect(target) }
        storages[archive] = storage
        let object = RemoteObject(entry, in: target, storage: try storage.get())
        objects.append(object)
        return object
    }

    /// Whether a read of the file is worth trying.
    func isReachable(_ file: OpenFile) -> Bool {
        guard file.local == nil else { return true }
        if case .failure = storages[file.name.archive] { return false }
        return !failedObjects.contains(file.name)
    }

    // MARK: Problems

    /// For a read that has failed, which says nothing about the file's content.
    func report(_ error: ArchiveError, of name: ArchiveFileName, local: ListedFile?) {
        guard !error.isMissing else { return page.moved.append(name) }
        if let local {
            return error.code == EIO || error.code == 0
                ? report(damage: error.description, of: name, local: local)
                : add("\(local.file.path) cannot be read: \(error)", name)
        }
        guard error.concernsBucket else {
            failedObjects.insert(name)
            return add("\(location(of: name)) cannot be read: \(error)", name)
        }
        storages[name.archive] = .failure(error)
        add("the uploaded files of \(name.archive) cannot be read: \(error)", name)
    }

    func report(damage: String, of name: ArchiveFileName, local: ListedFile?) {
        let place = local?.file.path ?? location(of: name)
        let isCopy = local?.entry.isCopy ?? true
        if let local, !page.unreadable.contains(name) { sources.store.noteDamage(of: local) }
        add("\(place) \(isCopy ? "from" : "on") \(name.node): \(damage)", name)
    }

    private func location(of name: ArchiveFileName) -> String {
        sources.targets[name.archive]?.location(of: name) ?? name.description
    }

    private func add(_ sentence: String, _ name: ArchiveFileName) {
        if !page.unreadable.contains(name) { page.unreadable.append(name) }
        if page.damage.count < 100, !page.damage.contains(sentence) { page.damage.append(sentence) }
    }
}
