/// Reads the rows of a CSV text whose lines end in LF. [RFC 4180]
///
/// Spaces around a quoted cell are ignored, and a quote inside an unquoted cell is an ordinary character.
package struct CSVReader {
    package struct Cell {
        package let text: String
        package let isQuoted: Bool

        package var isBlank: Bool { text.allSatisfy(\.isWhitespace) }
    }

    package struct Row {
        /// The line on which the row begins.
        package let line: Int
        package let cells: [Cell]
    }

    var rest: ArraySlice<UInt8>
    package let separator: UInt8
    private var line: Int

    private static let quote = UInt8(ascii: "\"")
    private static let space = UInt8(ascii: " ")
    private static let lineFeed = UInt8(ascii: "\n")

    /// - Parameter line: the number of the text's first line.
    init(_ text: ArraySlice<UInt8>, separator: UInt8, line: Int) {
        rest = text
        self.separator = separator
        self.line = line
    }

    /// - Returns: nil at the end of the text.
    package mutating func next() throws(TextFailure) -> Row? {
        guard !rest.isEmpty else { return nil }
        let first = line
        var cells: [Cell] = []
        repeat { cells.append(try cell()) } while rest.popFirst() == separator
        line += 1
        return Row(line: first, cells: cells)
    }

    /// Whether a text looks like a long number that a spreadsheet has rounded, such as `8.61E+14`.
    package static func isScientific(_ text: String) -> Bool {
        text.utf8.contains(UInt8(ascii: "+")) && text.wholeMatch(of: /[0-9][.,][0-9]+E\+[0-9]+/) != nil
    }

    /// Stops before the separator or line feed that ends the cell.
    private mutating func cell() throws(TextFailure) -> Cell {
        let unpadded = rest.drop { $0 == Self.space }
        if unpadded.first == Self.quote {
            rest = unpadded.dropFirst()
            return try quotedCell()
        }
        let text = rest.prefix { $0 != separator && $0 != Self.lineFeed }
        rest = rest.dropFirst(text.count)
        return Cell(text: String(decoding: text, as: UTF8.self), isQuoted: false)
    }

    private mutating func quotedCell() throws(TextFailure) -> Cell {
        var text: [UInt8] = []
        while let byte = rest.popFirst() {
            if byte != Self.quote {
                text.append(byte)
            } else if rest.first == Self.quote {
                text.append(rest.removeFirst())
            } else {
                rest = rest.drop { $0 == Self.space }
                guard rest.isEmpty || rest.first == separator || rest.first == Self.lineFeed else { break }
                line += text.count { $0 == Self.lineFeed }
                return Cell(text: String(decoding: text, as: UTF8.self), isQuoted: true)
            }
        }
        throw TextFailure(
            line: line, "line \(line): a quote is not closed at the end of its cell; write \"\" for a quote inside")
    }
}
