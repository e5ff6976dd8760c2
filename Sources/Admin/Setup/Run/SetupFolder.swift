import Buffers
import Glibc

struct SetupFile {
    /// Relative to the setup's folder.
    let path: String
    let bytes: [UInt8]
    let mode: mode_t

    init(_ path: String, _ bytes: some Sequence<UInt8>, mode: mode_t = 0o644) {
        self.path = path
        self.bytes = Array(bytes)
        self.mode = mode
    }

    static func secret(_ path: String, _ bytes: some Sequence<UInt8>) -> SetupFile {
        SetupFile(path, bytes, mode: 0o600)
    }
}

/// The folder of a setup, locked against other runs. A write happens whole or not at all, and destroys no file.
final class SetupFolder {
    /// Holds the new files until all of them are on the disk.
    private static let staging = ".incomplete"

    let path: String
    private var lock: Int32 = -1
    /// Reverses the steps of a write, the last one first. Each returns 0 on success.
    private var undo: [() -> Int32] = []

    /// - Parameter given: a trailing slash is dropped, and `./` is added where a command would misread the path.
    init(_ given: String) throws {
        guard !given.isEmpty, !given.hasControlCharacters else {
            throw SetupError.usage("--dir needs a path without control characters.")
        }
        var path = given
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        let isAmbiguous = path.utf8.first == UInt8(ascii: "-") || path.prefix { $0 != "/" }.contains(":")
        self.path = isAmbiguous ? "./" + path : path
    }

    deinit { if lock >= 0 { close(lock) } }

    var absolutePath: String { path.hasPrefix("/") ? path : "\(realPath(".") ?? ".")/\(path)" }

    /// For a folder that does not exist yet, whether it will.
    var belongsToRoot: Bool {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_uid == 0 : ThisMachine.isRoot
    }

    subscript(file: String) -> String { "\(path)/\(file)" }

    func has(_ file: String) -> Bool { Self.kind(of: self[file]) != nil }

    /// - Throws: unless the path is free, or an empty folder.
    func requireUnused() throws {
        guard let kind = Self.kind(of: path) else { return }
        guard kind == S_IFDIR else {
            throw SetupError("\(path) exists, and is a file or a link. Choose another folder with --dir.")
        }
        guard let folder = opendir(path) else { throw SetupError.system("read", path) }
        defer { closedir(folder) }
        // Every folder has `.` and `..`.
        guard (0..<3).allSatisfy({ _ in readdir(folder) != nil }) else { return }
        if Self.kind(of: self[Self.staging]) != nil { throw interrupted }
        let isSetup = Self.kind(of: self[SetupFiles.plan]) != nil
        throw SetupError(
            isSetup
                ? "\(path) has a setup already. Use sluice init add, remove or renew, or choose another folder with --dir."
                : "\(path) is not empty. Choose another folder with --dir.")
    }

    /// Holds the lock until the folder is released.
    func acquire() throws {
        lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard lock >= 0 else { throw SetupError.system("open", path) }
        // Some network file systems cannot lock a folder. The staging folder still keeps two writers apart.
        if flock(lock, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
            throw SetupError("Another sluice init is using \(path). Try again when it has finished.")
        }
    }

    func create(_ files: [SetupFile]) throws {
        try transaction {
            try makeFolders(path)
            try acquire()
            try requireUnused()
            _ = try put(files, replacing: [], removing: [])
        }
    }

    /// Also adds the `.gitignore` that a setup of 0.4 lacks.
    /// - Parameters:
    ///   - replacing: files that take the place of earlier ones, after the others.
    ///   - removing: folders.
    /// - Returns: the folder to which the replaced and removed ones were moved.
    func update(adding files: [SetupFile], replacing: [SetupFile], removing: [String] = []) throws -> String {
        let gitignore = has(SetupFiles.gitignore.path) ? [] : [SetupFiles.gitignore]
        return try transaction { try put(gitignore + files, replacing: replacing, removing: removing) }
    }

