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
        if place != .string { try checkWhole(name: text, place) }
        guard text.contains(where: isSpecial) else { return }
        guard PayloadEncoding.isUTF8(text) else { throw failure("the \(place.rawValue) is not UTF-8") }
        let copy = try arena.string(copying: text).bytes
        output.truncate(to: mark)
        for (index, byte) in copy.enumerated() {
            if isSpecial(byte) {
                if place != .string { try check(byteAt: index, ofName: copy, place) }
                if needsEscape(byte, place) { output.append(UInt8(ascii: "\\")) }
            }
            output.append(byte)
        }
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

    @inline(__always)
    private static func needsEscape(_ byte: UInt8, _ place: Place) -> Bool {
        switch place {
        case .string: isQuoteOrBackslash(byte)
        case .measurement: isSeparator(byte) && byte != UInt8(ascii: "=")
        case .tagKey, .tagValue, .fieldKey: isSeparator(byte)
        }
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
