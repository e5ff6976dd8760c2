import Buffers
import ConfigSchema
import Glibc
import Logging
import Storage
import Synchronization

package struct AuditEntry: ControlMessage {
    /// RFC 3339.
    package var time: String
    package var node: String
    package var operation: String
    /// What was changed; never a secret or a payload.
    package var target: String
    package var caller: String
    package var callerKind: String
    package var address: String
    /// `ok`, or an error code.
    package var result: String
}

/// Records who changed what on this node, as JSON Lines in the data directory. At 8 MiB the file replaces `audit.jsonl.1`.
final class AuditLog: Sendable {
    private static let maxBytes = 8 << 20

    private let path: String
    private let node: String
    private let files: any FileOperations
    private let time: any TimeSource
    private let logger: Logger
    private let lock = Mutex(())

    init(dataDirectory: String, node: String, files: any FileOperations, time: any TimeSource, logger: Logger) {
        path = dataDirectory + "/audit.jsonl"
        self.node = node
        self.files = files
        self.time = time
        self.logger = logger
    }

    /// An entry that cannot be written goes to the log output instead.
    func record(_ operation: String, _ target: String, by caller: Caller, failure: ControlError?) {
        func short(_ text: String) -> String { String(String.UnicodeScalarView(text.unicodeScalars.prefix(256))) }
        let entry = AuditEntry(
            time: Timestamp.rfc3339(milliseconds: time.read().wall), node: node, operation: operation,
            target: short(target), caller: short(caller.name), callerKind: caller.kind.rawValue,
            address: caller.address,
            result: failure?.kind.rawValue ?? "ok")
        do {
            let line = try ControlJSON.encode(entry) + [0x0A]
            try lock.withLock { _ in try append(line) }
        } catch {
            logger.warning(
                "Cannot write an entry to the audit log.",
                metadata: [
                    "audit.operation": "\(operation)", "audit.target": "\(entry.target)",
                    "audit.caller": "\(entry.caller)",
                    "audit.result": "\(entry.result)", "error": "\(error)",
                ])
        }
    }

    /// The newest entries, the oldest of them first.
    func latest(_ count: Int) throws(ControlError) -> [AuditEntry] {
        let bytes = lock.withLock { _ in [path + ".1", path].flatMap { (try? files.readFile($0)) ?? [] } }
        // A line that a power loss has torn is skipped.
        return bytes.split(separator: 0x0A).suffix(count).compactMap {
            try? ControlJSON.decode(AuditEntry.self, from: Array($0))
        }
    }

    private func append(_ line: [UInt8]) throws {
        let file = files.open(path, flags: O_WRONLY | O_APPEND | O_CREAT)
        try files.check(Int(file), "open", path)
        defer { files.close(file) }
        let size = files.size(file)
        try files.check(size, "fstat", path)
        do { try line.withUnsafeBytes { try files.write($0, to: file, at: size, path: path) } } catch {
            _ = files.truncate(file, to: size)
            throw error
        }
        if size >= Self.maxBytes { try files.check(files.rename(path, to: path + ".1"), "rename", path) }
    }
}
