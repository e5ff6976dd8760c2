import Buffers

/// Writes a field of an exported CSV file. An apostrophe keeps a spreadsheet from running text as a formula, and from
/// rounding an id or dropping its zeros.
enum CSVField {
    /// A spreadsheet's precision.
    private static let maxDigits = 15
    private static let wideSigns = ["＝", "＋", "－", "＠"].map { Array($0.utf8) }

    static func append(text: Bytes, to output: OutputBuffer) {
        let quote = UInt8(ascii: "\"")
        output.reserve(2 * text.count + 3)
        output.append(quote)
        if needsApostrophe(text) { output.append(UInt8(ascii: "'")) }
        let target = output.writePointer.assumingMemoryBound(to: UInt8.self)
        var count = 0
        for byte in text {
            target[count] = byte
            target[count + 1] = quote
            count += byte == quote ? 2 : 1
        }
        output.advance(count + 1)
        target[count] = quote
    }

    /// - Parameter digits: with their sign.
    static func append(integer digits: Bytes, to output: OutputBuffer) {
        let isLong = digits.count - (digits.first == UInt8(ascii: "-") ? 1 : 0) > maxDigits
        if isLong { append(text: digits, to: output) } else { output.append(digits) }
    }

    private static func needsApostrophe(_ text: Bytes) -> Bool {
        let isNegative = text.first == UInt8(ascii: "-")
        if let number = Number(Bytes(rebasing: text.dropFirst(isNegative ? 1 : 0))) {
            return number.digits > maxDigits || number.hasLeadingZero || number.hasExponent
        }
        let rest = text.drop { $0 == UInt8(ascii: " ") }
        guard let first = rest.first else { return false }
        return "=+-@\t\r\n".utf8.contains(first) || first == 0xEF && wideSigns.contains { rest.starts(with: $0) }
    }

    /// A decimal number without a sign.
    private struct Number {
        var digits = 0
        let hasLeadingZero: Bool
        let hasExponent: Bool

        init?(_ text: Bytes) {
            var rest = text[...]
            func skipDigits() -> Int {
                let count = rest.prefix { $0 &- 0x30 < 10 }.count
                rest = rest.dropFirst(count)
                return count
            }
            func skip(_ marks: String) -> Bool {
                guard let first = rest.first, marks.utf8.contains(first) else { return false }
                rest = rest.dropFirst()
                return true
            }
            digits = skipDigits()
            hasLeadingZero = digits > 1 && text[0] == 0x30
            if skip(".") { digits += skipDigits() }
            guard digits > 0 else { return nil }
            hasExponent = skip("eE")
            if hasExponent { _ = skip("+-") }
            guard !hasExponent || skipDigits() > 0, rest.isEmpty else { return nil }
        }
    }
}
