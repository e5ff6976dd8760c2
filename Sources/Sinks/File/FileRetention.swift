/// Deletes a sink's files by `retention.max_age` and `retention.max_bytes`.
struct FileRetention {
    let settings: FileSettings
    let path: FilePath
    let base: OpenDirectory
    /// Seconds since 1970.
    let now: Int64
    /// One file's failure does not stop the others.
    var errors: [FileError] = []

    /// Deletes the files whose last write is older than the limit.
    /// - Returns: the remaining files.
    mutating func enforceMaxAge(_ files: [StoredFile]) -> [StoredFile] {
        guard let maxAge = settings.maxAge?.components.seconds else { return files }
        return files.filter { $0.age(at: now) <= maxAge || isConstantPath($0) || !delete($0) }
    }

    /// Deletes the oldest files until all files together fit the limit.
    /// - Parameter files: oldest first.
    mutating func enforceMaxBytes(_ files: [StoredFile]) {
        guard let maxBytes = settings.maxBytes else { return }
        var total = files.reduce(Int64(0)) { $0.addingSaturating(Int64($1.status.st_size)) }
        for file in files where total > maxBytes && !isConstantPath(file) && !isOfCurrentPeriod(file) {
            if delete(file) { total -= Int64(file.status.st_size) }
        }
    }

    private func isConstantPath(_ file: StoredFile) -> Bool { file.kind == .appendable && path.constant != nil }

    private func isOfCurrentPeriod(_ file: StoredFile) -> Bool {
        file.kind == .appendable && path.matcher.isDated
            && !path.matcher.hasPeriodEnded(file.path, at: now, usesLocalTime: settings.usesLocalTime)
    }

    /// Deletes the file, and the directories below the sink's own that this leaves empty.
    /// - Returns: false if the file stays.
    private mutating func delete(_ file: StoredFile) -> Bool {
        var isDeleted = false
        do throws(FileError) {
            try file.withLock(below: base) { directory, _ throws(FileError) in
                try directory.delete(file.name)
                isDeleted = true
            }
            var directories = file.directories
            while isDeleted, let name = directories.popLast(), try base.subdirectory(directories).deleteIfEmpty(name) {}
        } catch {
            errors.append(error)
        }
        return isDeleted
    }
}
