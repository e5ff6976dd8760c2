import ConfigSchema

/// A position in a text, with the steps that the HOCON and Erlang readers share.
struct TextCursor {
    let source: SourceFile
    private let bytes: [UInt8]
    var offset = 0

    init(_ source: SourceFile) {
        self.source = source
        bytes = source.bytes
    }

    var place: Place { Place(source: source, offset: offset) }
    var isAtEnd: Bool { offset >= bytes.count }
    /// The next byte as a character; nil at the end.
    var next: Unicode.Scalar? { isAtEnd ? nil : Unicode.Scalar(bytes[offset]) }

    func isAt(_ text: StaticString) -> Bool {
        guard offset + text.utf8CodeUnitCount <= bytes.count else { return false }
        var index = 0
        while index < text.utf8CodeUnitCount, bytes[offset + index] == text.utf8Start[index] { index += 1 }
        return index == text.utf8CodeUnitCount
    }

    /// Steps over the text if it comes next.
    mutating func skip(_ text: StaticString) -> Bool {
        guard isAt(text) else { return false }
        offset += text.utf8CodeUnitCount
        return true
    }

    mutating func takeByte() -> UInt8? {
        guard !isAtEnd else { return nil }
        offset += 1
        return bytes[offset - 1]
    }

    mutating func take(max: Int = .max, while matches: (TextCursor) -> Bool) -> String {
        let start = offset
        while !isAtEnd, offset - start < max, matches(self) { offset += 1 }
        return String(decoding: bytes[start..<offset], as: UTF8.self)
    }

    /// Steps over white space and comments.
    /// - Returns: whether a line ended.
    @discardableResult
    mutating func skipSpace(isComment: (TextCursor) -> Bool) -> Bool {
        var endsLine = false
        while let next {
            if next == "\n" || next == "\r" {
                endsLine = true
                offset += 1
            } else if next == " " || next == "\t" || next == "\u{B}" || next == "\u{C}" {
                offset += 1
            } else if isComment(self) {
                while !isAtEnd, bytes[offset] != 0x0A, bytes[offset] != 0x0D { offset += 1 }
            } else if !skip("\u{A0}") {
                break
            }
        }
        return endsLine
    }

    func failure(_ message: String, hint: String? = nil, at start: Int? = nil) -> ImportFailure {
        ImportFailure(.malformedInput, message, hint: hint, at: Place(source: source, offset: start ?? offset))
    }

    /// A failure that names what stands here instead.
    func expected(_ wanted: String, hint: String? = nil) -> ImportFailure {
        guard let next else { return failure("expected \(wanted), but the file ends", hint: hint) }
        let isVisible = (0x21..<0x7F).contains(next.value)
        let found = isVisible ? "'\(next)'" : "the byte 0x\(String(next.value, radix: 16, uppercase: true))"
        return failure("expected \(wanted), not \(found)", hint: hint)
    }
}

extension Unicode.Scalar {
    package var isASCIIAlphanumeric: Bool {
        (value >= 0x30 && value <= 0x39) || (value | 0x20 >= 0x61 && value | 0x20 <= 0x7A)
    }
}
