import Buffers
import Control
import Glibc

/// The user whose data directory root is using, as after `sudo sluice start` in place of the service. Files are replaced
/// rather than rewritten, so each would become root's, and that user's node could not start again.
///
/// Root is neither refused nor made that user: a container may run as root on another user's volume, and need root's keys.
/// The owner can change the directory at any time, so this works on open files, and follows no link in it.
struct DataOwner {
    /// Much more than the folders of a node need.
    private static let maxDepth = 32

    private let path: String
    private let lock: Int32
    private let user: uid_t
    private let group: gid_t
    /// What root had there before is not the node's to give away.
    private let since = time(nil)

    /// - Parameter lock: the open lock file, which belongs to the user who ran the first node there. It must stay open.
    /// - Returns: nil unless root has taken a lock that is another user's alone, in that user's directory.
    init?(of path: String, lock: Int32) {
        var status = stat()
        guard geteuid() == 0, fstat(lock, &status) == 0, status.st_uid != 0, status.st_mode & 0o022 == 0,
            let folder = Self.openDirectory(path, holding: lock)
        else { return nil }
        close(folder)
        let absolute = realPath(path)
        self.path = absolute ?? path
        self.lock = lock
        user = status.st_uid
        group = status.st_gid
    }

    /// What makes the directory usable for its owner if ``returnFiles()`` has not.
    var repair: String { "chown -R \(user):\(group) '\(path.replacing("'", with: #"'\''"#))/'" }

    /// Gives the owner what root has written since.
    func returnFiles() {
        guard let folder = Self.openDirectory(path, holding: lock) else {
            // The repair command would reach whatever has taken its place.
            return Problems.print(line: "warning: \(path) was moved or changed, so its new files still belong to root")
        }
        guard !giveBackEntries(of: folder, depth: 0) else { return }
        Problems.print(line: "warning: some files in \(path) still belong to root. Next: \(repair)")
    }

    /// - Returns: nil unless the lock itself is in that directory, and both have the same owner.
    private static func openDirectory(_ path: String, holding lock: Int32) -> Int32? {
        let folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard folder >= 0 else { return nil }
        var own = stat()
        var named = stat()
        guard fstat(folder, &own) == 0, fstatat(folder, "sluice.lock", &named, AT_SYMLINK_NOFOLLOW) == 0,
            own.st_uid == named.st_uid, isSame(lock, named)
        else {
            close(folder)
            return nil
        }
        return folder
    }

    private static func isSame(_ file: Int32, _ named: stat) -> Bool {
        var opened = stat()
        guard fstat(file, &opened) == 0 else { return false }
        return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino
    }

    /// It closes `file`.
    /// - Returns: whether it succeeded.
    private func giveBackEntries(of file: Int32, depth: Int) -> Bool {
        guard depth < Self.maxDepth, let folder = fdopendir(file) else {
            close(file)
            return false
        }
        defer { closedir(folder) }
        var areAllDone = true
        while let entry = readdir(folder) {
            // An entry may be shorter than its type, so the name is read in place.
            let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
            let name = String(cString: start.assumingMemoryBound(to: CChar.self))
            if name != ".", name != "..", !giveBack(name, in: file, depth: depth) { areAllDone = false }
        }
        return areAllDone
    }

    private func giveBack(_ name: String, in folder: Int32, depth: Int) -> Bool {
        var named = stat()
        guard fstatat(folder, name, &named, AT_SYMLINK_NOFOLLOW) == 0 else { return errno == ENOENT }
        let kind = named.st_mode & S_IFMT
        let isNew = named.st_uid == 0 && named.st_ctim.tv_sec >= since
        guard kind == S_IFDIR || kind == S_IFREG && isNew else { return true }
        let file = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        guard file >= 0 else { return errno == ENOENT }
        guard Self.isSame(file, named) else {
            close(file)
            return false
        }
        // A file that was only moved here, or that has a second name, may be one from outside the directory.
        let isWritten = named.st_mtim.tv_sec >= since
        let hasOneName = kind == S_IFDIR || named.st_nlink == 1
        var isDone = !isNew
        if isNew, isWritten, hasOneName { isDone = fchown(file, user, group) == 0 }
        guard kind == S_IFDIR else {
            close(file)
            return isDone
        }
        return giveBackEntries(of: file, depth: depth + 1) && isDone
    }
}