    private func transaction<Result>(_ body: () throws -> Result) throws -> Result {
        // It takes a moment, and must not end halfway.
        let signals = [SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGXFSZ]
        let handlers = signals.map { signal($0, SIG_IGN) }
        defer {
            for (number, handler) in zip(signals, handlers) { signal(number, handler) }
            undo = []
        }
        do { return try body() } catch {
            let isUndone = undo.reversed().map { $0() }.allSatisfy { $0 == 0 }
            throw SetupError("\(error)\n" + (isUndone ? "Nothing was written." : "Some files remain in \(path)."))
        }
    }

    private func put(_ new: [SetupFile], replacing: [SetupFile], removing: [String]) throws -> String {
        let (files, staging) = (new + replacing, self[Self.staging])
        guard mkdir(staging, 0o700) == 0 else { throw errno == EEXIST ? interrupted : .system("write to", path) }
        undo.append { rmdir(staging) }
        for (index, file) in files.enumerated() { try write(file, to: "\(staging)/\(index)") }
        let previous = (1...).lazy.map { "previous/\($0)" }.first { Self.kind(of: self[$0]) == nil } ?? "previous"
        for (index, file) in files.enumerated() {
            try makeParents(of: file.path)
            if let kind = Self.kind(of: self[file.path]) {
                guard index >= new.count, kind == S_IFREG else {
                    throw SetupError("\(self[file.path]) is in the way. Move it elsewhere.")
                }
                try makeParents(of: "\(previous)/\(file.path)")
                try move(self[file.path], to: self["\(previous)/\(file.path)"])
            }
            try move("\(staging)/\(index)", to: self[file.path])
        }
        for name in removing where has(name) {
            try makeParents(of: "\(previous)/\(name)")
            try move(self[name], to: self["\(previous)/\(name)"])
        }
        guard fsync(lock) == 0 || errno == EINVAL, rmdir(staging) == 0 else {
            throw SetupError.system("write to", path)
        }
        return self[previous]
    }

    private func write(_ file: SetupFile, to target: String) throws {
        let descriptor = open(target, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw SetupError.system("write", self[file.path]) }
        defer { close(descriptor) }
        undo.append { unlink(target) }
        let isWritten = file.bytes.withUnsafeBytes { WholeFile.write($0, to: descriptor) }
        guard isWritten, fchmod(descriptor, file.mode) == 0, fsync(descriptor) == 0 else {
            throw SetupError.system("write", self[file.path])
        }
        try giveToOwner(target)
    }

    /// A renewal by root must leave the folder usable for its owner.
    private func giveToOwner(_ entry: String) throws {
        var folder = stat()
        guard ThisMachine.isRoot, fstat(lock, &folder) == 0, folder.st_uid != 0 else { return }
        guard lchown(entry, folder.st_uid, folder.st_gid) == 0 else { throw SetupError.system("hand over", entry) }
    }

    private func move(_ source: String, to target: String) throws {
        guard rename(source, target) == 0 else { throw SetupError.system("write", target) }
        undo.append { rename(target, source) }
    }

    /// Follows no link, so that no secret lands outside the folder.
    private func makeParents(of file: String) throws {
        var folder = path
        for name in file.split(separator: "/").dropLast() {
            folder += "/\(name)"
            guard (Self.kind(of: folder) ?? S_IFDIR) == S_IFDIR else {
                throw SetupError("\(folder) is a file or a link, not a folder. Move it elsewhere.")
            }
            try makeFolders(folder)
        }
    }

    private func makeFolders(_ folder: String) throws {
        guard Self.kind(of: folder) == nil else { return }
        if let slash = folder.lastIndex(of: "/"), slash != folder.startIndex {
            try makeFolders(String(folder[..<slash]))
        }
        guard mkdir(folder, 0o700) == 0 else { throw SetupError.system("create", folder) }
        undo.append { rmdir(folder) }
        try giveToOwner(folder)
    }

    private var interrupted: SetupError {
        SetupError(
            "An earlier run in \(path) was interrupted. If it was the first, remove the folder. "
                + "Otherwise restore any missing files from previous/, and remove \(self[Self.staging]).")
    }

    /// Of the entry itself, also if it is a link; nil if there is none.
    private static func kind(of path: String) -> mode_t? {
        var status = stat()
        return lstat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
    }
}
