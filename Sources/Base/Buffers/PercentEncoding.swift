/// Writes and reads the `%XX` escapes of URLs. [RFC 3986 §2.1]
public enum PercentEncoding {
    /// Escapes each byte for which `keeps` is false.
    @inlinable
    public static func append(_ bytes: Bytes, to output: OutputBuffer, keeping keeps: (UInt8) -> Bool) {
        for byte in bytes {
            if keeps(byte) {
                output.append(byte)
            } else {
                output.append(UInt8(ascii: "%"))
                output.append(HexText.upperDigit(byte >> 4))
                output.append(HexText.upperDigit(byte & 15))
            }
        }
    }

    /// Escapes all but unreserved characters.
    package static func append(_ bytes: Bytes, to output: OutputBuffer) {
        append(bytes, to: output, keeping: isUnreserved)
    }

    /// The allocating form of ``append(_:to:)``.
    package static func encode(_ text: String) -> String {
        String(decoding: encode(bytes: Array(text.utf8)), as: UTF8.self)
    }

    package static func encode(bytes: [UInt8]) -> [UInt8] {
        OutputBuffer.encode { output in bytes.withUnsafeBytes { append($0, to: output) } }
    }

    /// Letters, digits, `-`, `.`, `_`, `~`. [RFC 3986 §2.3]
    @inlinable @inline(__always)
    public static func isUnreserved(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
        case UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "~"): true
        default: false
        }
    }

    /// Nil if a percent sign lacks its two hexadecimal digits, or if the result is not UTF-8.
    package static func decode(_ text: some Sequence<UInt8>) -> String? {
        let (bytes, isValid) = unescape(Array(text))
        return isValid ? String(validating: bytes, as: UTF8.self) : nil
    }

    /// A percent sign without two hexadecimal digits stands for itself.
    package static func decodeLeniently(_ text: some Sequence<UInt8>) -> [UInt8] { unescape(Array(text)).bytes }

    private static func unescape(_ text: [UInt8]) -> (bytes: [UInt8], isValid: Bool) {
        var rest = text[...]
        var bytes: [UInt8] = []
        var isValid = true
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%"), let escaped = HexText.decode(rest.prefix(2))?.first {
                bytes.append(escaped)
                rest = rest.dropFirst(2)
            } else {
                if byte == UInt8(ascii: "%") { isValid = false }
                bytes.append(byte)
            }
        }
        return (bytes, isValid)
    }
}
