import CUnistring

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

    /// - Returns: the escaped cell, and its width in a terminal's cells, whatever the locale.
    package static func measured(_ cell: String) -> (text: String, width: Int) {
        if cell.utf8.allSatisfy({ (0x20..<0x7F).contains($0) }) { return (cell, cell.utf8.count) }
        let text = cell.escaped
        return (text, text.reduce(0) { $0 + width(of: $1) })
    }

    /// Two for a Chinese character or an emoji, also one of several scalars; none for a lone mark or a zero-width space.
    private static func width(of character: Character) -> Int {
        let scalars = character.unicodeScalars
        guard let first = scalars.first else { return 0 }
        if first.properties.isEmojiPresentation || first.properties.isEmoji && scalars.contains("\u{FE0F}") { return 2 }
        return scalars.reduce(0) { $0 + max(0, Int(uc_width($1.value, "UTF-8"))) }
    }
}
