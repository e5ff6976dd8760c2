package import Buffers

/// Reads the escape sequences of JSON strings in any text. What is not a valid sequence stays as it is.
package enum JSONEscapes {
    private static let backslash = UInt8(ascii: "\\")

    package static func appendUnescaped(_ text: Bytes, to output: OutputBuffer) {
        output.reserve(text.count)
        output.advance(unescape(text, into: output.writePointer.assumingMemoryBound(to: UInt8.self)))
    }

    /// - Parameter target: has room for the text, and may be the text's own memory.
    /// - Returns: the bytes written.
    static func unescape(_ text: Bytes, into target: UnsafeMutablePointer<UInt8>) -> Int {
        guard let source = text.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return 0 }
        var offset = 0
        var count = 0
        while offset < text.count {
            // In JSON within a string, most escapes are quotes. This loop drops their backslashes without a branch.
            while offset &+ 1 < text.count, Self.isPlainOrQuote(source[offset], source[offset &+ 1]) {
                let byte = source[offset]
                target[count] = byte
                count &+= byte == backslash ? 0 : 1
                offset &+= 1
            }
            var byte = source[offset]
            offset += 1
            if byte == backslash, offset < text.count {
                if let plain = plain(source[offset]) {
                    byte = plain
                    offset += 1
                } else if let (scalar, end) = scalar(in: text, at: offset - 1) {
                    UTF8.encode(scalar) {
                        target[count] = $0
                        count += 1
                    }
                    offset = end
                    continue
                }
            }
            target[count] = byte
            count += 1
        }
        return count
    }

    /// The bytes of a string that ``PackedRow`` has escaped.
    static func unescapedCount(_ text: Bytes) -> Int {
        guard let source = text.baseAddress?.assumingMemoryBound(to: UInt8.self), text.count > 1 else {
            return text.count
        }
        // The compiler vectorizes this loop.
        var backslashes: UInt32 = 0
        var quotes: UInt32 = 0
        for index in 1..<text.count {
            let isBackslash: UInt32 = source[index &- 1] == backslash ? 1 : 0
            backslashes &+= isBackslash
            quotes &+= isBackslash & (source[index] == UInt8(ascii: "\"") ? 1 : 0)
        }
        if backslashes == quotes { return text.count - Int(quotes) }
        var offset = 0
        var count = 0
        while offset < text.count {
            if text[offset] != backslash {
                offset += 1
            } else if offset + 1 < text.count, text[offset + 1] == UInt8(ascii: "u"),
                let (scalar, end) = scalar(in: text, at: offset)
            {
                count += UTF8.width(scalar) - 1
                offset = end
            } else {
                offset += 2
            }
            count += 1
        }
        return count
    }

    @inline(__always)
    private static func isPlainOrQuote(_ byte: UInt8, _ next: UInt8) -> Bool {
        (byte ^ backslash) | (next == UInt8(ascii: "\"") ? 1 : 0) != 0
    }

    @inline(__always)
    private static func plain(_ letter: UInt8) -> UInt8? {
        switch letter {
        case UInt8(ascii: "\""), backslash, UInt8(ascii: "/"): letter
        case UInt8(ascii: "n"): 0x0A
        case UInt8(ascii: "r"): 0x0D
        case UInt8(ascii: "t"): 0x09
        case UInt8(ascii: "b"): 0x08
        case UInt8(ascii: "f"): 0x0C
        default: nil
        }
    }

    /// `\uXXXX`, or two of them for a surrogate pair.
    private static func scalar(in text: Bytes, at start: Int) -> (Unicode.Scalar, end: Int)? {
        guard let first = unit(in: text, at: start) else { return nil }
        if let scalar = Unicode.Scalar(first) { return (scalar, start + 6) }
        guard first < 0xDC00, let second = unit(in: text, at: start + 6), (0xDC00...0xDFFF).contains(second) else {
            return nil
        }
        return Unicode.Scalar(0x10000 + (first - 0xD800) << 10 + (second - 0xDC00)).map { ($0, start + 12) }
    }

    private static func unit(in text: Bytes, at start: Int) -> UInt32? {
        guard start + 6 <= text.count, text[start] == backslash, text[start + 1] == UInt8(ascii: "u") else {
            return nil
        }
        var value: UInt32 = 0
        for byte in text[start + 2..<start + 6] {
            guard let digit = HexText.value(of: byte) else { return nil }
            value = value << 4 | UInt32(digit)
        }
        return value
    }
}
