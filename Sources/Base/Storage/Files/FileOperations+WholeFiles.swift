import Buffers
import Glibc

/// Small files that are read and replaced as a whole.
extension FileOperations {
    /// - Returns: nil if there is no such file.
    package func readFile(_ path: String) throws(StorageError) -> [UInt8]? {
        let descriptor = open(path, flags: O_RDONLY)
        if descriptor == -ENOENT { return nil }
        try check(Int(descriptor), "open", path)
        defer { close(descriptor) }
        let size = size(descriptor)
        try check(size, "fstat", path)
        var bytes = [UInt8](repeating: 0, count: size)
        let done = bytes.withUnsafeMutableBytes { fill($0, from: descriptor, at: 0) }
        try check(done, "read", path)
        bytes.removeLast(size - done)
        return bytes
    }

    /// Replaces the file atomically, and syncs it. Only one thread at a time may replace a path; `WholeFile` is for files
    /// that several processes write.
    package func replaceFile(_ path: String, with bytes: [UInt8]) throws(StorageError) {
        try bytes.withUnsafeBytes { bytes in
            Result { () throws(StorageError) in try replaceFile(path, with: bytes) }
        }.get()
    }

    package func replaceFile(_ path: String, with bytes: UnsafeRawBufferPointer) throws(StorageError) {
        let temporary = path + ".new"
        // An existing file would keep its owner and mode.
        if exists(temporary) { try check(remove(temporary), "unlink", temporary) }
        let descriptor = open(temporary, flags: O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW)
        try check(Int(descriptor), "open", temporary)
        defer { close(descriptor) }
        do throws(StorageError) {
            try write(bytes, to: descriptor, at: 0, path: temporary)
            try check(sync(descriptor), "fdatasync", temporary)
            try check(rename(temporary, to: path), "rename", path)
        } catch {
            // Frees the space. If that fails too, the next attempt removes the file.
            _ = remove(temporary)
            throw error
        }
        try syncParent(of: path)
    }

    /// Removes the file if it exists, and syncs the removal.
    package func removeFile(_ path: String) throws(StorageError) {
        guard case let result = remove(path), result != -Int(ENOENT) else { return }
        try check(result, "unlink", path)
        try syncParent(of: path)
    }

    /// Renames a file or a directory within its directory, and syncs the new name.
    package func renameFile(_ path: String, to newPath: String) throws(StorageError) {
        try check(rename(path, to: newPath), "rename", path)
        try syncParent(of: newPath)
    }

    /// Creates the directory if it is missing, and syncs its name. Its parent must exist.
    package func createDirectory(_ path: String) throws(StorageError) {
        guard !exists(path) else { return }
        try check(makeDirectory(path), "mkdir", path)
        try syncParent(of: path)
    }

    /// Creates the directory and the missing ones above it, and syncs their names.
    package func makeDirectories(_ path: String) throws(StorageError) {
        guard !exists(path) else { return }
        if let slash = path.lastIndex(of: "/"), slash != path.startIndex { try makeDirectories(String(path[..<slash])) }
        try createDirectory(path)
    }

    /// Makes the creation, renaming or removal of a path survive a loss of power.
    package func syncParent(of path: String) throws(StorageError) {
        let parent = parentFolder(of: path)
        try check(syncDirectory(parent), "fsync", parent)
    }

    /// Throws if the result of an operation is a negative errno.
    package func check(_ result: Int, _ operation: String, _ path: String) throws(StorageError) {
        if result < 0 { throw .failed(operation: operation, path: path, errno: Int32(-result)) }
    }
}
