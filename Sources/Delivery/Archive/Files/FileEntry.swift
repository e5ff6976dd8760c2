import Glibc

/// What nodes tell each other about a file. It is encoded as one line, because lists of them are long.
package struct FileEntry: Sendable, Hashable, Codable {
    package let name: ArchiveFileName
    package internal(set) var form: ArchiveFile.Form
    /// On disk.
    package internal(set) var bytes = 0
    /// Of an unfinished file: the bytes of its committed lines.
    package internal(set) var length = 0
    /// Nil without a readable index. The next two are estimates then.
    package internal(set) var rows: Int?
    package internal(set) var earliest: Int64
    package internal(set) var latest: Int64
    /// It is not in its own node's archive folder.
    package internal(set) var isCopy = false
    package internal(set) var isDamaged = false
    /// It has been uploaded to some bucket.
    package internal(set) var isUploaded = false

    /// For a file of which only the name is known.
    init(_ name: ArchiveFileName, _ form: ArchiveFile.Form) {
        self.name = name
        self.form = form
        earliest = name.start
        latest = name.dayStart + ArchiveFileName.day - 1
    }

    /// For an object of which only the name and the size are known.
    init(object name: ArchiveFileName, bytes: Int) {
        self.init(name, .finished)
        self.bytes = bytes
        isUploaded = true
    }

    /// Nil if the file has just been finished or deleted.
    init?(reading file: ArchiveFile) {
        var status = stat()
        guard stat(file.path, &status) == 0 else { return nil }
        self.init(file.name, file.form)
        bytes = status.st_size
        latest = Int64(status.st_mtim.tv_sec) * 1000 + Int64(status.st_mtim.tv_nsec / 1_000_000)
        // A file that cannot be read still counts, and is still deleted in time. Queries name it.
        switch form {
        case .open, .partial: length = (try? Self.committedLength(of: file)) ?? 0
        case .finished:
            isDamaged = true
            if let footer = try? FileIndex.Footer(FileHandle(file.path)) { adopt(footer) }
        }
    }

    /// The bytes of the lines that a crash or a failed write would not take back.
    private static func committedLength(of file: ArchiveFile) throws(ArchiveError) -> Int {
        let handle = try FileHandle(file.path)
        // The size is read first: the checkpoint names a file before it has a row.
        let size = try handle.size()
        let limit = min(size, (file.form == .open ? Checkpoint.committedSize(of: file) : nil) ?? size)
        return try file.isPlain(handle) ? limit : ChunkedFile.end(of: handle, limit: limit).length
    }

    mutating func adopt(_ footer: FileIndex.Footer) {
        rows = Int(footer.rows)
        earliest = footer.earliest
        latest = footer.latest
        isDamaged = false
    }

    /// Of two files with one name, the one with the higher version has all rows of the other, or is intact.
    package var version: Int { form != .finished ? length : isDamaged ? .max - 1 : .max }

    /// No row of it is outside.
    package var bounds: (earliest: Int64, latest: Int64) {
        rows != nil ? (earliest, latest) : (name.dayStart, name.dayStart + ArchiveFileName.day - 1)
    }

    package init(from decoder: any Decoder) throws {
        let parts = try String(from: decoder).split(separator: " ", maxSplits: 7)
        let numbers = parts.dropLast().compactMap { Int($0) }
        guard numbers.count == 7, (0..<1 << 48).contains(numbers[1]), numbers[2] >= 0,
            let name = ArchiveFileName(parts[7]),
            let form = ArchiveFile.Form(rawValue: numbers[0])
        else { throw ArchiveError("a file entry is malformed") }
        self.init(name, form)
        bytes = numbers[1]
        length = numbers[2]
        rows = numbers[3] < 0 ? nil : numbers[3]
        earliest = Int64(numbers[4])
        latest = Int64(numbers[5])
        isCopy = numbers[6] & 1 != 0
        isDamaged = numbers[6] & 2 != 0
        isUploaded = numbers[6] & 4 != 0
    }

    package func encode(to encoder: any Encoder) throws {
        let flags = (isCopy ? 1 : 0) | (isDamaged ? 2 : 0) | (isUploaded ? 4 : 0)
        try "\(form.rawValue) \(bytes) \(length) \(rows ?? -1) \(earliest) \(latest) \(flags) \(name)".encode(
            to: encoder)
    }
}

/// A file on this node with its entry.
package struct ListedFile: Sendable {
    package let file: ArchiveFile
    package internal(set) var entry: FileEntry
    /// The ``UploadTarget/marker`` of each place that has it.
    var uploads: [String] = []
}
