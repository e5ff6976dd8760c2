internal import Glibc

/// A regular file that a sink's path template can have produced.
struct StoredFile {
    enum Kind {
        /// It has the name that the template renders, so rows can still be appended.
        case appendable
        case rotated
        case compressed
        /// The output of a compression that is running or was interrupted.
        case temporary
    }

    /// The path from the sink's directory.
    let directories: [String]
    let name: String
    let kind: Kind
    let status: stat

    var path: String { (directories + [name]).joined(separator: "/") }

    /// Whole seconds since the last write.
    func age(at seconds: Int64) -> Int64 { seconds - max(0, Int64(status.st_mtim.tv_sec)) }

    /// Runs `body` with the file's directory and descriptor, holding the lock that a writer needs.
    /// Does nothing if the file is in use, or has changed since it was listed.
    func withLock(
        below base: OpenDirectory, _ body: (OpenDirectory, Int32) throws(FileError) -> Void
    ) throws(FileError) {
        let directory = try base.subdirectory(directories)
        let flags = O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK
        // NFS grants an exclusive lock only on a descriptor that can write.
        var descriptor = openat(directory.descriptor, name, O_RDWR | flags)
        if descriptor < 0, errno == EACCES { descriptor = openat(directory.descriptor, name, O_RDONLY | flags) }
        guard descriptor >= 0 else {
            if errno == ENOENT { return }
            throw FileError("cannot open \(path)")
        }
        defer { withExtendedLifetime(directory) { _ = close(descriptor) } }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            if errno == EWOULDBLOCK { return }
            throw FileError("cannot lock \(path)")
        }
        var locked = stat()
        guard fstat(descriptor, &locked) == 0 else { throw FileError("cannot read the status of \(path)") }
        guard let named = try directory.status(of: name), named.isSameFile(as: locked), locked.isSameFile(as: status),
            locked.modified == status.modified, locked.st_size == status.st_size
        else { return }
        try body(directory, descriptor)
    }
}
