import FoundationEssentials
import Glibc

/// The unix socket in a node's data directory. Whoever can open it (mode 0600) is an administrator.
package enum AdminSocket {
    package static func path(dataDirectory: String) -> String { dataDirectory + "/sluice.sock" }

    /// Binds in a private folder and then renames, so that the socket is never open to other users.
    static func bind(_ path: String, _ bind: (String) throws -> Void) throws {
        let folder = path + ".new"
        if FileManager.default.fileExists(atPath: folder) { try FileManager.default.removeItem(atPath: folder) }
        guard mkdir(folder, 0o700) == 0 else { throw systemError }
        defer { rmdir(folder) }
        try withShortPath(folder + "/s", bind)
        guard chmod(folder + "/s", 0o600) == 0, rename(folder + "/s", path) == 0 else { throw systemError }
    }

    /// Calls `body` with a path of the same socket that fits a socket address: a long one goes through the directory's descriptor.
    static func withShortPath<Value>(_ path: String, _ body: (String) throws -> Value) rethrows -> Value {
        guard path.utf8.count > 100, let slash = path.lastIndex(of: "/") else { return try body(path) }
        let directory = open(String(path[..<slash]), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return try body(path) }
        defer { close(directory) }
        return try body("/proc/self/fd/\(directory)\(path[slash...])")
    }

    private struct SystemError: Error, CustomStringConvertible { let description: String }

    private static var systemError: SystemError { SystemError(description: String(cString: strerror(errno))) }
}
