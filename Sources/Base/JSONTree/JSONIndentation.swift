/// Indents JSON text without parsing it, so that its numbers and the order of its members stay as they are.
package enum JSONIndentation {
    /// - Parameter compact: JSON without white space.
    package static func indented(_ compact: String) -> String {
        var result: [UInt8] = []
        var depth = 0
        var isInText = false
        var isEscaped = false
        func lineBreak() { result += [0x0A] + [UInt8](repeating: 0x20, count: depth * 2) }
        for byte in compact.utf8 {
            if isInText {
                result.append(byte)
                isInText = isEscaped || byte != UInt8(ascii: "\"")
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
                continue
            }
            switch byte {
            case UInt8(ascii: "{"), UInt8(ascii: "["):
                result.append(byte)
                depth += 1
                lineBreak()
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                depth -= 1
                let isEmpty = result.reversed().first { $0 != 0x20 && $0 != 0x0A }
                if isEmpty == UInt8(ascii: "{") || isEmpty == UInt8(ascii: "[") {
                    while result.last == 0x20 || result.last == 0x0A { result.removeLast() }
                } else {
                    lineBreak()
                }
                result.append(byte)
            case UInt8(ascii: ","):
                result.append(byte)
                lineBreak()
            case UInt8(ascii: ":"): result += [byte, 0x20]
            default:
                result.append(byte)
                isInText = byte == UInt8(ascii: "\"")
            }
        }
        return String(decoding: result, as: UTF8.self)
    }
}
