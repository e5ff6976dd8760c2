package import ConfigSchema

/// Lays out committed rule files as one folder, with the files of their tables and schemas. Their names come from other
/// machines, so every path is checked to stay inside the folder. [ADR-0063]
package struct RuleFolder {
    package struct File {
        /// Relative to the folder.
        package let path: String
        package let bytes: [UInt8]
        /// What it defines, and no other rule file may define again. Nil for the file of a table or a schema.
        package let definitions: Set<String>?
        /// Something that the operator should know about it.
        package var note: String?
    }

    /// A rule file comes after the files that it refers to.
    package private(set) var files: [File] = []
    private let exists: (String) -> Bool
    /// The variables and defaults in ``files``.
    private var shared: [String: String] = [:]
    /// Of the objects in ``files``, among the files of their own owners.
    private var meanings: [String: String] = [:]

    /// - Parameter exists: whether there is a file at a path outside the folder, which is absolute or relative to it.
    package init(exists: @escaping (String) -> Bool) { self.exists = exists }

    /// Adds the rule files of one owner.
    /// - Parameter sources: with the parts of their tables and schemas.
    package mutating func add(_ sources: [SourceFile]) {
        let parts = RuleDocuments(sources.filter(AttachedData.isPart))
        let ruleFiles = sources.filter { !AttachedData.isPart($0) }
        meanings.merge(RuleDocuments(ruleFiles).meanings) { first, _ in first }
        for original in ruleFiles {
            // Several owners may have the same variables and defaults.
            let own = RuleDocuments([original]).shared.mapValues(\.value.canonicalJSON)
            let repeated = Set(own.filter { shared[$0.key] == $0.value }.keys)
            shared.merge(own) { first, _ in first }
            let source = RuleFileExcerpt.removing(repeated, from: original)
            let document = RuleDocuments([source])
            if !repeated.isEmpty, document.definitions.isEmpty { continue }
            for kind in [ResourceKind.table, .schema] {
                for entry in document[kind] { addData(of: entry, kind, parts.parts(of: kind, entry.name)) }
            }
            addRuleFile(named: source.name, source.bytes, definitions: document.definitions)
        }
    }

    /// The id of an object of these files that other variables or defaults would change.
    /// - Parameter folder: all rule files that would lie in the folder.
    package func changedObject(of written: [File], in folder: [SourceFile]) -> String? {
        let sources = written.filter { $0.definitions != nil }.map { SourceFile(name: $0.path, bytes: $0.bytes) }
        let together = RuleDocuments(folder).meanings
        return RuleDocuments(sources).meanings.keys.filter { together[$0] != meanings[$0] }.min()
    }

    private mutating func addRuleFile(
        named path: String, _ bytes: [UInt8], definitions: Set<String>, note: String? = nil
    ) {
        guard !files.contains(where: { $0.definitions != nil && $0.bytes == bytes }) else { return }
        let last = path.utf8.split(separator: UInt8(ascii: "/")).last ?? "".utf8[...]
        var name = String(decoding: last.drop { $0 == UInt8(ascii: ".") }.filter { $0 >= 0x20 }, as: UTF8.self)
        if !RuleFileFinder.isRuleFile(name) { name = (name.isEmpty ? "rules" : name) + ".yaml" }
        // Several folders or nodes may use one name.
        let dot = name.lastIndex(of: ".") ?? name.endIndex
        var unique = name
        for number in 2... {
            guard files.contains(where: { $0.path == unique }) else { break }
            unique = "\(name[..<dot])-\(number)\(name[dot...])"
        }
        files.append(File(path: unique, bytes: bytes, definitions: definitions, note: note))
    }

    private mutating func addData(of entry: YAMLEntry, _ kind: ResourceKind, _ parts: [YAMLNode]) {
        guard !parts.isEmpty else { return }
        let attached = Self.attachedFiles(of: entry, kind, parts)
        let isPlaceable = attached?.allSatisfy { file in
            Self.isInside(file.path)
                ? !files.contains { $0.path == file.path && $0.bytes != file.bytes } : exists(file.path)
        }
        if let attached, isPlaceable == true {
            for file in attached where Self.isInside(file.path) && !files.contains(where: { $0.path == file.path }) {
                files.append(file)
            }
            return
        }
        // The loader accepts the parts themselves in place of the files.
        for (index, part) in parts.enumerated() {
            addRuleFile(
                named: "\(kind.rawValue)-\(entry.name)-data-\(index + 1).yaml", part.source.bytes, definitions: [],
                note:
                    "it stands for the files of the \(kind.rawValue) \(entry.name), which have no place in this folder; "
                    + "delete it when they are back")
        }
    }

    /// Nil if the data is damaged.
    private static func attachedFiles(of entry: YAMLEntry, _ kind: ResourceKind, _ parts: [YAMLNode]) -> [File]? {
        guard let bytes = try? AttachedData.contents(parts, of: kind) else { return nil }
        func file(_ path: String, _ bytes: [UInt8]) -> File {
            File(path: AttachedPath.normalized(path), bytes: bytes, definitions: nil)
        }
        if kind == .schema { return SchemaBundle(encoded: bytes)?.files.map { file($0.path, $0.bytes) } }
        return entry.value["file"]?.text.map { [file($0, bytes)] }
    }

    /// By bytes, as the kernel reads a path: a combining mark hides a slash from `Character`.
    private static func isInside(_ path: String) -> Bool {
        let levels = path.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        return levels.allSatisfy { !$0.isEmpty && !$0.elementsEqual("..".utf8) && !$0.contains(0) }
    }
}
