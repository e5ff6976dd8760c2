extension JSONValue {
    /// An object as block YAML with sorted keys. Every scalar and list item is written as JSON, so no text can change its type.
    package var yaml: String { yaml(indent: "") }

    private func yaml(indent: String) -> String {
        (members ?? [:]).sorted { $0.key < $1.key }.map { key, value in
            let isPlain = !key.isEmpty && key.utf8.allSatisfy { Self.plainKeyBytes.contains($0) } && key.first != "-"
            let head = indent + (isPlain ? key : JSONValue.string(key).flow) + ":"
            switch value {
            case .object(let members) where !members.isEmpty: return head + "\n" + value.yaml(indent: indent + "  ")
            case .array(let items) where !items.isEmpty:
                return head + "\n" + items.map { "\(indent)  - \($0.flow)\n" }.joined()
            default: return "\(head) \(value.flow)\n"
            }
        }.joined()
    }

    private static let plainKeyBytes = Set("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-".utf8)

    /// JSON, with escapes for the characters that YAML forbids or reads as line breaks.
    private var flow: String {
        var result = ""
        for scalar in text.unicodeScalars {
            switch scalar.value {
            case 0x7F...0x9F, 0x2028, 0x2029, 0xFEFF, 0xFFFE, 0xFFFF:
                result += (scalar.value < 0x100 ? "\\u00" : "\\u") + String(scalar.value, radix: 16)
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
