package import ConfigSchema

/// Removes definitions from a rule file. [ADR-0063]
package enum RuleFileExcerpt {
    /// Whether the file has variables or defaults, which objects in other files may need.
    package static func hasSharedDefinitions(_ source: SourceFile) -> Bool { !RuleDocuments([source]).shared.isEmpty }

    /// The rest keeps its text. If that would change its meaning, as with anchors or flow style, it becomes JSON.
    /// - Parameter ids: as in ``RuleIndexEntry/id``, or keys of `RuleDocuments.shared`.
    package static func removing(_ ids: Set<String>, from source: SourceFile) -> SourceFile {
        let all = RuleDocuments([source]).written
        let keys = Set(all.filter { ids.contains($0.key) }.values.map(\.key.start))
        guard !keys.isEmpty else { return source }
        let cut = SourceFile(name: source.name, bytes: removingBlocks(at: Set(keys.map(\.line)), from: source.bytes))
        let rest = RuleDocuments([cut])
        let expected = all.filter { !ids.contains($0.key) }.mapValues(\.value.canonicalJSON)
        if !rest.problems.hasErrors, rest.written.mapValues(\.value.canonicalJSON) == expected,
            cut.ruleVersion == source.ruleVersion
        {
            return cut
        }
        let documents = YAMLParser.parse(source).documents.map { removing(keys, from: $0).json + "\n" }
        return SourceFile(name: source.name, text: documents.joined(separator: "---\n"))
    }

    /// A block is a line and those after it that are indented further.
    private static func removingBlocks(at starts: Set<Int>, from bytes: [UInt8]) -> [UInt8] {
        var kept: [ArraySlice<UInt8>] = []
        var blockIndent: Int?
        for (index, line) in bytes.split(separator: 0x0A, omittingEmptySubsequences: false).enumerated() {
            let indent = line.prefix { $0 == 0x20 || $0 == 0x0D }.count
            if let blockIndent, indent > blockIndent || indent == line.count { continue }
            blockIndent = starts.contains(index + 1) ? indent : nil
            if blockIndent == nil { kept.append(line) }
        }
        if blockIndent != nil { kept.append([]) }
        return Array(kept.joined(separator: [0x0A]))
    }

    private static func removing(_ keys: Set<SourcePosition>, from node: YAMLNode) -> YAMLNode {
        switch node.content {
        case .scalar: return node
        case .sequence(let items):
            // A validation or a transformation is an item with a name.
            let rest = items.filter { item in item["name"].map { !keys.contains($0.start) } ?? true }
            return node.made(.sequence(rest))
        case .mapping(let entries):
            let rest = entries.filter { !keys.contains($0.key.start) }
            return node.made(.mapping(rest.map { YAMLEntry(key: $0.key, value: removing(keys, from: $0.value)) }))
        }
    }
}

extension RuleDocuments {
    /// The variables and defaults, by their names in ``definitions``.
    var shared: [String: YAMLEntry] {
        var values = Dictionary(variables.map { ("vars.\($0.name)", $0.value) }) { first, _ in first }
        for (id, value) in defaults { values["defaults.\(id)"] = value }
        values["test_defaults"] = testDefaults
        return values.reduce(into: [:]) { result, item in
            result[item.key] = taken[item.key].map { YAMLEntry(key: $0, value: item.value) }
        }
    }

    /// By id, the objects with the defaults and variables that they use.
    var meanings: [String: String] {
        objects.reduce(into: [:]) { result, object in
            let says = object.node.merged(over: defaults[object.defaultsKey]).removing("tests").rest.canonicalJSON
            let used = variables.filter { says.contains("${var:\($0.name)}") || says.contains("${var:\($0.name):") }
            result[object.indexID] = says + used.map { " \($0.name)=\($0.value.canonicalJSON)" }.sorted().joined()
        }
    }

    /// All that the files define.
    fileprivate var written: [String: YAMLEntry] {
        var result = shared
        for kind in ResourceKind.allCases { for entry in self[kind] { result[kind.id(entry.name)] = entry } }
        for object in objects { result[object.indexID] = YAMLEntry(key: object.key, value: object.node) }
        return result
    }
}

extension RawObject {
    fileprivate var indexID: String { RuleObjectDocument(kind, type: type, name: name).id }
}
