extension YAMLNode {
    /// The byte offsets in the scalar's text, ascending, of the spaces that YAML put in place of line breaks.
    ///
    /// The source and the text have the same visible characters in the same order, so a line break is found by counting those.
    package var foldedLineBreaks: [Int] {
        guard style != .literal, start.line < end.line, let written = uninterpolated ?? text else { return [] }
        let bytes = Array(written.utf8)
        var breaks = visibleCharactersBeforeLineBreaks[...]
        var offsets: [Int] = []
        var visible = 0
        for (offset, byte) in bytes.enumerated() where Self.isVisible(byte) {
            breaks = breaks.drop { $0 < visible }
            if breaks.first == visible, offset > 0, bytes[offset - 1] == UInt8(ascii: " ") {
                offsets.append(offset - 1)
            }
            visible += 1
        }
        return offsetsInText(offsets)
    }

    private var visibleCharactersBeforeLineBreaks: [Int] {
        let first =
            style == .folded
            ? source.lineEnd(start.line) : source.byteOffset(of: start) + (style == .plain ? 0 : 1)
        var rest = source.bytes[first..<max(first, source.byteOffset(of: end))]
        var counts: [Int] = []
        var visible = 0
        while let byte = rest.popFirst() {
            switch (byte, style) {
            case (0x0A, _), (0x0D, _): counts.append(visible)
            case (UInt8(ascii: "\\"), .doubleQuoted): visible += Self.takeEscape(&rest) ? 1 : 0
            case (UInt8(ascii: "'"), .singleQuoted):
                rest = rest.dropFirst()
                visible += 1
            default: visible += Self.isVisible(byte) ? 1 : 0
            }
        }
        return counts
    }

    /// Reads what follows a backslash. [YAML 1.2.2 §5.7]
    ///
    /// - Returns: whether it stands for a visible character.
    private static func takeEscape(_ rest: inout ArraySlice<UInt8>) -> Bool {
        guard let letter = rest.popFirst() else { return false }
        if letter == 0x0D, rest.first == 0x0A { rest.removeFirst() }
        guard let count = ["x": 2, "u": 4, "U": 8][Unicode.Scalar(letter)] else {
            return letter > 0x20 && !"0abtnvfre".utf8.contains(letter)
        }
        defer { rest = rest.dropFirst(count) }
        let code = UInt32(String(decoding: rest.prefix(count), as: UTF8.self), radix: 16) ?? 0
        return code > 0x20 && !(0xDC00...0xDFFF).contains(code)
    }

    /// Whether the byte begins a character that is neither white space nor a control character.
    private static func isVisible(_ byte: UInt8) -> Bool { byte > 0x20 && byte & 0xC0 != 0x80 }

    /// Moves ascending offsets from the text as written to the text with its references replaced; drops those inside one.
    private func offsetsInText(_ offsets: [Int]) -> [Int] {
        var ahead = replacements[...]
        var shift = 0
        return offsets.compactMap { offset in
            while let passed = ahead.first, passed.reference.upperBound <= offset {
                shift = passed.value.upperBound - passed.reference.upperBound
                ahead.removeFirst()
            }
            return ahead.first?.reference.contains(offset) == true ? nil : offset + shift
        }
    }
}
