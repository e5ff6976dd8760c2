/// Aligns cells in columns, escaped so that they cannot control a terminal. It is not in the command line's module, which is
/// built without optimisation: a table may have millions of rows.
package struct TextTable {
    private let widths: [Int]

    /// - Parameter rows: all with the same number of cells.
    package init(fitting rows: [[String]]) {
        widths = (rows.first ?? []).indices.map { index in rows.map { Self.measured($0[index]).width }.max() ?? 0 }
    }

    package func lines(_ rows: [[String]]) -> String {
        let space = UInt8(ascii: " ")
        var text: [UInt8] = []
        for row in rows {
            for (cell, width) in zip(row.lazy.map(Self.measured), widths) {
                text += cell.text.utf8
                text += repeatElement(space, count: max(0, width - cell.width) + 2)
            }
            while text.last == space { text.removeLast() }
            text.append(UInt8(ascii: "\n"))
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// - Returns: the escaped cell, and its width in a terminal's cells, of which a Chinese character takes two.
    private static func measured(_ cell: String) -> (text: String, width: Int) {
        if cell.utf8.allSatisfy({ (0x20..<0x7F).contains($0) }) { return (cell, cell.utf8.count) }
        let text = cell.escaped
        let width = text.reduce(0) { sum, character in
            switch character.unicodeScalars.first?.value ?? 0 {
            case 0x2E80...0xA4CF, 0xAC00...0xD7A3, 0xF900...0xFAFF, 0xFF01...0xFF60, 0x1F300...0x3FFFD: sum + 2
            default: sum + 1
            }
        }
        return (text, width)
    }
}
