import RuleEngine

/// Parses `write_syntax`, which is line protocol with placeholders:
///
///     measurement[,tag=value…] field=value[,field=value…] [timestamp]
///
/// It removes the template's own escapes. A placeholder is one token, whatever it contains. [EMQX influxdb action]
struct WriteSyntax {
    struct Mistake: Error {
        let message: String
        let hint: String?
        /// Bytes of the template.
        let span: Range<Int>

        init(_ message: String, hint: String? = nil, at span: Range<Int>) {
            self.message = message
            self.hint = hint
            self.span = span
        }
    }

    enum Piece {
        case literal([UInt8])
        /// As it is written.
        case placeholder(String)

        var placeholder: String? { if case .placeholder(let written) = self { written } else { nil } }
        var literal: String? {
            if case .literal(let bytes) = self { String(decoding: bytes, as: UTF8.self) } else { nil }
        }
    }

    /// A name or a value. No literal follows another.
    struct Text {
        var pieces: [Piece] = []
        var span: Range<Int>
        var isQuoted = false
    }

    struct Line {
        let measurement: Text
        var tags: [(key: Text, value: Text)] = []
        var fields: [(key: Text, value: Text)] = []
        var timestamp: Text?
    }

    private static let form = "a line is measurement[,tag=value…] field=value[,field=value…] [timestamp]"

    private let bytes: [UInt8]
    /// By their first byte.
    private let placeholders: [Int: Range<Int>]
    private var position = 0

    /// - Returns: at least one line.
    static func parse(_ text: String, syntax: TemplateSyntax) throws(Mistake) -> [Line] {
        let spans = syntax.compile(text).placeholders.map { ($0.span.lowerBound, $0.span) }
        var parser = WriteSyntax(
            bytes: Array(text.utf8), placeholders: Dictionary(uniqueKeysWithValues: spans))
        var lines: [Line] = []
        parser.skip(" \t\r\n")
        repeat {
            lines.append(try parser.line())
            parser.skip(" \t\r\n")
        } while parser.position < parser.bytes.count
        return lines
    }

    private mutating func line() throws(Mistake) -> Line {
        var line = Line(measurement: try required("a measurement", until: ", "))
        while take(",") { line.tags.append((try key(of: "tag"), try value(of: "tag"))) }
        skip(" ")
        repeat {
            line.fields.append((try key(of: "field"), isAt("\"") ? try quoted() : try value(of: "field")))
        } while take(",")
        guard isAtLineEnd || isAt(" ") else { throw expected("a comma or a space") }
        skip(" ")
        if !isAtLineEnd { line.timestamp = try required("a timestamp", until: " ") }
        skip(" ")
        guard isAtLineEnd else { throw expected("the end of the line") }
        return line
    }

    private mutating func key(of kind: String) throws(Mistake) -> Text {
        let key = try required("a \(kind) key", until: ",= ")
        guard take("=") else { throw expected("\"=\" after the \(kind) key") }
        return key
    }

    private mutating func value(of kind: String) throws(Mistake) -> Text {
        let value = try required("a \(kind) value", until: ",= ")
        guard !isAt("=") else { throw Mistake("the \(kind) value has an \"=\"", hint: #"write \="#, at: here) }
        return value
    }

    /// - Parameter separators: a backslash escapes them, and stands for itself before anything else.
    private mutating func required(_ name: String, until separators: String) throws(Mistake) -> Text {
        var text = Text(span: position..<position)
        while !isAtLineEnd, !isAt(separators) {
            if isAt("\\"), isAt(separators, offset: 1) { position += 1 }
            takePiece(into: &text)
        }
        guard !text.pieces.isEmpty else { throw expected(name) }
        return text
    }

    private mutating func quoted() throws(Mistake) -> Text {
        let start = here
        var text = Text(span: start, isQuoted: true)
        position += 1
        while !take("\"") {
            guard position < bytes.count else { throw Mistake("the string has no closing quote", at: start) }
            if isAt("\\") {
                guard isAt("\"\\", offset: 1) else {
                    throw Mistake("a backslash in a string escapes only \" and \\", hint: #"write \\"#, at: here)
                }
                position += 1
            }
            takePiece(into: &text)
        }
        text.span = start.lowerBound..<position
        return text
    }

    /// Takes a placeholder or one byte.
    private mutating func takePiece(into text: inout Text) {
        defer { text.span = text.span.lowerBound..<position }
        if let span = placeholders[position] {
            let written = String(decoding: bytes[span], as: UTF8.self)
            text.pieces.append(.placeholder(written))
            return position = span.upperBound
        }
        let isDollar = bytes[position...].starts(with: "${$}".utf8)
        var literal: [UInt8] = []
        if case .literal(let earlier) = text.pieces.last {
            literal = earlier
            text.pieces.removeLast()
        }
        literal.append(bytes[position])
        text.pieces.append(.literal(literal))
        position += isDollar ? 4 : 1
    }

    private var isAtLineEnd: Bool { position == bytes.count || isAt("\r\n") }

    /// The current byte, or the last one.
    private var here: Range<Int> { max(0, min(position, bytes.count - 1))..<min(position + 1, bytes.count) }

    private func expected(_ name: String) -> Mistake {
        Mistake("write_syntax needs \(name) here", hint: Self.form, at: here)
    }

    private func isAt(_ characters: String, offset: Int = 0) -> Bool {
        position + offset < bytes.count && characters.utf8.contains(bytes[position + offset])
    }

    private mutating func take(_ characters: String) -> Bool {
        guard isAt(characters) else { return false }
        position += 1
        return true
    }

    private mutating func skip(_ characters: String) { while take(characters) {} }
}
