extension YAMLNode {
    /// The place in the file of a byte of the scalar's value.
    ///
    /// Exact in literal blocks, and in plain and quoted scalars of one line that hold no escapes. Elsewhere (folded blocks,
    /// several lines, escapes) it is the scalar's own place. What a reference was replaced by is where the reference stands.
    package func position(ofByteOffset offset: Int) -> SourcePosition {
        position(ofWritten: writtenOffset(offset, isEnd: false))
    }

    /// Some bytes of the scalar's value in the file, and how many characters of the first line they are.
    package func place(of span: Range<Int>) -> (start: SourcePosition, length: Int) {
        let first = position(ofByteOffset: span.lowerBound)
        guard hasExactPositions else { return (first, markedLength) }
        let last = position(ofWritten: writtenOffset(span.upperBound, isEnd: true))
        return (first, last.line == first.line ? max(last.column - first.column, 1) : 1)
    }

    /// True when `position(ofByteOffset:)` is exact.
    package var hasExactPositions: Bool {
        guard let written, !written.isEmpty else { return false }
        return style == .literal || positionInLine(written, 0) != nil
    }

    /// The scalar as it stands in the file.
    private var written: String? { uninterpolated ?? text }

    /// Where a byte of the value stands in ``written``, or the end of some bytes.
    private func writtenOffset(_ offset: Int, isEnd: Bool) -> Int {
        var shift = 0
        for item in replacements {
            let (value, reference) = (item.value, item.reference)
            if isEnd ? offset <= value.lowerBound : offset < value.lowerBound { break }
            if isEnd ? offset <= value.upperBound : offset < value.upperBound {
                return isEnd ? reference.upperBound : reference.lowerBound
            }
            shift = reference.upperBound - value.upperBound
        }
        return offset + shift
    }

    private func position(ofWritten offset: Int) -> SourcePosition {
        guard let written else { return start }
        switch style {
        case .literal: return positionInLiteral(written, offset) ?? start
        case .plain, .singleQuoted, .doubleQuoted: return positionInLine(written, offset) ?? start
        case .folded, .block, .flow: return start
        }
    }

    private func positionInLiteral(_ text: String, _ offset: Int) -> SourcePosition? {
        let utf8 = text.utf8
        let end = utf8.index(utf8.startIndex, offsetBy: min(max(offset, 0), utf8.count))
        var line = 0
        var column = 0
        for byte in utf8[..<end] {
            if byte == 0x0A {
                line += 1
                column = 0
            } else if byte & 0xC0 != 0x80 {
                column += 1
            }
        }
        return SourcePosition(line: start.line + 1 + line, column: literalIndent(text) + column + 1)
    }

    /// Spaces in front of a literal block's lines: what the source's first non-empty line has more than the value's.
    private func literalIndent(_ text: String) -> Int {
        var number = start.line + 1
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            let own = line.utf8.prefix { $0 == 0x20 }.count
            if own < line.utf8.count {
                return source.text(ofLine: number).utf8.prefix { $0 == 0x20 }.count - own
            }
            number += 1
        }
        return max(start.column - 1, 0)
    }

    private func positionInLine(_ text: String, _ offset: Int) -> SourcePosition? {
        guard start.line == end.line else { return nil }
        let quote = style == .plain ? 0 : 1
        let first = source.byteOffset(of: start) + quote
        let utf8 = Array(text.utf8)
        guard first + utf8.count <= source.bytes.count, source.bytes[first..<first + utf8.count].elementsEqual(utf8)
        else { return nil }
        return source.position(ofByte: first + min(max(offset, 0), utf8.count))
    }
}
