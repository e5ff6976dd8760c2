/// Writes and reads Base64. The decoders differ in the text that they accept. [RFC 4648]
public enum Base64 {
    private static let standardAlphabet: StaticString =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
    private static let urlAlphabet: StaticString = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"

    /// The standard alphabet, with padding. [RFC 4648 §4]
    package static func append(_ bytes: Bytes, to output: OutputBuffer) {
        appendUnpadded(bytes, alphabet: standardAlphabet, to: output)
        for _ in 0..<(3 - bytes.count % 3) % 3 { output.append(UInt8(ascii: "=")) }
    }

    /// The allocating form of ``append(_:to:)``.
    package static func encode(_ bytes: [UInt8]) -> String {
        let output = OutputBuffer()
        bytes.withUnsafeBytes { append($0, to: output) }
        return output.description
    }

    /// The alphabet with `-` and `_`, without padding. [RFC 7515 §2]
    package static func encodeURL(_ bytes: [UInt8]) -> String {
        let output = OutputBuffer()
        bytes.withUnsafeBytes { appendURL($0, to: output) }
        return output.description
    }

    /// The same without an allocation.
    package static func appendURL(_ bytes: Bytes, to output: OutputBuffer) {
        appendUnpadded(bytes, alphabet: urlAlphabet, to: output)
    }

    /// Requires padding, and skips white space.
    /// - Returns: false for invalid text; the output then holds a part of the bytes.
    package static func appendDecoded(_ text: Bytes, to output: OutputBuffer) -> Bool {
        output.reserve(text.count / 4 * 3 + 3)
        var group: UInt32 = 0
        var digits = 0
        var padding = 0
        for byte in text where !isSpace(byte) {
            if byte == UInt8(ascii: "=") {
                padding += 1
                group <<= 6
            } else {
                guard padding == 0, let six = value(of: byte) else { return false }
                group = group << 6 | UInt32(six)
            }
            digits += 1
            guard digits == 4 else { continue }
            guard padding <= 2 else { return false }
            output.append(UInt8(truncatingIfNeeded: group >> 16))
            if padding < 2 { output.append(UInt8(truncatingIfNeeded: group >> 8)) }
            if padding < 1 { output.append(UInt8(truncatingIfNeeded: group)) }
            group = 0
            digits = 0
        }
        return digits == 0
    }

    /// The allocating form of ``appendDecoded(_:to:)``.
    package static func decode(_ text: some Sequence<UInt8>) -> [UInt8]? {
        let output = OutputBuffer()
        return Array(text).withUnsafeBytes { appendDecoded($0, to: output) } ? Array(output.bytes) : nil
    }

    /// Padding is optional. Nil for white space, and if the bits after the last byte are not zero. [RFC 4648 §3.5]
    package static func decodeCanonical(_ text: some StringProtocol) -> [UInt8]? {
        var digits = Array(text.utf8)
        if digits.count % 4 == 0 {
            for _ in 0..<2 where digits.last == UInt8(ascii: "=") { digits.removeLast() }
        }
        return pack(digits, value(of:))
    }

    /// Accepts only text that ``encodeURL(_:)`` can return.
    package static func decodeURL(_ text: some StringProtocol) -> [UInt8]? {
        pack(Array(text.utf8)) { digit in
            switch digit {
            case UInt8(ascii: "-"): 62
            case UInt8(ascii: "_"): 63
            case UInt8(ascii: "+"), UInt8(ascii: "/"): nil
            default: value(of: digit)
            }
        }
    }

    /// The six bits of a digit of the standard alphabet.
    @inlinable @inline(__always)
    public static func value(of digit: UInt8) -> UInt8? {
        switch digit {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): digit - 0x41
        case UInt8(ascii: "a")...UInt8(ascii: "z"): digit - 0x61 + 26
        case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - 0x30 + 52
        case UInt8(ascii: "+"): 62
        case UInt8(ascii: "/"): 63
        default: nil
        }
    }

    private static func appendUnpadded(_ bytes: Bytes, alphabet: StaticString, to output: OutputBuffer) {
        output.reserve((bytes.count + 2) / 3 * 4)
        let digits = alphabet.utf8Start
        var target = output.writePointer.assumingMemoryBound(to: UInt8.self)
        for position in stride(from: 0, to: bytes.count, by: 3) {
            let second = position &+ 1 < bytes.count ? Int(bytes[position &+ 1]) : 0
            let third = position &+ 2 < bytes.count ? Int(bytes[position &+ 2]) : 0
            let group = Int(bytes[position]) << 16 | second << 8 | third
            for index in 0..<4 { target[index] = digits[group &>> (18 &- 6 &* index) & 63] }
            target += 4
        }
        output.advance((bytes.count * 4 + 2) / 3)
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 || byte == 0x0A || byte == 0x0D }

    private static func pack(_ digits: [UInt8], _ value: (UInt8) -> UInt8?) -> [UInt8]? {
        var bytes: [UInt8] = []
        var word = 0
        var bits = 0
        for digit in digits {
            guard let six = value(digit) else { return nil }
            word = (word << 6 | Int(six)) & 0xFFFF
            bits += 6
            if bits >= 8 {
                bits -= 8
                bytes.append(UInt8(truncatingIfNeeded: word >> bits))
            }
        }
        return bits < 6 && word & (1 << bits - 1) == 0 ? bytes : nil
    }
}
