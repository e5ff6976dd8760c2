import Buffers
import RuleEngine

/// A name or a string of a line, with placeholders. Valid as long as its ``LineStorage``.
struct LineText: BitwiseCopyable {
    private enum Piece: BitwiseCopyable {
        case literal(Bytes)
        case placeholder(LinePlaceholder)
    }

    /// Escaped; nil if it has a placeholder.
    let constant: Bytes?
    private let pieces: UnsafeBufferPointer<Piece>
    private let place: LineProtocol.Place

    /// - Throws: if its literal parts alone make it invalid.
    init(_ text: WriteSyntax.Text, as place: LineProtocol.Place, _ storage: LineStorage) throws(WriteSyntax.Mistake) {
        let sample = OutputBuffer()
        var pieces: [Piece] = []
        for piece in text.pieces {
            switch piece {
            case .literal(let bytes):
                sample.append(bytes)
                pieces.append(.literal(storage.keep(bytes: bytes)))
            case .placeholder(let written):
                sample.append(UInt8(ascii: "x"))
                pieces.append(.placeholder(LinePlaceholder(written, storage)))
            }
        }
        do { try LineProtocol.escape(sample, from: 0, as: place, in: Arena(chunkSize: 256)) } catch {
            throw WriteSyntax.Mistake(error, at: text.span)
        }
        constant = text.pieces.allSatisfy { $0.placeholder == nil } ? storage.keep(bytes: sample.bytes) : nil
        self.pieces = storage.keep(pieces)
        self.place = place
    }

    /// - Returns: false if all values are missing, or if it is an empty tag value. The caller removes what was appended.
    /// - Throws: if only some are. Leaving out such a tag would put different series into one.
    @inline(__always)
    func append(to output: OutputBuffer, _ reader: inout PlaceholderReader) throws(EvaluationError) -> Bool {
        guard let constant else { return try appendPieces(to: output, &reader) }
        output.append(constant)
        return true
    }

    private func appendPieces(to output: OutputBuffer, _ reader: inout PlaceholderReader) throws(EvaluationError)
        -> Bool
    {
        let mark = output.count
        var missing: LinePlaceholder?
        var hasValue = false
        do throws(EvaluationError) {
            for piece in pieces {
                let value: Value?
                switch piece {
                case .literal(let bytes): value = .string(bytes)
                case .placeholder(let placeholder):
                    value = try reader.value(of: placeholder, isTyped: false)
                    if value == nil { missing = missing ?? placeholder } else { hasValue = true }
                }
                guard let value else { continue }
                if place == .string {
                    try Self.append(escaping: value, to: output, in: reader.arena)
                } else {
                    try Self.append(textOf: value, to: output, in: reader.arena)
                }
                guard output.count - mark <= reader.arena.limit else { throw .memoryLimit }
            }
            if let missing {
                guard hasValue else { return false }
                throw LineProtocol.failure(
                    "\(missing.name) has no value, but another part of the text has one; give it a default")
            }
            // To InfluxDB, an empty tag is the same as none.
            if place == .tagValue, output.count == mark { return false }
            // A backslash in a name depends on what follows it.
            if place != .string { try LineProtocol.escape(output, from: mark, as: place, in: reader.arena) }
            return true
        } catch { throw failure(error, reader.context) }
    }

    func failure(_ error: EvaluationError, _ context: TemplateContext) -> EvaluationError {
        let names = pieces.compactMap { if case .placeholder(let placeholder) = $0 { placeholder.name } else { nil } }
            .joined(separator: " and ")
        return context.failure(error, in: names.isEmpty ? "write_syntax" : "\(names) in write_syntax")
    }

    /// Appends a value as a part of a string.
    static func append(escaping value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        if value.isText { return try LineProtocol.append(string: value.bytes, to: output) }
        let mark = output.count
        try append(textOf: value, to: output, in: arena)
        try LineProtocol.escape(output, from: mark, as: .string, in: arena)
    }

    /// Unlike in other templates, a float has all its digits, and a list of numbers is never taken for text.
    private static func append(textOf value: Value, to output: OutputBuffer, in arena: Arena) throws(EvaluationError) {
        if value.isText {
            output.append(value.bytes)
        } else {
            try arena.appendJSON(value, to: output, undefinedAs: .null)
        }
    }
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
