import Buffers
import RuleEngine

/// The escapes of InfluxDB's line protocol.
///
/// A name has no escape for a line break, and servers disagree about backslashes: InfluxDB 1 reads `\\,` as a backslash and a comma
/// of the name, and VictoriaMetrics as the name's end. So a name is refused unless all of them read it alike.
enum LineProtocol {
    enum Place: String {
        case measurement
        case tagKey = "tag key"
        case tagValue = "tag value"
        case fieldKey = "field key"
        /// Between the quotes.
        case string
    }

    static func failure(_ reason: String) -> EvaluationError { .badArgument(function: "influxdb", reason: reason) }

    /// Escapes what was appended after `mark`.
    static func escape(_ output: OutputBuffer, from mark: Int, as place: Place, in arena: Arena) throws(EvaluationError)
    {
        let text = Bytes(rebasing: output.bytes[mark...])
        guard place != .string else {
            let copy = try arena.string(copying: text).bytes
            output.truncate(to: mark)
            return try append(string: copy, to: output)
        }
        try checkWhole(name: text, place)
        guard text.contains(where: isSpecial) else { return }
        guard PayloadEncoding.isUTF8(text) else { throw failure("the \(place.rawValue) is not UTF-8") }
        let copy = try arena.string(copying: text).bytes
        output.truncate(to: mark)
        for (index, byte) in copy.enumerated() {
            if isSpecial(byte) {
                try check(byteAt: index, ofName: copy, place)
                if isSeparator(byte), place != .measurement || byte != UInt8(ascii: "=") {
                    output.append(UInt8(ascii: "\\"))
                }
            }
            output.append(byte)
        }
    }

    /// Appends the inside of a string, eight bytes at a time, since it is often a whole payload.
    static func append(string text: Bytes, to output: OutputBuffer) throws(EvaluationError) {
        let ones: UInt64 = 0x0101_0101_0101_0101
        /// The lowest set bit is in the first byte that is equal.
        func matches(_ word: UInt64, _ character: Unicode.Scalar) -> UInt64 {
            let difference = word ^ (ones &* UInt64(character.value))
            return (difference &- ones) & ~difference & (ones << 7)
        }
        guard let source = text.baseAddress else { return }
        // Each byte may get a backslash.
        output.reserve(2 * text.count)
        let target = output.writePointer
        var read = 0
        var written = 0
        var allBits: UInt64 = 0
        while read < text.count {
            if text.count &- read >= 8 {
                let word = source.loadUnaligned(fromByteOffset: read, as: UInt64.self)
                target.storeBytes(of: word, toByteOffset: written, as: UInt64.self)
                allBits |= word
                let plain = (matches(word, "\"") | matches(word, "\\")).trailingZeroBitCount >> 3
                read &+= plain
                written &+= plain
                if plain == 8 { continue }
            }
            let byte = source.load(fromByteOffset: read, as: UInt8.self)
            if isQuoteOrBackslash(byte) {
                target.storeBytes(of: UInt8(ascii: "\\"), toByteOffset: written, as: UInt8.self)
                written &+= 1
            }
            target.storeBytes(of: byte, toByteOffset: written, as: UInt8.self)
            allBits |= UInt64(byte)
            read &+= 1
            written &+= 1
        }
        guard allBits & (ones << 7) == 0 || PayloadEncoding.isUTF8(text) else {
            throw failure("the string is not UTF-8")
        }
        output.advance(written)
    }

    /// A name as the server stores it.
    static func unescaped(name: Bytes) -> [UInt8] {
        name.indices.compactMap { index in
            let isEscape = name[index] == UInt8(ascii: "\\") && index + 1 < name.count && isSeparator(name[index + 1])
            return isEscape ? nil : name[index]
        }
    }

    @inline(__always)
    private static func isSeparator(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: " ") || byte == UInt8(ascii: ",") || byte == UInt8(ascii: "=")
    }

    @inline(__always)
    private static func isQuoteOrBackslash(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
    }

    @inline(__always)
    private static func isSpecial(_ byte: UInt8) -> Bool {
        byte < 0x20 || byte >= 0x80 || isSeparator(byte) || isQuoteOrBackslash(byte)
    }

    private static func checkWhole(name: Bytes, _ place: Place) throws(EvaluationError) {
        guard !name.isEmpty else { throw failure("the \(place.rawValue) is empty") }
        if place == .measurement, name[0] == UInt8(ascii: "#") {
            throw failure("the measurement begins with \"#\", which makes the line a comment")
        }
        // InfluxDB 1 drops such a field and reports success.
        if place == .tagKey || place == .fieldKey, compareBytes(name, Value.atom("time").bytes) == 0 {
            throw failure("InfluxDB does not store the \(place.rawValue) \"time\"")
        }
    }

    private static func check(byteAt index: Int, ofName name: Bytes, _ place: Place) throws(EvaluationError) {
        let problem: String
        switch name[index] {
        case ..<0x20: problem = "a line break or another control character"
        case UInt8(ascii: "\"") where place == .fieldKey: problem = "a quote"
        case UInt8(ascii: "\\") where index + 1 == name.count: problem = "a backslash at its end"
        case UInt8(ascii: "\\") where isSeparator(name[index + 1]) || isQuoteOrBackslash(name[index + 1]):
            problem = "a backslash before a space, a comma, \"=\", a quote or a backslash"
        default: return
        }
        throw failure("the \(place.rawValue) has \(problem), which line protocol cannot carry")
    }
}
