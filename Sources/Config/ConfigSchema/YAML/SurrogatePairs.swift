/// JSON writes what is beyond U+FFFF as two escapes (`\ud83d\ude00`), which YAML does not know: it has `\U0001f600`.
///
/// The second form is two characters shorter; offsets into the changed text are turned back into those of the original.
struct SurrogatePairs {
    /// The text with each pair in YAML's form.
    let bytes: [UInt8]
    /// Where pairs end in the changed text, in Unicode scalars; ascending.
    private let ends: [Int]

    /// - Parameter json: a text whose strings are all in double quotes, as JSON's are.
    init(json: [UInt8]) {
        var changed: [UInt8] = []
        var ends: [Int] = []
        var copied = 0
        var scalars = 0
        var index = 0
        while index < json.count {
            let byte = json[index]
            guard byte == UInt8(ascii: "\\") else {
                if byte & 0xC0 != 0x80 { scalars += 1 }
                index += 1
                continue
            }
            guard let high = Self.unit(json, index), high & 0xFC00 == 0xD800, let low = Self.unit(json, index + 6),
                low & 0xFC00 == 0xDC00
            else {
                // The escaped character is stepped over, so that `\\ud83d` is no escape; only ASCII follows in valid JSON.
                let isASCII = index + 1 < json.count && json[index + 1] < 0x80
                index += isASCII ? 2 : 1
                scalars += isASCII ? 2 : 1
                continue
            }
            let digits = String(0x10000 + (high & 0x3FF) << 10 + (low & 0x3FF), radix: 16)
            changed += json[copied..<index]
            changed += "\\U\(String(repeating: "0", count: 8 - digits.count))\(digits)".utf8
            index += 12
            copied = index
            scalars += 10
            ends.append(scalars)
        }
        bytes = ends.isEmpty ? json : changed + json[copied...]
        self.ends = ends
    }

    /// The offset, in Unicode scalars of the original text, of an offset into the changed one.
    func original(_ offset: Int) -> Int {
        var low = 0
        var high = ends.count
        while low < high {
            let middle = (low + high) / 2
            if ends[middle] <= offset { low = middle + 1 } else { high = middle }
        }
        return offset + 2 * low
    }

    /// The number of an escape `\uXXXX`.
    private static func unit(_ bytes: [UInt8], _ index: Int) -> UInt32? {
        guard index + 6 <= bytes.count, bytes[index] == UInt8(ascii: "\\"), bytes[index + 1] == UInt8(ascii: "u") else {
            return nil
        }
        return bytes[index + 2..<index + 6].reduce(0) { value, byte in
            guard let value, let digit = Character(UnicodeScalar(byte)).hexDigitValue else { return nil }
            return value << 4 | UInt32(digit)
        }
    }
}
