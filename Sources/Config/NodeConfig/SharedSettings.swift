package import ConfigSchema

/// What an operator has set for all nodes of a cluster at once: it lies over each node's configuration file and under its variables.
/// [EMQX ctl: conf load]
package struct SharedSettings: Sendable, Equatable {
    /// In the data directory: what a node starts with, whether or not it reaches the others by then.
    package static let fileName = "settings.yaml"

    /// Dotted keys, and their values as JSON: `mqtt.max_inflight` and `64`. A list is one value, and so is a mapping of names with dots.
    package var values: [String: String]

    package init(_ values: [String: String] = [:]) { self.values = values }

    /// The keys of a tree.
    /// - Parameter prefix: where the tree stands in the configuration; empty for all of it, which may have dotted names.
    package init(_ root: YAMLNode, at prefix: String = "") {
        values = [:]
        if prefix.isEmpty {
            for entry in root.unfolded.entries ?? [] { collect(entry.value, entry.name) }
        } else {
            collect(root, prefix)
        }
    }

    private mutating func collect(_ node: YAMLNode, _ key: String) {
        guard let entries = node.entries, !entries.isEmpty, !entries.contains(where: { $0.name.contains(".") }) else {
            values[key] = node.json
            return
        }
        for entry in entries { collect(entry.value, key + "." + entry.name) }
    }

    /// What a person writes behind a key, as a tree: YAML, or the text as it stands.
    package static func parsed(_ text: String, for key: String) -> SharedSettings {
        let source = SourceFile(name: key, text: text)
        return SharedSettings(EnvironmentOverrides.value(source, text), at: key)
    }

    /// Whether a key means something else on each node, or is needed to reach the others. A node whose addresses are wrong does not start.
    package static func isOfOneNode(_ key: String) -> Bool {
        ["node", "cluster", "health", "dashboard", "api_key"].contains { key == $0 || key.hasPrefix($0 + ".") }
            || key.hasPrefix("listeners.") && key.hasSuffix(".bind")
    }

    /// The values as a person may see them, without what may be a secret.
    package var shown: [String: String] {
        var shown: [String: String] = [:]
        for (key, value) in values {
            let isSecret = CredentialName.isOne(key.split(separator: ".").last.map(String.init) ?? key)
            let tree = YAMLParser.parse(SourceFile(name: key, text: value)).documents.first
            shown[key] = isSecret && !value.contains("${") ? "\"******\"" : tree?.withoutSecrets.json ?? value
        }
        return shown
    }

    /// The value that a person means who hands in again what ``shown`` has of a key: what is hidden there stays as it is.
    /// - Returns: nil where something is hidden that these do not have.
    package func restored(_ value: String, for key: String) -> String? {
        guard value.contains(YAMLNode.hiddenText) else { return value }
        func canonical(_ text: String?) -> String? {
            text.flatMap { YAMLParser.parse(SourceFile(name: key, text: $0)).documents.first?.canonicalJSON }
        }
        return canonical(shown[key]) == canonical(value) ? values[key] : nil
    }

    /// The keys that begin with this one.
    package func keys(under key: String) -> [String] {
        values.keys.filter { $0 == key || $0.hasPrefix(key + ".") }.sorted()
    }

    /// These with other values for some keys, nil for none. A key's place is its own: it takes that of those above and below it.
    package func changed(_ changes: [String: String?]) -> SharedSettings {
        var changed = self
        for (key, value) in changes {
            if value != nil {
                for other in values.keys where other.hasPrefix(key + ".") || key.hasPrefix(other + ".") {
                    changed.values[other] = nil
                }
            }
        }
        for (key, value) in changes { changed.values[key] = value }
        return changed
    }

    /// All of them, if a node can start with them. Else those of `kept` that are still among them, and of the others each that goes with these.
    /// - Parameter problems: what speaks against some settings; nothing for those that a node can start with.
    package func validPart(
        keeping kept: SharedSettings = SharedSettings(), problems: (SharedSettings) -> [ConfigProblem]
    ) -> (valid: SharedSettings, problems: [ConfigProblem]) {
        if problems(self).isEmpty { return (self, []) }
        var valid = SharedSettings(kept.values.filter { values[$0.key] == $0.value })
        if !problems(valid).isEmpty { valid = SharedSettings() }
        var found: [ConfigProblem] = []
        for (key, value) in values.sorted(by: { $0.key < $1.key }) where valid.values[key] == nil {
            var more = valid
            more.values[key] = value
            let against = problems(more)
            if against.isEmpty { valid = more } else { found += against }
        }
        return (valid, found)
    }

    /// The lines of a file that sets what ``shown`` has, a key in each.
    package var lines: String {
        shown.sorted { $0.key < $1.key }.map { key, value in
            let isPlain = key.utf8.allSatisfy { byte in
                (0x61...0x7A).contains(byte | 0x20) || (0x30...0x39).contains(byte) || "_-.".utf8.contains(byte)
            }
            return "\(isPlain ? key : jsonQuoted(key)): \(value)\n"
        }.joined()
    }

    /// The text of the file.
    package var yaml: String {
        var text = "# Set for all nodes with `sluice ctl conf set`; changes here are lost.\n"
        var open: [String] = []
        // By parts, so that a key's inner ones stand together.
        for (parts, value) in values.map({ ($0.key.split(separator: ".").map(String.init), $0.value) }).sorted(by: {
            a, b in
            a.0.lexicographicallyPrecedes(b.0)
        }) {
            let shared = zip(open, parts.dropLast()).prefix { $0 == $1 }.count
            for depth in shared..<parts.count {
                let isLast = depth == parts.count - 1
                let name = jsonQuoted(parts[depth])
                text += String(repeating: "  ", count: depth) + name + (isLast ? ": \(value)\n" : ":\n")
            }
            open = parts.dropLast()
        }
        return text
    }
}

extension YAMLNode {
    /// The mapping with each dotted name, such as `mqtt.max_inflight`, as the mappings that it stands for. What stands further below wins.
    var unfolded: YAMLNode {
        guard let entries, entries.contains(where: { $0.name.contains(".") }) else { return self }
        var root = self
        root.content = .mapping([])
        for entry in entries {
            let names = entry.name.split(separator: ".", omittingEmptySubsequences: false)
            let tree = names.reversed().reduce(entry.value) { value, name in
                var (key, node) = (entry.key, self)
                key.content = .scalar(String(name))
                node.content = .mapping([YAMLEntry(key: key, value: value)])
                return node
            }
            root = root.overlaid(by: tree)
        }
        return root
    }

    /// The mapping with another one's values in place of its own, key by key.
    func overlaid(by other: YAMLNode) -> YAMLNode {
        guard var merged = entries, let others = other.entries else { return other }
        for entry in others {
            if let index = merged.firstIndex(where: { $0.name == entry.name }) {
                merged[index].value = merged[index].value.overlaid(by: entry.value)
            } else {
                merged.append(entry)
            }
        }
        var node = self
        node.content = .mapping(merged)
        return node
    }
}
