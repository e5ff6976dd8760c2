/// A configuration as a person may see it: every key with its value and where that comes from, and no secret.
package struct ConfigReport: Sendable {
    /// A value of the configuration, secrets replaced already.
    package enum Item: Sendable {
        /// - Parameter origin: `sluice.yaml:12`, the name of a variable, or `default`.
        case value(YAMLNode, origin: String)
        case group([(name: String, item: Item)])
        case list([Item])
    }

    private let root: Item

    package init(_ values: ConfigValues) { root = Item(values) }

    /// The keys of the first level whose values are others than here. Secrets are not compared.
    package func changes(to other: ConfigReport) -> [String] {
        Set(roots + other.roots).filter { json($0) != other.json($0) }.sorted()
    }

    /// The keys of the first level.
    package var roots: [String] {
        if case .group(let members) = root { members.map(\.name) } else { [] }
    }

    /// YAML, with the origin of each value behind it.
    /// - Parameter key: a dotted path; nil for all.
    /// - Returns: nil when there is no such key.
    package func yaml(_ key: String? = nil) -> String? {
        guard let key else { return root.yaml }
        return item(at: key).map { key.split(separator: ".").reversed().reduce($0) { .group([(String($1), $0)]) }.yaml }
    }

    /// What stands at a key, as JSON; nil when there is no such key.
    package func json(_ key: String? = nil) -> String? { (key.map { item(at: $0) } ?? root)?.json }

    private func item(at key: String) -> Item? {
        key.split(separator: ".", omittingEmptySubsequences: false).reduce(Optional(root)) { item, name in
            guard case .group(let members)? = item else { return nil }
            return members.first { $0.name == name }?.item
        }
    }
}

extension ConfigReport.Item {
    fileprivate init(_ values: ConfigValues) {
        self = .group(
            values.fields.compactMap { field in
                Self.item(field, values).map { (field.name, $0) }
            })
    }

    /// - Returns: nil for a key that is absent and has no default, and for one without effect that nobody wrote.
    private static func item(_ field: any ConfigField, _ values: ConfigValues) -> Self? {
        switch values.storage[field.name] {
        case let group as ConfigValues: return Self(group)
        case let map as [Named<ConfigValues>] where !map.isEmpty:
            return .group(map.map { ($0.name, Self($0.value)) })
        case let list as [ConfigValues] where !list.isEmpty: return .list(list.map { Self($0) })
        case let list as [VariantValues] where !list.isEmpty: return .list(list.map { Self($0.values) })
        default: break
        }
        if let node = values.nodes[field.name] {
            let shown = node.withoutSecrets.spelled(as: values.storage[field.name])
            return .value(field.isSecret ? node.hidden : shown, origin: node.origin)
        }
        guard field.noEffect == nil, let text = field.defaultText else { return nil }
        let written = YAMLParser.parse(SourceFile(name: "default", text: text.isEmpty ? "\"\"" : text)).documents.first
        return written.map { .value($0, origin: "default") }
    }
}

extension YAMLNode {
    package static let hiddenText = "******"

    fileprivate var hidden: YAMLNode { replaced(by: Self.hiddenText) }

    private func replaced(by text: String) -> YAMLNode {
        var node = self
        (node.content, node.style) = (.scalar(text), .doubleQuoted)
        return node
    }

    /// A quoted number or a keyword in another letter case, in the form that it was read as.
    fileprivate func spelled(as value: (any Sendable)?) -> YAMLNode {
        guard let text, let value else { return self }
        let read = (value as? any RawRepresentable).map { "\($0.rawValue)" } ?? "\(value)"
        let isPlain = value is Bool || value is Int || value is Double || value is Limit<Int>
        guard isPlain || read != text && read.lowercased() == text.lowercased() else { return self }
        var node = self
        if read.lowercased() == text.lowercased() { node.content = .scalar(read) }
        if isPlain { node.style = .plain }
        return node
    }

    fileprivate var origin: String { source.isVariable ? source.name : "\(source.name):\(start.line)" }

    /// The node without what may be a secret in it: texts that come from a variable or file are shown as the reference that
    /// brought them, passwords in URLs and values with a telling name not at all.
    package var withoutSecrets: YAMLNode {
        var node = self
        switch content {
        case .scalar(let text):
            guard holdsSecret, let uninterpolated, case .string? = resolvedScalar else {
                return URLText.withoutPassword(text).map(replaced) ?? self
            }
            return replaced(by: URLText.withoutPassword(uninterpolated) ?? uninterpolated)
        case .sequence(let items): node.content = .sequence(items.map(\.withoutSecrets))
        case .mapping(let entries):
            node.content = .mapping(
                entries.map { entry in
                    let isTemplate = entry.value.text?.contains("${") ?? false
                    let hides = CredentialName.isOne(entry.name) && entry.value.kind == .scalar && !isTemplate
                    return YAMLEntry(key: entry.key, value: hides ? entry.value.hidden : entry.value.withoutSecrets)
                })
        }
        return node
    }
}

package enum URLText {
    /// `https://name:******@host/…?token=******`; nil for what holds no secret, or references in their places.
    package static func withoutPassword(_ text: String) -> String? {
        let named = withoutNamedPassword(text)
        return withoutSecretQuery(named ?? text) ?? named
    }

    private static func withoutSecretQuery(_ text: String) -> String? {
        guard text.contains("://"), let start = text.firstIndex(of: "?") else { return nil }
        var isChanged = false
        let fields = text[text.index(after: start)...].split(separator: "&", omittingEmptySubsequences: false).map {
            field in
            guard let equals = field.firstIndex(of: "="), CredentialName.isOne(String(field[..<equals])),
                case let value = field[field.index(after: equals)...], !value.isEmpty, !value.hasPrefix("${")
            else { return field }
            isChanged = true
            return field[...equals] + "******"
        }
        return isChanged ? text[...start] + fields.joined(separator: "&") : nil
    }

    private static func withoutNamedPassword(_ text: String) -> String? {
        guard let scheme = text.firstRange(of: "://") else { return nil }
        var colon: String.Index?
        var at: String.Index?
        var position = scheme.upperBound
        // What stands in a reference ends nothing.
        while position < text.endIndex, !"/?#".contains(text[position]) {
            if let end = endOfReference(at: position, in: text) {
                position = end
                continue
            }
            if text[position] == "@" { at = position }
            if text[position] == ":", colon == nil { colon = position }
            position = text.index(after: position)
        }
        guard let colon, let at, colon < at else { return nil }
        let password = text.index(after: colon)
        guard endOfReference(at: password, in: text) != at else { return nil }
        return text[...colon] + "******" + text[at...]
    }

    private static func endOfReference(at start: String.Index, in text: String) -> String.Index? {
        guard text[start...].hasPrefix("${") else { return nil }
        return text[start...].firstIndex(of: "}").map { text.index(after: $0) }
    }
}
