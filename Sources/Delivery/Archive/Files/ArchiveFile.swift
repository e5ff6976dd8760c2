import Buffers

/// A file on this node's disk. Its other forms and its markers are hidden files with the same stem.
package struct ArchiveFile: Sendable {
    package enum Form: Int, Sendable {
        /// A ``ChunkedFile`` that its node is appending to, or has yet to finish.
        case open
        /// The first rows of another node's open file; see ``PartialCopy``.
        case partial
        /// With its index. It never changes.
        case finished
    }

    package let name: ArchiveFileName
    package internal(set) var form: Form
    let folder: String

    init(_ name: ArchiveFileName, _ form: Form, folder: String) {
        self.name = name
        self.form = form
        self.folder = folder
    }

    init(_ name: ArchiveFileName, _ form: Form, root: String) {
        self.init(name, form, folder: "\(root)/\(name.folder)")
    }

    package var path: String { path(as: form) }
    var temporaryPath: String { hiddenPath("tmp") }

    func path(as form: Form) -> String {
        switch form {
        case .open: hiddenPath("open")
        case .partial: hiddenPath("part")
        case .finished: "\(folder)/\(name.stem)\(name.series.suffix)"
        }
    }

    /// See ``ChunkedFile/isPlain(_:)``. A copy never is.
    func isPlain(_ handle: FileHandle) throws(ArchiveError) -> Bool {
        guard form == .open else { return false }
        return try ChunkedFile.isPlain(handle)
    }

    func hiddenPath(_ suffix: String) -> String { "\(folder)/.\(name.stem).\(suffix)" }

    /// Deletes all its forms and markers, the finished form last, and its folders if that leaves them empty.
    package func delete() throws(ArchiveError) {
        for entry in try Folder.names(in: folder) where entry.hasPrefix(".\(name.stem).") {
            try Folder.remove(file: "\(folder)/\(entry)")
        }
        try Folder.remove(file: path(as: .finished))
        if Folder.removeIfEmpty(folder) { Folder.removeIfEmpty(parentFolder(of: folder)) }
    }

    /// The files of one archive, or of all archives in a folder, by date, node and number.
    package static func all(in directory: String, series: ArchiveSeries = .rows) throws(ArchiveError) -> [ArchiveFile] {
        try NodeFolder.all(in: directory, names: Folder.names).filter { $0.series == series }.map {
            folder throws(ArchiveError) in folder.files(among: try Folder.names(in: folder.path))
        }.flatMap(\.self)
    }
}

/// The folder with one node's files of one day.
struct NodeFolder {
    let path: String
    let archive: String
    let series: ArchiveSeries
    let date: Substring
    let node: String

    /// - Parameters:
    ///   - directory: one archive, or a folder of archives.
    ///   - names: lists a folder.
    static func all(in directory: String, names: (String) throws(ArchiveError) -> [String]) throws(ArchiveError)
        -> [NodeFolder]
    {
        let top = try names(directory)
        let isArchive = top.contains { $0.hasPrefix("date=") || $0 == ArchiveSeries.traceFolder }
        var folders: [NodeFolder] = []
        for path in isArchive ? [directory] : top.map({ "\(directory)/\($0)" }) {
            let archive = ArchiveFileName.decoded(path.split(separator: "/").last ?? "")
            for series in ArchiveSeries.allCases {
                for day in try names(path + series.subfolder) where day.hasPrefix("date=") {
                    let dayPath = "\(path)\(series.subfolder)/\(day)"
                    folders += try names(dayPath).filter { $0.hasPrefix("node=") }.map {
                        NodeFolder(
                            path: "\(dayPath)/\($0)", archive: archive, series: series, date: day.dropFirst(5),
                            node: ArchiveFileName.decoded($0.dropFirst(5)))
                    }
                }
            }
        }
        return folders
    }

    /// By number.
    /// - Parameter includesLeftovers: whether to list other forms of a finished file.
    func files(among names: [String], includesLeftovers: Bool = false) -> [ArchiveFile] {
        let found = names.compactMap(file)
        let finished = Set(found.filter { $0.form == .finished }.map(\.name))
        return found.filter { $0.form == .finished || includesLeftovers || !finished.contains($0.name) }
            .sorted { $0.name.number < $1.name.number }
    }

    private func file(_ entry: String) -> ArchiveFile? {
        let form: ArchiveFile.Form
        if !entry.hasPrefix("."), entry.hasSuffix(series.suffix) {
            form = .finished
        } else if entry.hasPrefix("."), entry.hasSuffix(".open") || entry.hasSuffix(".part") {
            form = entry.hasSuffix(".open") ? .open : .partial
        } else {
            return nil
        }
        let stem = form == .finished ? entry.dropLast(series.suffix.count) : entry.dropFirst().dropLast(5)
        return ArchiveFileName(archive: archive, series: series, date: date, node: node, stem: String(stem)).map {
            ArchiveFile($0, form, folder: path)
        }
    }
}
