import Buffers
import RuleEngine

/// A name or a string of a line, with placeholders. Immutable.
final class LineText: Sendable {
    enum Piece: Sendable {
        case literal([UInt8])
        case placeholder(LinePlaceholder)
    }

    /// Escaped; nil if it has a placeholder.
    let constant: [UInt8]?
    private let pieces: [Piece]
    private let place: LineProtocol.Place

    /// - Throws: if its literal parts alone make it invalid.
    init(_ text: WriteSyntax.Text, as place: LineProtocol.Place) throws(WriteSyntax.Mistake) {
        pieces = text.pieces
        self.place = place
        let sample = OutputBuffer()
        for piece in pieces {
            if case .literal(let bytes) = piece { sample.append(bytes) } else { sample.append(UInt8(ascii: "x")) }
        }
        do { try LineProtocol.escape(sample, from: 0, as: place, in: Arena(chunkSize: 256)) } catch {
            throw WriteSyntax.Mistake(error, at: text.span)
        }
        constant = pieces.allSatisfy { $0.placeholder == nil } ? Array(sample.bytes) : nil
    }

    /// - Returns: false if a value is missing, or if it is an empty tag value. The caller removes what was appended.
    func append(to output: OutputBuffer, _ reader: inout PlaceholderReader) throws(EvaluationError) -> Bool {
        if let constant {
            output.append(constant)
            return true
        }
        let mark = output.count
        let arena = reader.context.arena
        do throws(EvaluationError) {
            for piece in pieces {
                switch piece {
                case .literal(let bytes): output.append(bytes)
                case .placeholder(let placeholder):
                    guard let value = try reader.value(of: placeholder, isTyped: false) else { return false }
                    try Self.append(textOf: value, to: output, in: arena)
                    guard output.count - mark <= arena.limit else { throw .memoryLimit }
                }
            }
            // To InfluxDB, an empty tag is the same as none.
            if place == .tagValue, output.count == mark { return false }
            try LineProtocol.escape(output, from: mark, as: place, in: arena)
            return true
        } catch { throw failure(error, reader.context) }
    }

    func failure(_ error: EvaluationError, _ context: TemplateContext) -> EvaluationError {
        let names = pieces.compactMap { $0.placeholder?.name }.joined(separator: " and ")
        return context.failure(error, in: names.isEmpty ? "write_syntax" : "\(names) in write_syntax")
    }

    /// Unlike in other templates, a float has all its digits, and a list of numbers is never taken for text.
    static func append(textOf value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        if value.isText {
            output.append(value.bytes)
        } else {
            try arena.appendJSON(value, to: output, undefinedAs: .null)
        }
    }
}

extension LineText.Piece {
    var placeholder: LinePlaceholder? { if case .placeholder(let placeholder) = self { placeholder } else { nil } }
    var literal: String? { if case .literal(let bytes) = self { String(decoding: bytes, as: UTF8.self) } else { nil } }
}

extension WriteSyntax.Mistake {
    /// Of a constant that no row could have either.
    init(_ error: EvaluationError, at span: Range<Int>) {
        if case .badArgument(_, let reason) = error {
            self.init(reason, at: span)
        } else {
            self.init(error.explanation, at: span)
        }
    }
}
