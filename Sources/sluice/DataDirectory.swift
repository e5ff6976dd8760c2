import Buffers
import FoundationEssentials
import Glibc

/// The node's data directory, held by one node at a time.
final class DataDirectory: Sendable {
    /// Whether no node has used it before.
    let isNew: Bool
    /// Nil unless this process is root, and the directory another user's.
    let owner: DataOwner?
    private let lock: Int32

    private static let readOnlyRemedy = ServiceSandbox.readOnlyRemedy + "; or change node.data_dir"

    /// Makes the directory if need be and takes its lock, which the system releases when the process ends, however.
    /// - Throws: ``Failure`` when it can't be made, or when another node has it.
    init(_ path: String) throws {
        // A node that another service has started, as a test run does, may well outlive its restarts in that service's /tmp.
        let isMainProcess = getppid() == 1 || getenv("SYSTEMD_EXEC_PID").map { atoi($0) } == getpid()
        if isMainProcess, let obstacle = ServiceSandbox.current.obstacle(to: path) {
            throw Failure("cannot use the data directory \(path): \(obstacle); set node.data_dir to /var/lib/sluice")
        }
        do {
            try FileManager.default.createDirectory(
                atPath: path, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o750])
        } catch {
            let cause = (error as? CocoaError)?.underlying as? POSIXError
            let reason = cause.map { String(cString: strerror($0.code.rawValue)) } ?? "\(error)"
            let next = cause?.code == .EROFS ? "create it, and " + Self.readOnlyRemedy : "change node.data_dir"
            throw Failure("cannot create the data directory \(path): \(reason); \(next)")
        }
        // A start that fails on the rule files leaves only the lock.
        isNew =
            access(path + "/sluice.lock", F_OK) != 0
            || (try? FileManager.default.contentsOfDirectory(atPath: path)) == ["sluice.lock"]
        lock = open(path + "/sluice.lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard lock >= 0 else {
            let code = errno
            let next =
                switch code {
                case ENOSPC, EDQUOT: "free some space on its disk"
                case EROFS: Self.readOnlyRemedy
                default: "run Sluice as the directory's owner, or make the directory and its files writable"
                }
            throw Failure("cannot write to the data directory \(path): \(String(cString: strerror(code))); \(next)")
        }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            close(lock)
            throw Failure("another node is using the data directory \(path); stop it or change node.data_dir")
        }
        owner = DataOwner(of: path, lock: lock)
    }

    /// In milliseconds since 1970. The lock's file is never written.
    var createdAt: Int64? {
        var status = stat()
        return fstat(lock, &status) == 0 ? Int64(status.st_mtim.tv_sec) * 1000 : nil
    }

    deinit {
        owner?.returnFiles()
        close(lock)
    }

    /// Whether a node is using the directory.
    static func isLocked(_ path: String) -> Bool {
        let lock = open(path + "/sluice.lock", O_RDONLY | O_CLOEXEC)
        guard lock >= 0 else { return false }
        defer { close(lock) }
        return flock(lock, LOCK_SH | LOCK_NB) != 0
    }
}
