internal import Buffers
import Glibc

/// What is wrong with a file that the links need, or with a setting.
package struct MeshFileError: Error, Sendable, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Small files that hold secrets.
enum PrivateFile {
    static let largest = 1 << 20

    /// Nil if there is none. Refuses one that others can access. The group's rights, which Kubernetes adds for `fsGroup`,
    /// are removed.
    static func read(_ path: String) throws(MeshFileError) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        if descriptor < 0 {
            if errno == ENOENT { return nil }
            throw failure("read", path)
        }
        defer { close(descriptor) }
        var info = stat()
        guard fstat(descriptor, &info) == 0 else { throw failure("read", path) }
        guard info.st_mode & 0o007 == 0, info.st_mode & 0o070 == 0 || fchmod(descriptor, info.st_mode & 0o700) == 0
        else {
            throw MeshFileError("\(path) is readable by other users: chmod 600 \(path)")
        }
        guard info.st_size <= largest else { throw MeshFileError("\(path) is larger than 1 MB") }
        var bytes = [UInt8](repeating: 0, count: Int(info.st_size))
        var at = 0
        while at < bytes.count {
            let count = bytes.withUnsafeMutableBytes {
                Glibc.read(descriptor, $0.baseAddress.map { $0 + at }, $0.count - at)
            }
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw failure("read", path) }
            if count == 0 { break }
            at += count
        }
        return Array(bytes[..<at])
    }

    /// Writes a new file, durably.
    /// - Returns: false when there is one of that name.
    static func create(_ bytes: [UInt8], at path: String) throws(MeshFileError) -> Bool {
        do throws(WholeFile.Failure) { return try WholeFile.write(bytes, to: path, replaces: false) } catch {
            throw MeshFileError("cannot write \(error)")
        }
    }

    private static func failure(_ what: String, _ path: String) -> MeshFileError {
        MeshFileError("cannot \(what) \(path): \(String(cString: strerror(errno)))")
    }
}
