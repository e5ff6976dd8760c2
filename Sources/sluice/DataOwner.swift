import Glibc

/// The user whose data directory root is using, as after `sudo sluice start` in place of the service. Files are replaced
/// rather than rewritten, so each would become root's, and that user's node could not start again.
///
/// Root is neither refused nor made that user: a container may run as root on another user's volume, and need root's keys.
struct DataOwner {
    /// Much more than the folders of a node need.
    private static let maxDepth = 32

    private let path: String
    private let user: uid_t
    private let group: gid_t
    /// What root had there before is not the node's to give away.
    private let since = time(nil)

    /// - Parameter lock: the open lock file, which belongs to the user who ran the first node there.
    /// - Returns: nil unless root has taken a lock that is another user's alone.
    init?(of path: String, lock: Int32) {
        var status = stat()
        guard geteuid() == 0, fstat(lock, &status) == 0, status.st_uid != 0, status.st_mode & 0o022 == 0 else {
            return nil
        }
        self.path = path
        user = status.st_uid
        group = status.st_gid
    }

    /// What makes the directory usable for its owner if ``returnFiles()`` has not.
    var repair: String { "chown -R \(user):\(group) '\(path.replacing("'", with: #"'\''"#))/'" }

    /// Gives the owner what root has written since.
    func returnFiles() {
        guard !giveBack(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), depth: 0) else { return }
        Problems.print(line: "warning: some files in \(path) still belong to root. Next: \(repair)")
    }

    /// The owner can change the directory meanwhile, so it works on open files and follows no link. It closes `file`.
    /// - Returns: whether it succeeded.
    private func giveBack(_ file: Int32, depth: Int) -> Bool {
        guard file >= 0 else { return errno == ENOENT }
        var status = stat()
        let isDone = fstat(file, &status) == 0 && (depth == 0 || !isRoots(status) || fchown(file, user, group) == 0)
        let isFolder = status.st_mode & S_IFMT == S_IFDIR
        guard isFolder, depth < Self.maxDepth, let folder = fdopendir(file) else {
            close(file)
            return isDone && !isFolder
        }
        defer { closedir(folder) }
        var areAllDone = isDone
        while let entry = readdir(folder) {
            // An entry may be shorter than its type, so the name is read in place.
            let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
            let name = String(cString: start.assumingMemoryBound(to: CChar.self))
            guard name != ".", name != "..", fstatat(file, name, &status, AT_SYMLINK_NOFOLLOW) == 0,
                status.st_mode & S_IFMT == S_IFDIR || isRoots(status)
            else { continue }
            let child = openat(file, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
            if !giveBack(child, depth: depth + 1) { areAllDone = false }
        }
        return areAllDone
    }

    /// A file with a second name may be one from outside the directory.
    private func isRoots(_ status: stat) -> Bool {
        let kind = status.st_mode & S_IFMT
        return status.st_uid == 0 && status.st_ctim.tv_sec >= since
            && (kind == S_IFDIR || kind == S_IFREG && status.st_nlink == 1)
    }
}
