import ConfigSchema

/// One value that a variable sets in the configuration tree.
struct Override {
    /// The keys from the root; elements of a list are numbered from 1.
    let path: [String]
    let value: YAMLNode

    /// The tree with the value in it; missing keys are created.
    func applied(to root: YAMLNode) -> YAMLNode {
        var root = root
        Self.set(&root, path[...], value)
        return root
    }

    /// The tree's current value at the path.
    func current(in root: YAMLNode) -> YAMLNode? {
        path.reduce(Optional(root)) { node, key in
            if let items = node?.items, let number = Int(key) {
                return number >= 1 && number <= items.count ? items[number - 1] : nil
            }
            return node?.entries?.first { Self.normalized($0.name) == Self.normalized(key) }?.value
        }
    }

    /// One override for each value in a mapping, so that the mapping is merged into the tree.
    var leaves: [Override] {
        guard let entries = value.entries, !entries.isEmpty else { return [self] }
        return entries.flatMap { Override(path: path + [$0.name], value: $0.value).leaves }
    }

    /// A problem of the variable. It does not show the value, which may be a secret.
    func problem(_ code: ProblemCode, _ message: String, severity: ConfigProblem.Severity, hint: String?)
        -> ConfigProblem
    {
        value.problem(
            code, "the variable \(value.source.name) \(message)", severity: severity, hint: hint, showsSource: false)
    }

    /// An error if the variable is empty and would remove a setting of access control. An empty variable is usually
    /// the result of an unset one in a script or a Compose file.
    func erasesAccessSetting(in root: YAMLNode) -> ConfigProblem? {
        guard value.source.bytes.allSatisfy({ $0 <= 0x20 }), AccessKeys.contains(path), current(in: root) != nil else {
            return nil
        }
        return problem(
            .badValue, "is empty and would remove \(path.joined(separator: "."))", severity: .error,
            hint: "give it a value or unset it; write null to remove the setting")
    }

    private static func normalized(_ key: String) -> String { key.lowercased().replacing("-", with: "_") }

    /// Keys that take a list of mappings.
    private static let lists: Set = ["authentication", "sources"]

    private static func set(_ node: inout YAMLNode, _ keys: ArraySlice<String>, _ value: YAMLNode) {
        guard let name = keys.first else {
            node = value
            return
        }
        let place = SourcePosition(line: 1, column: 1)
        func made(_ content: YAMLNode.Content) -> YAMLNode {
            YAMLNode(content, style: .plain, source: value.source, start: place, end: place)
        }
        if var items = node.items, let number = Int(name), (1...items.count + 1).contains(number) {
            if number > items.count { items.append(made(.mapping([]))) }
            set(&items[number - 1], keys.dropFirst(), value)
            node.content = .sequence(items)
            return
        }
        var entries = node.entries ?? []
        if let index = entries.firstIndex(where: { normalized($0.name) == normalized(name) }) {
            set(&entries[index].value, keys.dropFirst(), value)
        } else {
            // Their elements are numbered from 1. [EMQX: EMQX_AUTHENTICATION__1__SECRET]
            let isList = lists.contains(name) && keys.dropFirst().first.flatMap { Int($0) } != nil
            var child = made(isList ? .sequence([]) : .mapping([]))
            set(&child, keys.dropFirst(), value)
            entries.append(YAMLEntry(key: made(.scalar(name)), value: child))
        }
        node.content = .mapping(entries)
    }
}
