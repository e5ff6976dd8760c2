import ConfigSchema
import Glibc
import Logging
import Membership
import Mesh
import Storage
import Synchronization

/// Remembers which rule files this installation has had, so that a file that it never had is not taken for a deleted
/// one. It is a file in the data directory, and belongs to the queue of the rule loads. [ADR-0063]
///
///     data <identity of the data directory>
///     folder <hash of a configured path> <identity of that folder>
///     files <hash of a set of rule files>
///     has <hash of a file's name or an object's id, in the newest set>
///     had <hash of a file's name or an object's version, which the cluster has accepted>
final class RuleFileRecord: Sendable {
    private struct Content: Equatable {
        var dataDirectory: String?
        /// By the hash of their path, the identities of the folders that held rule files.
        var folders: [String: String] = [:]
        /// The newest last.
        var fileSets: [UInt64] = []
        /// Empty if the newest set has no objects.
        var names: Set<UInt64> = []
        /// The newest last.
        var accepted: [UInt64] = []
    }

    /// More than a rollback can reach. The oldest are forgotten, which only makes the node more careful.
    private static let maxFileSets = 64
    /// Of the accepted files and versions that the node no longer has.
    private static let maxEarlier = 4096

    private let options: RuleDeployment.Options
    private let files: any FileOperations
    private let logger: Logger
    /// Nil until there is a record.
    private let content: Mutex<Content?>

    init(_ options: RuleDeployment.Options, files: any FileOperations, logger: Logger) {
        self.options = options
        self.files = files
        self.logger = logger
        do throws(StorageError) {
            content = Mutex(try files.readFile(Self.path(options)).map(Self.parse))
        } catch {
            logger.warning("Cannot read the record of the rule files.", metadata: ["error": "\(error)"])
            content = Mutex(Content())
        }
    }

    /// - Parameter hash: see ``SubmittedRuleFiles/hash``.
    func hasHad(_ hash: UInt64) -> Bool { content.withLock { $0?.fileSets.contains(hash) ?? false } }

    /// Whether the files have changed since this installation first read them.
    var hasSeenChange: Bool { content.withLock { ($0?.fileSets.count ?? 0) > 1 } }

    /// The ids of the objects that this installation has had neither in that version nor in a file of that name.
    func unfamiliar(among objects: [RuleObject]) -> Set<String> {
        let accepted = Set(content.withLock { $0?.accepted ?? [] })
        return Set(objects.filter { accepted.isDisjoint(with: [Self.mark(file: $0.file), Self.mark($0)]) }.map(\.id))
    }

    /// A folder that held rule files is missing, or one without any of the known files and objects is in its place, as at
    /// a mount point.
    /// - Parameter acceptsOthers: whether any rule file will do.
    /// - Returns: its path.
    func lostFolder(given sources: [SourceFile], acceptsOthers: Bool = false) -> String? {
        let (known, names) = content.withLock { ($0?.folders ?? [:], $0?.names ?? []) }
        func areKnown(_ sources: [SourceFile]) -> Bool {
            guard !acceptsOthers, !names.isEmpty else { return !sources.isEmpty }
            return sources.contains { names.contains(Self.mark(file: $0.name)) }
                || !names.isDisjoint(with: Self.names(in: sources))
        }
        let replaced = options.paths.first { path in
            known[Self.key(path)].map { $0 != Self.identity(of: path) } == true
                && !areKnown(Self.sources(in: path, among: sources))
        }
        guard replaced == nil, !known.isEmpty else { return replaced }
        // The installation may have moved to other paths.
        let hasFolder = options.paths.compactMap(Self.identity).contains(where: known.values.contains)
        return hasFolder || areKnown(sources) ? nil : options.paths.first
    }

    /// Records valid files. Call it before they are submitted, since the outcome of that may remain unknown.
    /// - Parameters:
    ///   - submitted: the hash of the files that the cluster has from this node's name. It is never forgotten.
    ///   - isOwn: whether these came from this data directory. It matters only if a version without a record used that.
    func note(_ sources: [SourceFile], submitted: UInt64? = nil, isOwn: Bool = false) {
        let old = content.withLock { $0 }
        var new = Content(dataDirectory: Self.identity(of: options.sinks.dataDirectory))
        for path in options.paths where !Self.sources(in: path, among: sources).isEmpty {
            new.folders[Self.key(path)] = Self.identity(of: path)
        }
        if let old {
            // A deployment replaces only the folders. A restore replaces the data directory too.
            let isRestored = old.dataDirectory != new.dataDirectory && old.folders != new.folders
            if !isRestored, lostFolder(given: sources) == nil {
                (new.fileSets, new.accepted) = (old.fileSets, old.accepted)
            }
        } else if let submitted, isOwn, !sources.isEmpty {
            new.fileSets = [submitted]
        }
        let hash = SubmittedRuleFiles.hash(sources)
        new.fileSets = new.fileSets.filter { $0 != hash } + [hash]
        if new.fileSets.count > Self.maxFileSets { new.fileSets.remove(at: new.fileSets[0] == submitted ? 1 : 0) }
        if let old, old.fileSets.last == hash, !old.names.isEmpty {
            new.names = old.names
        } else {
            new.names = Self.names(in: sources)
        }
        store(new)
    }

