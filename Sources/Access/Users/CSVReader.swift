/// Reads the rows of a CSV text whose lines end in LF. [RFC 4180]
///
/// Spaces around a quoted cell are ignored, and a quote inside an unquoted cell is an ordinary character.
struct CSVReader {
    struct Cell {
        let text: String
        let isQuoted: Bool

        var isBlank: Bool { text.allSatisfy(\.isWhitespace) }
    }

    struct Row {
        /// The line on which the row begins.
        let line: Int
        let cells: [Cell]
    }

    private var rest: ArraySlice<UInt8>
    private let separator: UInt8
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
    mutating func next() throws(AccessFailure) -> Row? {
        guard !rest.isEmpty else { return nil }
        let first = line
        var cells: [Cell] = []
        repeat { cells.append(try cell()) } while rest.popFirst() == separator
        line += 1
        return Row(line: first, cells: cells)
    }

    /// Stops before the separator or line feed that ends the cell.
    private mutating func cell() throws(AccessFailure) -> Cell {
        let unpadded = rest.drop { $0 == Self.space }
        if unpadded.first == Self.quote {
            rest = unpadded.dropFirst()
            return try quotedCell()
        }
        let text = rest.prefix { $0 != separator && $0 != Self.lineFeed }
        rest = rest.dropFirst(text.count)
        return Cell(text: String(decoding: text, as: UTF8.self), isQuoted: false)
    }

    private mutating func quotedCell() throws(AccessFailure) -> Cell {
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
        throw AccessFailure("line \(line): a quote is not closed at the end of its cell; write \"\" for a quote inside")
    }
}
