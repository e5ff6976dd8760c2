/// A text in which any character may be plain, percent-encoded or JSON-escaped, also several times over.
struct EscapedText {
    /// What a part of the text may stand for, and where that part ends.
    typealias Reading = (bytes: [UInt8], end: Int)

    private static let backslash = UInt8(ascii: "\\")
    private static let percent = UInt8(ascii: "%")
    private static let plus = UInt8(ascii: "+")
    private static let space = UInt8(ascii: " ")
    /// The bytes that may stand for something else.
    static let markers = [backslash, percent, plus, space]
    /// How often a character may be encoded in each way.
    private static let maxDepth = 3

    let bytes: [UInt8]

    /// All ways to read the character that starts there.
    func readings(at start: Int) -> [Reading] {
        var readings: [Reading] = []
        for (byte, end) in urlReadings(at: start) {
            readings.append(([byte], end))
            if byte == Self.backslash { readings += escapes(from: end) }
        }
        // A form has a plus for a space, and a receiver may quote either.
        for (read, end) in readings where read == [Self.plus] || read == [Self.space] {
            readings.append(([read[0] == Self.plus ? Self.space : Self.plus], end))
        }
        return readings
    }

    /// `%2541` is `%`, `%25` is `%` too, and the whole is `A`.
    private func urlReadings(at start: Int) -> [(byte: UInt8, end: Int)] {
        guard start < bytes.count else { return [] }
        var last = (byte: bytes[start], end: start + 1)
        var readings = [last]
        while last.byte == Self.percent, readings.count <= Self.maxDepth, let byte = number(at: last.end, digits: 2) {
            last = (UInt8(byte), last.end + 2)
            readings.append(last)
        }
        return readings
    }

    /// After a backslash. Each further level of JSON doubles the backslashes.
    private func escapes(from start: Int) -> [Reading] {
        let run = backslashes(from: start, limit: 1 << Self.maxDepth - 1)
        var readings: [Reading] = run.map { ([Self.backslash], $0) }
        for (byte, end) in urlReadings(at: run.last ?? start) {
            switch Unicode.Scalar(byte) {
            case "\"", "'", "/": readings.append(([byte], end))
            case "n": readings.append(([0x0A], end))
            case "r": readings.append(([0x0D], end))
            case "t": readings.append(([0x09], end))
            case "u": readings += unicodeEscapes(from: end)
            default: break
            }
        }
        return readings
    }

    /// After `\u`.
    private func unicodeEscapes(from start: Int) -> [Reading] {
        guard var value = number(at: start, digits: 4) else { return [] }
        var end = start + 4
        if (0xD800..<0xDC00).contains(value), let next = backslashes(from: end, limit: 1 << Self.maxDepth).last,
            let low = number(at: next + 1, digits: 4), (0xDC00..<0xE000).contains(low)
        {
            value = 0x10000 + (value - 0xD800) << 10 + (low - 0xDC00)
            end = next + 5
        }
        guard let scalar = Unicode.Scalar(value) else { return [] }
        // Many servers read the bytes of a header as Latin-1.
        return [(Array(scalar.utf8), end)] + ((0x80...0xFF).contains(value) ? [([UInt8(value)], end)] : [])
    }

    /// Where each backslash of a run ends.
    private func backslashes(from start: Int, limit: Int) -> [Int] {
        var ends: [Int] = []
        while ends.count < limit, let next = urlReadings(at: ends.last ?? start).last, next.byte == Self.backslash {
            ends.append(next.end)
        }
        return ends
    }

    private func number(at start: Int, digits: Int) -> UInt32? {
        guard start + digits <= bytes.count else { return nil }
        var value: UInt32 = 0
        for byte in bytes[start..<start + digits] {
            guard let digit = Character(Unicode.Scalar(byte)).hexDigitValue else { return nil }
            value = value << 4 | UInt32(digit)
        }
        return value
    }
}
