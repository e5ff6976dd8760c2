import ConfigSchema

/// Bytes written as text.
enum ByteText {
    static let encodings = ["hex", "base64"]

    /// The encoding of a mapping such as `{hex: …}` or `{$base64: …}`; nil for any other node.
    static func encoding(of node: YAMLNode) -> String? {
        guard let entries = node.entries, entries.count == 1, entries[0].value.text != nil else { return nil }
        return encodings.first { entries[0].name == $0 || entries[0].name == "$" + $0 }
    }

    /// - Parameter encoding: one of ``encodings``.
    static func bytes(_ text: String, encoding: String) -> [UInt8]? { encoding == "hex" ? hex(text) : base64(text) }

    static func hexDigits(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// White space between digits is skipped; nil for other characters or an odd count.
    static func hex(_ text: String) -> [UInt8]? {
        var result: [UInt8] = []
        var high: UInt8?
        for character in text where character != " " && character != "\n" {
            guard let value = character.hexDigitValue, character.isASCII else { return nil }
            if let first = high {
                result.append(first << 4 | UInt8(value))
                high = nil
            } else {
                high = UInt8(value)
            }
        }
        return high == nil ? result : nil
    }

    /// The standard alphabet, padding optional; nil for anything else. [RFC 4648 §4]
    static func base64(_ text: String) -> [UInt8]? {
        var result: [UInt8] = []
        var bits: UInt32 = 0
        var count = 0
        var digits = text.utf8.filter { $0 != 0x20 && $0 != 0x0A }
        while digits.last == UInt8(ascii: "=") { digits.removeLast() }
        for byte in digits {
            let value: UInt8
            switch byte {
            case 0x41...0x5A: value = byte - 0x41
            case 0x61...0x7A: value = byte - 0x61 + 26
            case 0x30...0x39: value = byte - 0x30 + 52
            case UInt8(ascii: "+"): value = 62
            case UInt8(ascii: "/"): value = 63
            default: return nil
            }
            bits = bits << 6 | UInt32(value)
            count += 6
            if count >= 8 {
                count -= 8
                result.append(UInt8(truncatingIfNeeded: bits >> UInt32(count)))
            }
        }
        return count < 6 ? result : nil
    }
}
