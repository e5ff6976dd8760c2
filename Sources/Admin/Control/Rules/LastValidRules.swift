import ConfigSchema
import Glibc
import Logging
import Mesh
import Storage
import Synchronization

/// A standalone node's copy of the rule files that it last activated, with the data of their tables and schemas. It has
/// their text, so references to secrets stay references. [ADR-0063]
///
/// The file is the hash of the sources in hexadecimal, and then each source's name, size in decimal and bytes. All but the
/// bytes end with a NUL.
final class LastValidRules: Sendable {
    private static let maxBytes = 64 * 1024 * 1024

    private let path: String
    private let files: any FileOperations
    private let logger: Logger
    /// The hash of the sources that this process has stored.
    private let stored = Mutex<UInt64?>(nil)

    init(in dataDirectory: String, files: any FileOperations, logger: Logger) {
        path = dataDirectory + "/last-rules"
        self.files = files
        self.logger = logger
    }

    /// Nil if there is no usable copy.
    func read() -> [SourceFile]? {
        do throws(StorageError) {
            guard let bytes = try files.readFile(path) else { return nil }
            if let sources = Self.decode(bytes) { return sources }
            logger.warning("The copy of the last valid rule files is damaged.", metadata: ["path": "\(path)"])
        } catch {
            logger.warning("Cannot read the copy of the last valid rule files.", metadata: ["error": "\(error)"])
        }
        return nil
    }

    func store(_ sources: [SourceFile]) {
        let hash = SubmittedRuleFiles.hash(sources)
        guard stored.withLock({ $0 != hash }) else { return }
        let bytes = sources.reduce(into: Array("\(metaHex(hash))\0".utf8)) {
            $0 += Array("\($1.name)\0\($1.bytes.count)\0".utf8) + $1.bytes
        }
        guard bytes.count <= Self.maxBytes else { return discard(because: "they exceed \(Self.maxBytes) bytes") }
        do throws(StorageError) {
            // A start on a full disk must not lose the copy.
            if (try? files.readFile(path)) != bytes { try files.replaceFile(path, with: bytes) }
            stored.withLock { $0 = hash }
        } catch { discard(because: "\(error)") }
    }

    /// An outdated copy would bring back rules that have been changed or deleted.
    func remove() {
        stored.withLock { $0 = nil }
        guard files.exists(path), case let result = files.remove(path), result < 0 else { return }
        logger.warning(
            "Cannot remove the outdated copy of the rule files.",
            metadata: ["path": "\(path)", "error": "\(String(cString: strerror(Int32(-result))))"])
    }

    private func discard(because reason: String) {
        logger.warning(
            "Cannot store a copy of the rule files. The node will not start while they are invalid.",
            metadata: ["error": "\(reason)"])
        remove()
    }

    private static func decode(_ bytes: [UInt8]) -> [SourceFile]? {
        var rest = bytes[...]
        func field() -> String? {
            guard let end = rest.firstIndex(of: 0) else { return nil }
            defer { rest = rest[(end + 1)...] }
            return String(decoding: rest[..<end], as: UTF8.self)
        }
        let hash = field()
        var sources: [SourceFile] = []
        while !rest.isEmpty {
            guard let name = field(), let size = field().flatMap({ Int($0) }), (0...rest.count).contains(size) else {
                return nil
            }
            sources.append(SourceFile(name: name, bytes: Array(rest.prefix(size))))
            rest = rest.dropFirst(size)
        }
        return hash == metaHex(SubmittedRuleFiles.hash(sources)) ? sources : nil
    }
}
