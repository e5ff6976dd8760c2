import Buffers
import RuleEngine

/// A compiled `write_syntax`.
///
/// `@unchecked Sendable`: it is immutable, and owns the storage that its points refer to.
final class WriteTemplate: @unchecked Sendable {
    /// The field keys without placeholders, which a reason may name.
    let fieldKeys: Set<[UInt8]>
    /// The place of the first value with the suffix `u`.
    let unsignedValue: Range<Int>?
    /// The place of the first value such as `${x}.0`, which is a string.
    let decimalText: Range<Int>?
    let precision: TimePrecision
    private let storage: LineStorage
    private let points: UnsafeBufferPointer<PointTemplate>

    init(_ text: String, _ precision: TimePrecision, syntax: TemplateSyntax) throws(WriteSyntax.Mistake) {
        let storage = LineStorage(syntax: syntax)
        self.storage = storage
        self.precision = precision
        let lines = try WriteSyntax.parse(text, syntax: syntax)
        points = storage.keep(
            try lines.map { line throws(WriteSyntax.Mistake) in try PointTemplate(line, precision, storage) })
        let fields = points.flatMap(\.fields)
        fieldKeys = Set(fields.compactMap { $0.key.constant.map(LineProtocol.unescaped) })
        unsignedValue = zip(fields, lines.flatMap(\.fields)).first { $0.0.value.type == .unsigned }?.1.value.span
        decimalText = lines.flatMap(\.fields).map(\.value).first(where: Self.isDecimalText)?.span
    }

    private static func isDecimalText(_ value: WriteSyntax.Text) -> Bool {
        guard !value.isQuoted, value.pieces.count == 2, let ending = value.pieces[1].literal else { return false }
        return value.pieces[0].placeholder != nil && ending.hasPrefix(".") && Int(ending.dropFirst()) != nil
    }

    /// Appends a row's lines, each with its end and a time in nanoseconds.
    func append(to output: OutputBuffer, _ reader: inout PlaceholderReader, at time: RowTime) throws(EvaluationError) {
        let start = output.count
        for index in points.indices {
            guard try points[index].append(to: output, &reader, at: time) else {
                throw reader.context.failure(
                    LineProtocol.failure("no field has a value"),
                    in: points.count == 1 ? "write_syntax" : "point \(index + 1) of write_syntax")
            }
            guard output.count - start <= reader.arena.limit else { throw .memoryLimit }
        }
    }
}
