internal import Buffers
internal import Glibc
import RowQueue
internal import RuleEngine

/// A file that a sink appends lines to. Confined to the sink's thread.
final class OpenFile {
    let path: String
    /// Name in ``directory``.
    let name: String
    private(set) var descriptor: Int32
    /// The directory it is in.
    let directory: Int32
    let buffer = OutputBuffer(capacity: 4096)
    /// Bytes written.
    private(set) var size: Int
    /// Bytes of batches that are done: what a failed batch is taken back to.
    private(set) var committedSize: Int
    /// Whether something was written that is not forced to the disk.
    private(set) var needsSync = false
    /// Whether the file is new, so that its name is not on the disk either.
    private var isNameNew: Bool
    /// Which period of `rotate.every` its lines belong to.
    var period: Int64
    /// Monotonic nanoseconds before which it is not renamed: that failed.
    var nextRotation: Int64 = 0
    var lastUse: UInt64 = 0
    var lastCheck: Int64 = 0
    /// Monotonic nanoseconds of its last line, or of opening it.
    var lastWrite: Int64
    private let device: dev_t
    private let inode: ino_t

    /// The longest line that a torn end is looked for in.
    private static let longestLine = EvaluationLimits.maxRowBytes

    /// Opens or creates the file; nothing on the way below `base` may be a link.
    /// - Parameters:
    ///   - base: descriptor of the sink's directory.
    ///   - isSynced: whether the names of new directories have to outlive a loss of power.
    init(_ path: String, base: Int32, now: Int64, isSynced: Bool) throws(FileError) {
        self.path = path
        let components = FilePath.components(path)
        name = components[components.count - 1]
        directory = try Self.openDirectory(components.dropLast(), base: base, isSynced: isSynced)
        let flags = O_RDWR | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK
        descriptor = openat(directory, name, flags, 0o640)
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
            let error = FileError("cannot open \(path)")
            if descriptor >= 0 { close(descriptor) }
            close(directory)
            throw error
        }
        size = Int(status.st_size)
        committedSize = size
        isNameNew = size == 0
        period = Int64(status.st_mtim.tv_sec)
        device = status.st_dev
        inode = status.st_ino
        lastCheck = now
        lastWrite = now
        guard status.st_mode & S_IFMT == S_IFREG else {
            closeAll()
            throw FileError(text: "\(path) is not a regular file", number: EINVAL)
        }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            closeAll()
            throw FileError(text: "\(path) is in use by another sink or process", number: EBUSY)
        }
        // Compression or retention may have taken the file between opening and locking it.
        guard findAgain(below: base) else {
            closeAll()
            throw FileError(text: "\(path) was moved while being opened", number: EBUSY)
        }
    }

    var isEmpty: Bool { size == 0 && buffer.isEmpty }

    /// Whether the file has no name left, so that nobody can read what is written to it.
    var isDeleted: Bool {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? status.st_nlink == 0 : errno == ESTALE || errno == ENOENT
    }

    private static func openDirectory(
        _ components: ArraySlice<String>, base: Int32, isSynced: Bool
    ) throws(FileError) -> Int32 {
        var current = fcntl(base, F_DUPFD_CLOEXEC, 0)
        guard current >= 0 else { throw FileError("cannot open the sink's directory") }
        for component in components {
            let isMade = mkdirat(current, component, 0o750) == 0
            // Once for each directory: what lies in it is worth no more than its name.
            guard isMade ? !isSynced || fsync(current) == 0 : errno == EEXIST else {
                let error = FileError("cannot create directory \(component)")
                close(current)
                throw error
            }
            let next = openat(current, component, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
            let error = next < 0 ? FileError("cannot open the directory \(component)") : nil
            close(current)
            if let error { throw error }
            current = next
        }
        return current
    }

    func closeAll() {
        close(descriptor)
        close(directory)
    }

    /// What a last line without its line feed came to.
    enum Repair { case none, ended, cut(bytes: Int) }

    /// Ends a last line that has no line feed. One that a full disk or a power loss has left half of, as JSON shows, is cut off; what may be
    /// whole, somebody's own file perhaps, is kept.
    func repair() throws(FileError) -> Repair {
        let start = try startOfLastLine()
        guard start < size else { return .none }
        if try isTorn(from: start) {
            let torn = size - start
            guard ftruncate(descriptor, off_t(start)) == 0 else { throw FileError("cannot repair \(path)") }
            size = start
            committedSize = start
            return .cut(bytes: torn)
        }
        buffer.append(UInt8(ascii: "\n"))
        try flush()
        committedSize = size
        return .ended
    }

    /// Whether the last line begins as an object or array and is not a whole one.
    private func isTorn(from start: Int) throws(FileError) -> Bool {
        let line = UnsafeMutableRawBufferPointer.allocate(byteCount: size - start, alignment: 8)
        defer { line.deallocate() }
        var count = 0
        while count < line.count {
            let read = pread(
                descriptor, line.baseAddress.unsafelyUnwrapped + count, line.count - count, off_t(start + count))
            guard read > 0 else { throw FileError("cannot read \(path)") }
            count += read
        }
        // Blocks of a file that a power loss has never filled.
        if line.contains(0) { return true }
        guard line[0] == UInt8(ascii: "{") || line[0] == UInt8(ascii: "[") else { return false }
        do throws(EvaluationError) { try JSON.check(Bytes(line)) } catch { return true }
        return false
    }

    /// Behind the last line feed.
    private func startOfLastLine() throws(FileError) -> Int {
        var end = size
        var block = [UInt8](repeating: 0, count: 64 * 1024)
        while end > 0, size - end <= Self.longestLine {
            let start = max(0, end - block.count)
            let count = pread(descriptor, &block, end - start, off_t(start))
            guard count == end - start else { throw FileError("cannot read \(path)") }
            if let index = block[..<count].lastIndex(of: UInt8(ascii: "\n")) { return start + index + 1 }
            end = start
        }
        guard end == 0 else {
            throw FileError(text: "\(path) does not look like a line-based file", number: EINVAL)
        }
        return 0
    }

    /// Writes what is buffered.
    func flush() throws(FileError) {
        while !buffer.isEmpty {
            let count = write(descriptor, buffer.bytes.baseAddress, buffer.count)
            if count < 0 {
                if errno == EINTR { continue }
                throw FileError("cannot write to \(path)")
            }
            size += count
            needsSync = true
            buffer.consume(count)
        }
    }

    func sync() throws(FileError) {
        guard needsSync else { return }
        guard fdatasync(descriptor) == 0 else { throw FileError("cannot sync \(path)") }
        if isNameNew {
            guard fsync(directory) == 0 else { throw FileError("cannot sync the directory of \(path)") }
            isNameNew = false
        }
        needsSync = false
    }

    func commit() { committedSize = size }

    /// Takes back what was written since the last commit.
    func rollBack() throws(FileError) {
        buffer.removeAll()
        guard size > committedSize else { return }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_size >= committedSize else {
            // Opening it again finds out what is left of the last line.
            throw FileError(text: "\(path) was truncated by another process", number: 0)
        }
        guard ftruncate(descriptor, off_t(committedSize)) == 0 else {
            throw FileError("cannot roll back a partial write to \(path)")
        }
        size = committedSize
    }

    /// Whether the path still leads to this file; false when somebody moved or deleted it, or a folder on the way.
    /// One that somebody has cut short, as logrotate's `copytruncate` does, goes on from its end of now.
    /// - Parameter base: descriptor of the sink's directory.
    func findAgain(below base: Int32) -> Bool {
        var status = stat()
        guard fstatat(base, path, &status, AT_SYMLINK_NOFOLLOW) == 0, status.st_ino == inode, status.st_dev == device
        else { return false }
        size = min(size, Int(status.st_size))
        committedSize = min(committedSize, size)
        return true
    }
}

/// A system call that failed.
struct FileError: Error {
    var text: String
    var number: Int32
    /// Whether it lies with one path, so that others can be opened all the same.
    var isObstacle = false

    /// Of the calling thread's `errno`.
    init(_ what: String) {
        number = errno
        text = "\(what): \(number == ELOOP ? "it is a symbolic link, which is not followed here" : errorText(number))"
        if number == EROFS { text += "; " + ServiceSandbox.readOnlyRemedy }
    }

    init(text: String, number: Int32) {
        self.text = text
        self.number = number
    }
}
