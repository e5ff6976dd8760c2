import Buffers
import RuleEngine

/// One line of `write_syntax`. A tag or a field with a missing value is left out. Valid as long as its ``LineStorage``.
struct PointTemplate: BitwiseCopyable {
    let fields: UnsafeBufferPointer<(key: LineText, value: FieldValue)>
    private let measurement: LineText
    private let tags: UnsafeBufferPointer<(key: LineText, value: LineText)>
    private let time: PointTime
    /// Whether a row may make two keys equal.
    private let hasVariableKeys: Bool

    init(_ line: WriteSyntax.Line, _ precision: TimePrecision, _ storage: LineStorage) throws(WriteSyntax.Mistake) {
        measurement = try LineText(line.measurement, as: .measurement, storage)
        let tagKeys = try Self.keys(line.tags.map(\.key), as: .tagKey, storage)
        let fieldKeys = try Self.keys(line.fields.map(\.key), as: .fieldKey, storage)
        tags = storage.keep(
            try zip(tagKeys, line.tags).map { key, tag throws(WriteSyntax.Mistake) in
                (key: key, value: try LineText(tag.value, as: .tagValue, storage))
            })
        fields = storage.keep(
            try zip(fieldKeys, line.fields).map { key, field throws(WriteSyntax.Mistake) in
                (key: key, value: try FieldValue(field.value, storage))
            })
        time = try PointTime(line.timestamp, precision, storage)
        hasVariableKeys = [tagKeys, fieldKeys].contains { $0.count > 1 && $0.contains { $0.constant == nil } }
    }

    private static func keys(_ texts: [WriteSyntax.Text], as place: LineProtocol.Place, _ storage: LineStorage)
        throws(WriteSyntax.Mistake)
        -> [LineText]
    {
        var seen: Set<[UInt8]> = []
        return try texts.map { text throws(WriteSyntax.Mistake) in
            let key = try LineText(text, as: place, storage)
            if let name = key.constant, !seen.insert(Array(name)).inserted {
                throw WriteSyntax.Mistake(
                    "the line has this \(place.rawValue) twice", hint: "rename one", at: text.span)
            }
            return key
        }
    }

    /// Appends the line with its end.
    /// - Returns: false if no field has a value.
    func append(to output: OutputBuffer, _ reader: inout PlaceholderReader, at rowTime: RowTime) throws(EvaluationError)
        -> Bool
    {
        let start = output.count
        guard try measurement.append(to: output, &reader) else {
            throw measurement.failure(LineProtocol.failure("the measurement has no value"), reader.context)
        }
        var keys = try WrittenKeys(
            capacity: hasVariableKeys ? max(tags.count, fields.count) : 0, in: reader.arena)
        for (key, value) in tags {
            try appendPair(after: UInt8(ascii: ","), key, to: output, &reader, &keys) {
                reader throws(EvaluationError) in
                try value.append(to: output, &reader)
            }
        }
        keys.removeAll()
        let seriesEnd = output.count
        for (key, value) in fields {
            let separator = output.count == seriesEnd ? UInt8(ascii: " ") : UInt8(ascii: ",")
            try appendPair(after: separator, key, to: output, &reader, &keys) { reader throws(EvaluationError) in
                try value.append(to: output, &reader)
            }
            guard output.count - start <= reader.arena.limit else { throw .memoryLimit }
        }
        guard output.count > seriesEnd else { return false }
        output.append(UInt8(ascii: " "))
        output.append(decimal: try time.nanoseconds(&reader, rowTime))
        output.append(UInt8(ascii: "\n"))
        return true
    }

    @inline(__always)
    private func appendPair(
        after separator: UInt8, _ key: LineText, to output: OutputBuffer, _ reader: inout PlaceholderReader,
        _ keys: inout WrittenKeys, value: (inout PlaceholderReader) throws(EvaluationError) -> Bool
    ) throws(EvaluationError) {
        let mark = output.count
        output.append(separator)
        guard try key.append(to: output, &reader) else { return output.truncate(to: mark) }
        let name = mark + 1..<output.count
        output.append(UInt8(ascii: "="))
        guard try value(&reader) else { return output.truncate(to: mark) }
        guard hasVariableKeys, !keys.insert(name, of: output) else { return }
        throw key.failure(LineProtocol.failure("two keys of the point are equal"), reader.context)
    }
}

/// The keys of one point's tags or fields, as places in the output. Valid until the arena is reset.
private struct WrittenKeys {
    private var places = UnsafeMutableBufferPointer<SIMD2<Int>>(start: nil, count: 0)
    private var count = 0

    init(capacity: Int, in arena: Arena) throws(EvaluationError) {
        if capacity > 0 { places = try arena.allocate(SIMD2<Int>.self, count: capacity) }
    }

    mutating func removeAll() { count = 0 }

    /// - Returns: false if it has an equal key.
    mutating func insert(_ key: Range<Int>, of output: OutputBuffer) -> Bool {
        let text = output.bytes
        guard !places[..<count].contains(where: { text[$0.x..<$0.y].elementsEqual(text[key]) }) else { return false }
        places[count] = SIMD2(key.lowerBound, key.upperBound)
        count += 1
        return true
    }
}
