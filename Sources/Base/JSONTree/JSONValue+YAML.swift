extension JSONValue {
    /// An object as block YAML with sorted keys. Every scalar and list item is written as JSON, so no text can change its
    /// type. The API's rules are stored and hashed in this form, so it must not change.
    package var yaml: String { yaml(indent: "", hasBlockItems: false) }

    /// - Parameter hasBlockItems: whether an object in a list is written as a block too.
    package func yaml(indent: String, hasBlockItems: Bool) -> String {
        (members ?? [:]).sorted { $0.key < $1.key }.map { key, value in
            let isPlain = !key.isEmpty && key.utf8.allSatisfy { Self.plainKeyBytes.contains($0) } && key.first != "-"
            let head = indent + (isPlain ? key : JSONValue.string(key).flowYAML) + ":"
            switch value {
            case .object(let members) where !members.isEmpty:
                return head + "\n" + value.yaml(indent: indent + "  ", hasBlockItems: hasBlockItems)
            case .array(let items) where !items.isEmpty:
                return items.reduce(into: head + "\n") { text, item in
                    let block = hasBlockItems ? item.yaml(indent: indent + "    ", hasBlockItems: true) : ""
                    text += "\(indent)  - " + (block.isEmpty ? item.flowYAML + "\n" : block.dropFirst(indent.count + 4))
                }
            default: return "\(head) \(value.flowYAML)\n"
            }
        }.joined()
    }

    private static let plainKeyBytes = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-".utf8)

    /// JSON, with escapes for the characters that YAML forbids or reads as line breaks.
    package var flowYAML: String {
        text.unicodeScalars.reduce(into: "") { result, scalar in
            guard !scalar.isPrintableInYAML else { return result.unicodeScalars.append(scalar) }
            result += (scalar.value < 0x100 ? "\\u00" : "\\u") + String(scalar.value, radix: 16)
        }
    }
}

extension Unicode.Scalar {
    /// Whether YAML allows it without an escape, and libyaml does not read it as a line break. [YAML 1.2.2 §5.1]
    package var isPrintableInYAML: Bool {
        switch value {
        case ..<0x20, 0x7F...0x9F, 0x2028, 0x2029, 0xFEFF, 0xFFFE, 0xFFFF: false
        default: true
        }
    }
}
