internal import Glibc

/// Lists a sink's files. It enters only directories that the path template can produce, and follows no link.
struct FileInventory {
    private let pattern: FilePattern
    /// Oldest first.
    private(set) var files: [StoredFile] = []
    /// Why directories could not be read; the list lacks their files.
    private(set) var errors: [FileError] = []

    init(_ pattern: FilePattern, below base: OpenDirectory) {
        self.pattern = pattern
        scan(base, at: [])
        files.sort {
            $0.status.modified == $1.status.modified ? $0.path < $1.path : $0.status.modified < $1.status.modified
        }
    }

    private mutating func scan(_ parent: OpenDirectory, at path: [String]) {
        do throws(FileError) {
            let directory = try parent.subdirectory(path.suffix(1))
            for name in try OpenDirectory.names(in: directory.descriptor) { try visit(name, in: directory, at: path) }
        } catch {
            errors.append(error)
        }
    }

    private mutating func visit(_ name: String, in directory: OpenDirectory, at path: [String]) throws(FileError) {
        if path.count < pattern.depth - 1 {
            guard pattern.matches(name, level: path.count), let status = try directory.status(of: name),
                status.st_mode & S_IFMT == S_IFDIR
            else { return }
            scan(directory, at: path + [name])
        } else if let kind = kind(of: name), let status = try directory.status(of: name),
            status.st_mode & S_IFMT == S_IFREG
        {
            files.append(StoredFile(directories: path, name: name, kind: kind, status: status))
        }
    }

    private func kind(of name: String) -> StoredFile.Kind? {
        if let plain = FileCompressor.plainName(ofTemporary: name), isRotated(plain) { return .temporary }
        if let plain = FileCompression.plainName(of: name), isRotated(plain) { return .compressed }
        if isRotated(name) { return .rotated }
        guard !Array(name.utf8).withUnsafeBytes(FileRotation.looksComplete) else { return nil }
        return pattern.matches(name, level: pattern.depth - 1) ? .appendable : nil
    }

    private func isRotated(_ name: String) -> Bool {
        FileRotation.originalName(of: name).map { pattern.matches($0, level: pattern.depth - 1) } ?? false
    }
}
