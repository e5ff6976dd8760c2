/// Writes and reads hexadecimal digits.
public enum HexText {
    /// - Parameter nibble: 0 to 15.
    @inlinable @inline(__always)
    public static func upperDigit(_ nibble: UInt8) -> UInt8 { nibble < 10 ? 0x30 + nibble : 0x37 + nibble }

    private static func lowerDigit(_ nibble: UInt8) -> UInt8 { nibble < 10 ? 0x30 + nibble : 0x57 + nibble }

    /// The value of a digit of either case.
    @inlinable @inline(__always)
    public static func value(of digit: UInt8) -> UInt8? {
        switch digit {
        case 0x30...0x39: digit &- 0x30
        case 0x41...0x46: digit &- 0x37
        case 0x61...0x66: digit &- 0x57
        default: nil
        }
    }

    /// Two lower-case digits for each byte.
    package static func append(_ bytes: Bytes, to output: OutputBuffer) {
        for byte in bytes {
            output.append(lowerDigit(byte >> 4))
            output.append(lowerDigit(byte & 15))
        }
    }

    /// Nil for anything but pairs of digits.
    package static func decode(_ text: some Sequence<UInt8>) -> [UInt8]? {
        var digits = text.makeIterator()
        var bytes: [UInt8] = []
        while let first = digits.next() {
            guard let high = value(of: first), let low = digits.next().flatMap(value(of:)) else { return nil }
            bytes.append(high << 4 | low)
        }
        return bytes
    }

    /// Stores the sixteen upper-case digits of a word.
    @inlinable @inline(__always)
    public static func store(_ word: UInt64, at target: UnsafeMutableRawPointer) {
        target.storeBytes(of: digits(UInt32(truncatingIfNeeded: word >> 32)).bigEndian, as: UInt64.self)
        target.storeBytes(of: digits(UInt32(truncatingIfNeeded: word)).bigEndian, toByteOffset: 8, as: UInt64.self)
    }

    /// Eight digits, the first one in the highest byte: each nibble in a byte of its own, then made a letter where it is
    /// above nine.
    @inlinable @inline(__always)
    static func digits(_ half: UInt32) -> UInt64 {
        var word = UInt64(half)
        word = (word | word << 16) & 0x0000_FFFF_0000_FFFF
        word = (word | word << 8) & 0x00FF_00FF_00FF_00FF
        word = (word | word << 4) & 0x0F0F_0F0F_0F0F_0F0F
        let letters = ((word &+ 0x0606_0606_0606_0606) >> 4) & 0x0101_0101_0101_0101
        return word &+ 0x3030_3030_3030_3030 &+ letters &* 7
    }
}

extension [UInt8] {
    /// In lower case.
    package var hexadecimal: String {
        let output = OutputBuffer()
        withUnsafeBytes { HexText.append($0, to: output) }
        return output.description
    }
}
