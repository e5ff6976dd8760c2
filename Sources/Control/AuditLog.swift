import Buffers
import ConfigSchema
import Glibc
import Logging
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
    private let logger: Logger
    private let lock = Mutex(())

    init(dataDirectory: String, node: String, logger: Logger) {
        path = dataDirectory + "/audit.jsonl"
        self.node = node
        self.logger = logger
    }

    /// An entry that cannot be written goes to the log output instead.
    func record(_ operation: String, _ target: String, by caller: Caller, failure: ControlError?) {
        func short(_ text: String) -> String { String(String.UnicodeScalarView(text.unicodeScalars.prefix(256))) }
        let entry = AuditEntry(
            time: Timestamp.rfc3339(milliseconds: WallClock.microseconds / 1000), node: node, operation: operation,
            target: short(target), caller: short(caller.name), callerKind: caller.kind.rawValue,
            address: caller.address,
            result: failure?.kind.rawValue ?? "ok")
        do throws(ControlError) {
            let line = try ControlJSON.encode(entry) + [0x0A]
            try lock.withLock { _ throws(ControlError) in try append(line) }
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
        let bytes = lock.withLock { _ in [path + ".1", path].flatMap { FileReading.bytes(ofFile: $0) ?? [] } }
        // A line that a power loss has torn is skipped.
        return bytes.split(separator: 0x0A).suffix(count).compactMap {
            try? ControlJSON.decode(AuditEntry.self, from: Array($0))
        }
    }

    private func append(_ line: [UInt8]) throws(ControlError) {
        func failure() -> ControlError { ControlError(.failed, "\(path): \(String(cString: strerror(errno)))") }
        let file = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw failure() }
        defer { close(file) }
        let size = lseek(file, 0, SEEK_END)
        guard line.withUnsafeBytes({ WholeFile.write($0, to: file) }) else {
            let error = failure()
            _ = ftruncate(file, size)
            throw error
        }
        guard size < Self.maxBytes || rename(path, path + ".1") == 0 else { throw failure() }
    }
}
