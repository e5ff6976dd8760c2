import Buffers
import Glibc
import RuleEngine

/// A line that ``InfluxDBRenderer`` has made, read in place. Names are escaped.
struct WrittenPoint {
    /// Without its end.
    let line: Bytes

    static func all(in body: Bytes) -> [WrittenPoint] {
        var points: [WrittenPoint] = []
        var rest = body
        while !rest.isEmpty {
            let series = length(of: rest, until: " ")
            let end = series + length(of: Bytes(rebasing: rest[series...]), until: "\n", hasStrings: true)
            points.append(WrittenPoint(line: Bytes(rebasing: rest[..<end])))
            rest = Bytes(rebasing: rest.dropFirst(end + 1))
        }
        return points
    }

    /// Whether a string of these lines has a line break.
    static func hasLineBreak(in body: Bytes) -> Bool {
        guard let start = body.baseAddress, !body.isEmpty, memchr(start, 0x0A, body.count - 1) != nil,
            memchr(start, 0x22, body.count) != nil
        else { return false }
        var rest = body
        while !rest.isEmpty {
            let series = length(of: rest, until: " ")
            let fields = Bytes(rebasing: rest[series...])
            let end = length(of: fields, until: "\n", hasStrings: true)
            if fields[..<end].contains(UInt8(ascii: "\n")) { return true }
            rest = Bytes(rebasing: fields.dropFirst(end + 1))
        }
        return false
    }

    /// Of the series, the field keys and the times of these lines: FNV-1a, in one pass.
    static func hashWithoutValues(of body: Bytes) -> UInt64 {
        var hash = FNV1a.basis
        var (spaces, isInValue, isInString, isEscaped) = (0, false, false, false)
        for byte in body {
            if !exchange(&isEscaped, with: false) {
                switch Unicode.Scalar(byte) {
                case "\\": isEscaped = true
                case "\"" where isInValue: isInString.toggle()
                case _ where isInString: break
                case "=": isInValue = spaces == 1
                case ",": isInValue = false
                case " ": (spaces, isInValue) = (spaces + 1, false)
                case "\n": spaces = 0
                default: break
                }
            }
            if !isInValue { hash = FNV1a.step(hash, UInt64(byte)) }
        }
        return hash
    }

    var measurement: Bytes { Bytes(rebasing: series[..<Self.length(of: series, until: ",")]) }
    var tags: [(key: Bytes, value: Bytes)] { Self.pairs(series.dropFirst(measurement.count + 1), hasStrings: false) }
    var fields: [(key: Bytes, value: Bytes)] {
        Self.pairs(line[..<fieldsEnd].dropFirst(series.count + 1), hasStrings: true)
    }
    var time: Int { NumberText.integer(Bytes(rebasing: line.dropFirst(fieldsEnd + 1))) ?? 0 }

    /// As InfluxDB's errors name it.
    static func type(ofField value: Bytes) -> String {
        switch value.last {
        case UInt8(ascii: "\""): "string"
        case UInt8(ascii: "i"): "integer"
        case UInt8(ascii: "u"): "unsigned"
        case UInt8(ascii: "e"): "boolean"
        default: "float"
        }
    }

    private var series: Bytes { Bytes(rebasing: line[..<Self.length(of: line, until: " ")]) }
    private var fieldsEnd: Int { line.lastIndex(of: UInt8(ascii: " ")) ?? line.count }

    private static func pairs(_ text: Slice<Bytes>, hasStrings: Bool) -> [(key: Bytes, value: Bytes)] {
        var pairs: [(key: Bytes, value: Bytes)] = []
        var rest = Bytes(rebasing: text)
        while !rest.isEmpty {
            let pair = Bytes(rebasing: rest[..<length(of: rest, until: ",", hasStrings: hasStrings)])
            let key = length(of: pair, until: "=")
            pairs.append((Bytes(rebasing: pair[..<key]), Bytes(rebasing: pair.dropFirst(key + 1))))
            rest = Bytes(rebasing: rest.dropFirst(pair.count + 1))
        }
        return pairs
    }

    /// The bytes before the first separator that is not escaped.
    /// - Parameter hasStrings: the text is fields. Their keys have no quote, so each quote belongs to a string.
    private static func length(of text: Bytes, until separator: Unicode.Scalar, hasStrings: Bool = false) -> Int {
        var index = 0
        var isInString = false
        while index < text.count, isInString || text[index] != separator.value {
            if hasStrings, text[index] == UInt8(ascii: "\"") { isInString.toggle() }
            index += text[index] == UInt8(ascii: "\\") ? 2 : 1
        }
        return min(index, text.count)
    }
}
