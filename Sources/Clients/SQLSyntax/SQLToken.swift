/// A token of a statement, and the offset after it.
package typealias SQLToken = (kind: SQLTokenKind, end: Int)

package enum SQLTokenKind: Sendable {
    /// White space or a comment.
    case space
    /// A keyword, a number, or a name without its qualifiers.
    case word
    case string, quotedName, parameter, semicolon
    /// A quote or a comment that does not end.
    case unclosed
    /// An operator, punctuation, or a comment that the server runs.
    case other
}

extension UInt8 {
    /// Whether it can be part of a name without quotes.
    package var isSQLWordByte: Bool {
        switch self {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x80..., UInt8(ascii: "_"), UInt8(ascii: "$"): true
        default: false
        }
    }
}

// The rules that the databases share. The slice is the rest of a statement, and is not empty.
extension ArraySlice<UInt8> {
    /// The word at the start, which ends before a template's `${`, or else the first byte.
    var wordOrSign: SQLToken {
        let end = indices.first { !self[$0].isSQLWordByte || self[$0...].starts(with: "${".utf8) } ?? endIndex
        return end > startIndex ? (.word, end) : (.other, startIndex + 1)
    }

    /// - Parameter end: nil if the token is not closed.
    func token(_ kind: SQLTokenKind, closedAt end: Int?) -> SQLToken {
        (end == nil ? .unclosed : kind, end ?? endIndex)
    }

    /// The offset after the quoted text at the start; nil if it does not end. A doubled quote does not end it.
    func quoteEnd(hasEscapes: Bool) -> Int? {
        let quote = self[startIndex]
        var rest = dropFirst()
        while let byte = rest.popFirst() {
            if byte == quote, rest.first != quote { return rest.startIndex }
            if byte == quote || hasEscapes && byte == UInt8(ascii: "\\") { rest = rest.dropFirst() }
        }
        return nil
    }
}
