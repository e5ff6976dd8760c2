import Buffers
import CZlib
import Glibc

package struct ArchiveError: Error, CustomStringConvertible {
    package let description: String
    /// The system's error number, or 0.
    let code: Int32

    /// Whether the file or object does not exist.
    package var isMissing: Bool { code == ENOENT }
    /// Whether requests for other objects would fail too.
    package var concernsBucket: Bool { code == EHOSTDOWN }

    package init(_ description: String, code: Int32 = 0) {
        self.description = description
        self.code = code
    }

    package init(ofBucket description: String) { self.init(description, code: EHOSTDOWN) }

    /// From `errno`.
    init(failedTo action: String) {
        code = errno
        description = "cannot \(action): \(String(cString: strerror(code)))"
    }
}

/// Lets a test end a run of changes to files at any step, as a crash would.
package enum CrashPoint {
    /// Asked before each change. One for which it returns true fails, and a write is cut off halfway.
    @TaskLocal package static var isReached: (@Sendable () -> Bool)?

    static func check(before: () -> Void = {}) throws(ArchiveError) {
        guard isReached?() == true else { return }
        before()
        throw ArchiveError("the crash point was reached")
    }
}

/// An open file or folder, closed when it is released.
final class FileHandle: Sendable {
    let path: String
    let descriptor: Int32

    init(_ path: String, _ flags: Int32 = O_RDONLY) throws(ArchiveError) {
        if flags & O_CREAT != 0 { try CrashPoint.check() }
        let descriptor = open(path, flags | O_CLOEXEC | O_NONBLOCK, 0o640)
        guard descriptor >= 0 else { throw ArchiveError(failedTo: "open \(path)") }
        (self.path, self.descriptor) = (path, descriptor)
    }

    deinit { close(descriptor) }

    func status() throws(ArchiveError) -> stat {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw ArchiveError(failedTo: "stat \(path)") }
        return status
    }

    /// Replaces the output with that part of the file; with less at the file's end.
    func read(_ count: Int, at offset: Int, into output: OutputBuffer) throws(ArchiveError) {
        output.removeAll()
        output.reserve(count)
        while output.count < count {
            let got = pread(descriptor, output.writePointer, count - output.count, offset + output.count)
            if got == 0 { return }
            guard got > 0 || errno == EINTR else { throw ArchiveError(failedTo: "read \(path)") }
            output.advance(max(0, got))
        }
    }

    func write(_ bytes: Bytes, at offset: Int) throws(ArchiveError) {
        try CrashPoint.check { pwrite(descriptor, bytes.baseAddress, bytes.count / 2, offset) }
        var written = 0
        while written < bytes.count, let start = bytes.baseAddress {
            let count = pwrite(descriptor, start + written, bytes.count - written, offset + written)
            guard count >= 0 || errno == EINTR else { throw ArchiveError(failedTo: "write \(path)") }
            written += max(0, count)
        }
    }

    func write(_ bytes: ArraySlice<UInt8>, at offset: Int) throws(ArchiveError) {
        try bytes.withUnsafeBufferPointer { bytes throws(ArchiveError) in try write(Bytes(bytes), at: offset) }
    }

    func truncate(to size: Int) throws(ArchiveError) {
        try CrashPoint.check()
        guard ftruncate(descriptor, size) == 0 else { throw ArchiveError(failedTo: "truncate \(path)") }
    }

    func sync() throws(ArchiveError) {
        try CrashPoint.check()
        guard fsync(descriptor) == 0 else { throw ArchiveError(failedTo: "sync \(path)") }
    }
}

package enum Folder {
    /// Sorted; empty if the folder is missing or is a file.
    package static func names(in path: String) throws(ArchiveError) -> [String] {
        guard let names = FolderListing.names(in: path) else {
            guard errno == ENOENT || errno == ENOTDIR else { throw ArchiveError(failedTo: "list \(path)") }
            return []
        }
        return names.sorted()
    }

    /// With its parents, durably.
    static func make(_ path: String) throws(ArchiveError) {
        guard access(path, F_OK) != 0 else { return }
        try make(parentFolder(of: path))
        guard mkdir(path, 0o750) == 0 || errno == EEXIST else { throw ArchiveError(failedTo: "create \(path)") }
        try FileHandle(parentFolder(of: path)).sync()
    }

    /// A file that is missing counts as removed.
    package static func remove(file path: String) throws(ArchiveError) {
        try CrashPoint.check()
        guard unlink(path) == 0 || errno == ENOENT else { throw ArchiveError(failedTo: "delete \(path)") }
    }

    @discardableResult
    static func removeIfEmpty(_ path: String) -> Bool { rmdir(path) == 0 }

    static func rename(_ path: String, to target: String) throws(ArchiveError) {
        try CrashPoint.check()
        guard Glibc.rename(path, target) == 0 else { throw ArchiveError(failedTo: "rename \(path)") }
    }
}

func checksum(_ bytes: Bytes) -> UInt32 {
    UInt32(truncatingIfNeeded: crc32_z(0, bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), bytes.count))
}
