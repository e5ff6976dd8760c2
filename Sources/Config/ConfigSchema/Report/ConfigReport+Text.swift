extension ConfigReport.Item {
    /// Columns in front of the origins, where lines are not longer.
    private static let width = 48

    var json: String {
        switch self {
        case .value(let node, _): node.json
        case .group(let members):
            "{" + members.map { jsonQuoted($0.name) + ":" + $0.item.json }.joined(separator: ",") + "}"
        case .list(let items): "[" + items.map(\.json).joined(separator: ",") + "]"
        }
    }

    var yaml: String {
        lines.map { text, origin in
            guard let origin else { return text + "\n" }
            return text + String(repeating: " ", count: max(1, Self.width - text.count)) + "# \(origin)\n"
        }.joined()
    }

    private typealias Line = (text: String, origin: String?)

    private var lines: [Line] {
        switch self {
        case .value(let node, let origin): [(node.yamlText, origin)]
        case .group(let members): members.flatMap { Self.lines($0.name, $0.item) }
        case .list(let items):
            items.flatMap { item in
                item.lines.enumerated().map { (($0.offset == 0 ? "- " : "  ") + $0.element.text, $0.element.origin) }
            }
        }
    }

    private static func lines(_ name: String, _ item: Self) -> [Line] {
        let key = YAMLNode.isPlain(name) ? name : jsonQuoted(name)
        let inner = item.lines
        if case .value = item { return inner.map { ("\(key): \($0.text)", $0.origin) } }
        return inner.isEmpty ? [("\(key): {}", nil)] : [("\(key):", nil)] + inner.map { ("  " + $0.text, $0.origin) }
    }
}

extension YAMLNode {
    /// On one line.
    fileprivate var yamlText: String {
        guard let text, style == .plain else { return json }
        if case .string? = scalar, !Self.isPlain(text) { return json }
        return text
    }

    private static let letters = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_/.")

    /// Whether a text may stand without quotes and still be that text.
    fileprivate static func isPlain(_ text: String) -> Bool {
        text.first.map(letters.contains) == true && text.allSatisfy { letters.contains($0) || "-@+".contains($0) }
    }
}