    /// Records the outcome of a submission. A file counts once none of its objects is held back.
    func note(accepted: [RuleObject], heldBack: [RuleObject]) {
        guard var new = content.withLock({ $0 }) else { return }
        let whole = Set(accepted.map(\.file)).subtracting(heldBack.map(\.file))
        let marks = Set(accepted.map { Self.mark($0) } + whole.map { Self.mark(file: $0) })
        new.accepted = new.accepted.filter { !marks.contains($0) }.suffix(Self.maxEarlier) + marks.sorted()
        store(new)
    }

    private func store(_ new: Content) {
        guard content.withLock({ $0 != new }) else { return }
        content.withLock { $0 = new }
        do throws(StorageError) { try files.replaceFile(Self.path(options), with: Self.encode(new)) } catch {
            logger.warning(
                "Cannot write the record of the rule files. Changes to them while the node is stopped may be held back.",
                metadata: ["error": "\(error)"])
        }
    }

    // MARK: Files and objects

    private static func mark(file path: String) -> UInt64 {
        metaHash("file \(path.split(separator: "/").last ?? "")".utf8)
    }

    private static func mark(_ object: RuleObject) -> UInt64 { metaHash("\(object.id) \(object.hash)".utf8) }

    /// Of the objects and the files. Empty if there are no objects.
    private static func names(in sources: [SourceFile]) -> Set<UInt64> {
        let ids = SubmittedRuleFiles.index(sources).map { metaHash($0.id.utf8) }
        return ids.isEmpty ? [] : Set(ids + sources.map { mark(file: $0.name) })
    }

    // MARK: Folders

    private static func key(_ path: String) -> String { metaHex(metaHash(path.utf8)) }

    private static func sources(in path: String, among sources: [SourceFile]) -> [SourceFile] {
        let folder = path.hasSuffix("/") ? path : path + "/"
        return sources.filter { $0.name.hasPrefix(folder) }
    }

    /// The inode and its generation, which tell a folder from a later one at the same path. Device numbers may change at
    /// a reboot. Nil if there is no such folder.
    private static func identity(of path: String) -> String? {
        let folder = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard folder >= 0 else { return nil }
        defer { close(folder) }
        var status = stat()
        guard fstat(folder, &status) == 0 else { return nil }
        // FS_IOC_GETVERSION, which some file systems lack.
        var generation = 0
        return "\(status.st_ino).\(ioctl(folder, 0x8008_7601, &generation) == 0 ? generation : 0)"
    }

    // MARK: The file

    private static func path(_ options: RuleDeployment.Options) -> String {
        options.sinks.dataDirectory + "/rule-files"
    }

    private static func encode(_ content: Content) -> [UInt8] {
        var lines = content.dataDirectory.map { ["data \($0)\n"] } ?? []
        lines += content.folders.sorted(by: <).map { "folder \($0.key) \($0.value)\n" }
        lines += content.fileSets.map { "files \(metaHex($0))\n" }
        lines += content.names.sorted().map { "has \(metaHex($0))\n" }
        lines += content.accepted.map { "had \(metaHex($0))\n" }
        return Array(lines.joined().utf8)
    }

    /// Skips damaged lines, and those of other kinds.
    private static func parse(_ bytes: [UInt8]) -> Content {
        var content = Content()
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            switch (words.first, words.count) {
            case ("data", 2): content.dataDirectory = words[1]
            case ("folder", 3): content.folders[words[1]] = words[2]
            case ("files", 2): if let hash = UInt64(words[1], radix: 16) { content.fileSets.append(hash) }
            case ("has", 2): if let hash = UInt64(words[1], radix: 16) { content.names.insert(hash) }
            case ("had", 2): if let hash = UInt64(words[1], radix: 16) { content.accepted.append(hash) }
            default: continue
            }
        }
        return content
    }
}
