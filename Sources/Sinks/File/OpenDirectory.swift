internal import Buffers
internal import Glibc

/// A directory descriptor. Operations on its entries never follow a symbolic link.
final class OpenDirectory {
    let descriptor: Int32

    /// Opens an absolute path that the operator wrote; links in it are followed.
    /// - Parameter create: whether missing directories are created.
    init(path: String, create: Bool = false) throws(FileError) {
        if create, let obstacle = ServiceSandbox.current.obstacle(to: path) {
            throw FileError(
                text: "nothing is written to \(path): \(obstacle); use a path in /var/log/sluice, or a relative one",
                number: EROFS)
        }
        var current = ""
        for component in path.split(separator: "/") where create {
            current += "/" + component
            if mkdir(current, 0o750) != 0, errno != EEXIST { throw FileError("cannot create directory \(current)") }
        }
        let descriptor = open(path.isEmpty ? "/" : path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("cannot open \(path)") }
        self.descriptor = descriptor
    }

    private init(descriptor: Int32) { self.descriptor = descriptor }

    deinit { close(descriptor) }

    /// Whether the absolute path still leads to this directory.
    func isAt(_ path: String) -> Bool {
        var (there, own) = (stat(), stat())
        return stat(path.isEmpty ? "/" : path, &there) == 0 && fstat(descriptor, &own) == 0 && there.isSameFile(as: own)
    }

    func subdirectory(_ components: some Sequence<String>) throws(FileError) -> OpenDirectory {
        var current = self
        for name in components {
            let next = openat(current.descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
            guard next >= 0 else { throw FileError("cannot open the directory \(name)") }
            current = OpenDirectory(descriptor: next)
        }
        return current
    }

    /// - Returns: nil if there is no such entry.
    func status(of name: String) throws(FileError) -> stat? {
        var status = stat()
        if fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 { return status }
        guard errno == ENOENT else { throw FileError("cannot read the status of \(name)") }
        return nil
    }

    /// Deletes a file, if it exists.
    func delete(_ name: String) throws(FileError) {
        guard unlinkat(descriptor, name, 0) == 0 || errno == ENOENT else { throw FileError("cannot delete \(name)") }
    }

    /// - Returns: false if the subdirectory stays, because it has entries or is a mount point.
    func deleteIfEmpty(_ name: String) throws(FileError) -> Bool {
        if unlinkat(descriptor, name, AT_REMOVEDIR) == 0 || errno == ENOENT { return true }
        guard errno == ENOTEMPTY || errno == EEXIST || errno == EBUSY else {
            throw FileError("cannot delete the directory \(name)")
        }
        return false
    }

    /// The names in a directory, without `.` and `..`.
    static func names(in directory: Int32) throws(FileError) -> [String] {
        let copy = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard copy >= 0, let stream = fdopendir(copy) else {
            let error = FileError("cannot list a directory")
            if copy >= 0 { close(copy) }
            throw error
        }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else { break }
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        guard errno == 0 else { throw FileError("cannot list a directory") }
        return names
    }
}

extension stat {
    func isSameFile(as other: stat) -> Bool { st_ino == other.st_ino && st_dev == other.st_dev }

    /// Seconds and nanoseconds of the last write.
    var modified: (Int, Int) { (st_mtim.tv_sec, st_mtim.tv_nsec) }
}
