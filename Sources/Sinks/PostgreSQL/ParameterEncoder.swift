import Buffers
import PostgreSQL
import RowQueue
import RuleEngine

/// Writes a queued row's values as the types of their parameters need them. A row is rendered before those types are known.
/// What does not fit its type stays as it is, and gets the server's error. Confined to the sink's thread.
final class ParameterEncoder {
    private typealias ParameterType = ParameterTypes.ParameterType

    /// Valid until the next row, and while the row is.
    private(set) var parameters: PostgreSQLPipeline.Parameters
    private let types: [ParameterType]
    /// For the parameters whose values may be rewritten.
    private let buffers: [OutputBuffer?]
    private lazy var arena = Arena()
    private lazy var element = OutputBuffer()

    init(_ oids: [UInt32], _ known: ParameterTypes) {
        types = oids.map { known[$0] }
        // As text, a backslash in a `bytea` would begin an escape sequence.
        let isBinary = types.map { $0.kind == .bytea && $0.delimiter == nil }
        parameters = PostgreSQLPipeline.Parameters(types: oids, isBinary: isBinary)
        buffers = types.map { $0.delimiter != nil || $0.kind == .integer || $0.kind == .json ? OutputBuffer() : nil }
    }

    /// - Returns: the number of a text parameter with a zero byte, at which libpq would cut it; nil if there is none.
    func encode(_ row: RowFrame) -> Int? {
        var fields = RecordFields(row.headers)
        for (index, type) in types.enumerated() {
            var value = fields.next()
            if let text = value, let output = buffers[index] {
                output.removeAll()
                rewrite(text, as: type, isString: StringMarks.isSet(index, in: row.body), into: output)
                if !output.isEmpty {
                    output.append(UInt8(0))
                    value = Bytes(rebasing: output.bytes.dropLast())
                }
            }
            if type.kind != .bytea || type.delimiter != nil, value?.contains(0) == true { return index + 1 }
            parameters.set(index, to: value)
        }
        return nil
    }

    /// Leaves `output` empty if the text is right as it is.
    private func rewrite(_ text: Bytes, as type: ParameterType, isString: Bool, into output: OutputBuffer) {
        if let delimiter = type.delimiter {
            guard Self.opening(of: text) == UInt8(ascii: "[") else { return }
            arena.reset()
            arena.admit(inputBytes: text.count)
            // Not JSON: perhaps PostgreSQL's own `[0:1]={1,2}`.
            do { try append(list: JSON.decode(text, in: arena), of: type.kind, delimiter, to: output) } catch {
                output.removeAll()
            }
        } else if type.kind == .integer {
            if let digits = Self.wholePart(of: text) { output.append(digits) }
        } else if type.kind == .json, isString, !Self.isDocument(text), PayloadEncoding.isUTF8(text) {
            JSON.appendString(text, to: output)
        }
    }

    /// [PostgreSQL manual §8.15.6]
    private func append(list: Value, of kind: ParameterType.Kind, _ delimiter: UInt8, to output: OutputBuffer)
        throws(EvaluationError)
    {
        output.append(UInt8(ascii: "{"))
        for (index, value) in list.elements.enumerated() {
            if index > 0 { output.append(delimiter) }
            if value.kind == .null {
                output.append("NULL" as StaticString)
            } else if value.kind == .array, kind != .json {
                try append(list: value, of: kind, delimiter, to: output)
            } else {
                Self.append(quoted: try text(ofElement: value, kind), isBytea: kind == .bytea, to: output)
            }
        }
        output.append(UInt8(ascii: "}"))
    }

    private func text(ofElement value: Value, _ kind: ParameterType.Kind) throws(EvaluationError) -> Bytes {
        if value.isText, kind != .json || Self.isDocument(value.bytes) { return value.bytes }
        element.removeAll()
        try arena.appendJSON(value, to: element, undefinedAs: .null)
        return kind == .integer ? Self.wholePart(of: element.bytes) ?? element.bytes : element.bytes
    }

    private static func append(quoted text: Bytes, isBytea: Bool, to output: OutputBuffer) {
        output.append(UInt8(ascii: "\""))
        for byte in text {
            if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") { output.append(UInt8(ascii: "\\")) }
            // A bytea has escape sequences of its own, inside those of the array.
            switch byte {
            case 0 where isBytea: output.append(#"\\000"# as StaticString)
            case UInt8(ascii: "\\") where isBytea: output.append(#"\\\"# as StaticString)
            default: output.append(byte)
            }
        }
        output.append(UInt8(ascii: "\""))
    }

    /// The `21` of `21.0`. From 2^53 on, a float may have lost digits of the number that was sent.
    private static func wholePart(of text: Bytes) -> Bytes? {
        guard text.last == UInt8(ascii: "0"), let point = text.lastIndex(where: { $0 != UInt8(ascii: "0") }),
            text[point] == UInt8(ascii: "."), let number = Int(String(decoding: text[..<point], as: UTF8.self)),
            number.magnitude < 1 << 53
        else { return nil }
        return Bytes(rebasing: text[..<point])
    }

    /// Whether a string holds a JSON object or array, as a result of `json_encode` does.
    private static func isDocument(_ text: Bytes) -> Bool {
        guard let first = opening(of: text), first == UInt8(ascii: "{") || first == UInt8(ascii: "[") else {
            return false
        }
        do { try JSON.check(text) } catch .decodeJSON { return false } catch {
            // The server's limits, such as that of the depth, are not Sluice's.
            return true
        }
        return true
    }

    private static func opening(of text: Bytes) -> UInt8? { text.first { $0 > UInt8(ascii: " ") } }
}
