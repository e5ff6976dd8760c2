internal import Glibc

/// Tells failures to open one path from failures of the whole disk, and reports each such path once.
struct FileObstacles {
    private var reported: Set<String> = []
    private static let maxReported = 1000
    private static let errorNumbers = [ELOOP, ENOTDIR, EISDIR, ENAMETOOLONG, EINVAL, ENXIO, EACCES, EPERM, EBUSY]

    /// Marks the error as an obstacle if it concerns this path alone. It is reported from the third attempt on, because
    /// another sink may be about to close the file.
    mutating func classify(_ error: FileError, of path: String, attempt: Int, note: (FileEvent) -> Void) -> FileError {
        guard Self.errorNumbers.contains(error.number) else { return error }
        var error = error
        error.isObstacle = true
        guard attempt >= 3, !reported.contains(path) else { return error }
        if reported.count >= Self.maxReported { reported.removeAll() }
        reported.insert(path)
        note(.obstructed(error.text))
        return error
    }

    /// Forgets a path that could be opened.
    mutating func clear(_ path: String) {
        if !reported.isEmpty { reported.remove(path) }
    }
}
