package import Glibc
import Synchronization

/// Files that are there whole or not at all, whatever happens meanwhile, a loss of power included.
package enum WholeFile {
    package struct Failure: Error, CustomStringConvertible {
        package let path: String
        package let code: Int32
        package var description: String { "\(path): \(String(cString: strerror(code)))" }

        /// Of the calling thread's `errno`.
        fileprivate init(_ path: String) {
            self.path = path
            code = errno
        }
    }

    package struct Owner {
        let user: uid_t
        let group: gid_t

        /// That of a file, as far as this process may give it to another: only root changes the user, and others choose among
        /// their own groups. A value of -1 changes nothing.
        package init(of file: stat) {
            let isRoot = geteuid() == 0
            var groups = [gid_t](repeating: getegid(), count: Int(max(0, getgroups(0, nil))) + 1)
            getgroups(Int32(groups.count - 1), &groups)
            user = isRoot ? file.st_uid : .max
            group = isRoot || groups.contains(file.st_gid) ? file.st_gid : .max
        }
    }

    /// Stands between a file's name and sixteen hexadecimal digits while it is written.
    private static let mark = ".new-"
    /// Paths beside which this process has looked for what others left when they ended.
    private static let cleared = Mutex<Set<String>>([])

    /// Writes the bytes beside the file, syncs them, and puts them in its place. Blocks.
    ///
    /// - Parameters:
    ///   - mode: what the file has from its first byte on; nil for what the process gives new files.
    ///   - owner: nil for the process's.
    ///   - replaces: whether a file that is there gives way.
    /// - Returns: false when there is one that must not.
    @discardableResult
    package static func write(
        _ bytes: UnsafeRawBufferPointer, to path: String, mode: mode_t? = 0o600, owner: Owner? = nil,
        replaces: Bool = true
    ) throws(Failure) -> Bool {
        let isFirst = cleared.withLock { cleared in
            if cleared.count >= 1000 { cleared.removeAll() }
            return cleared.insert(path).inserted
        }
        if isFirst { clearLeftovers(of: path) }
        let (temporary, descriptor) = try openTemporary(path, mode)
        // Gone already where it has taken the file's place.
        defer { unlink(temporary) }
        var failure: Failure?
        if let owner, fchown(descriptor, owner.user, owner.group) != 0 { failure = Failure(temporary) }
        if failure == nil, let mode, fchmod(descriptor, mode) != 0 { failure = Failure(temporary) }
        if failure == nil, !write(bytes, to: descriptor) || fsync(descriptor) != 0 { failure = Failure(temporary) }
        if failure == nil, replaces, rename(temporary, path) != 0 { failure = Failure(path) }
        var isThere = false
        if failure == nil, !replaces, link(temporary, path) != 0 {
            isThere = errno == EEXIST
            if !isThere { failure = Failure(path) }
        }
        close(descriptor)
        if let failure { throw failure }
        if isThere { return false }
        try syncFolder(of: path)
        return true
    }

    /// A new file beside the path, locked so that others see that somebody is at it.
    private static func openTemporary(_ path: String, _ mode: mode_t?) throws(Failure) -> (
        path: String, descriptor: Int32
    ) {
        while true {
            let temporary = path + mark + String(UInt64.random(in: 1 << 60...UInt64.max), radix: 16)
            let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, mode ?? 0o666)
            guard descriptor >= 0 else { throw Failure(temporary) }
            var status = stat()
            if flock(descriptor, LOCK_EX) == 0, fstat(descriptor, &status) == 0, status.st_nlink == 0 {
                // Taken for a leftover before it was locked.
                close(descriptor)
                continue
            }
            return (temporary, descriptor)
        }
    }

    /// Removes what processes were writing when they ended.
    private static func clearLeftovers(of path: String) {
        let start = (path.lastIndex(of: "/").map { String(path[$0...].dropFirst()) } ?? path) + mark
        guard let folder = opendir(parentFolder(of: path)) else { return }
        defer { closedir(folder) }
        while let entry = readdir(folder) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            guard name.hasPrefix(start), name.utf8.count == start.utf8.count + 16 else { continue }
            let descriptor = openat(dirfd(folder), name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
            guard descriptor >= 0 else { continue }
            if flock(descriptor, LOCK_EX | LOCK_NB) == 0 { unlinkat(dirfd(folder), name, 0) }
            close(descriptor)
        }
    }

    @discardableResult
    package static func write(
        _ bytes: [UInt8], to path: String, mode: mode_t? = 0o600, owner: Owner? = nil, replaces: Bool = true
    ) throws(Failure) -> Bool {
        let result = bytes.withUnsafeBytes { bytes in
            Result { () throws(Failure) in try write(bytes, to: path, mode: mode, owner: owner, replaces: replaces) }
        }
        return try result.get()
    }

    /// - Returns: false, with `errno`, when not all could be written.
    package static func write(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32) -> Bool {
        var written = 0
        while written < bytes.count {
            let count = Glibc.write(descriptor, bytes.baseAddress.map { $0 + written }, bytes.count - written)
            if count < 0, errno == EINTR { continue }
            if count == 0 { errno = ENOSPC }
            guard count > 0 else { return false }
            written += count
        }
        return true
    }

    /// Makes a file's new name outlive a loss of power.
    package static func syncFolder(of path: String) throws(Failure) {
        let folder = parentFolder(of: path)
        let descriptor = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw Failure(folder) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw Failure(folder) }
    }
}
