import Access

/// One value in a row of a ``TerminalTable``.
struct Cell {
    enum Role {
        case main
        /// Left out if the terminal is too narrow.
        case minor
        /// The last column, if it fits; else a line below the row.
        case text
        /// Always a line below the row.
        case note
    }

    let title: String
    /// Escaped; empty for no value.
    let text: String
    let width: Int
    let role: Role
    fileprivate var isNumber = false

    init(_ title: String, _ value: String?, _ role: Role = .main) {
        self.title = title
        self.role = role
        (text, width) = TextTable.measured(value ?? "")
    }

    init(_ title: String, count: Int?, _ role: Role = .main) {
        self.init(title, count.map { String($0) }, role)
        isNumber = true
    }

    init(_ title: String, flag: Bool, _ role: Role = .main) { self.init(title, flag ? "yes" : "no", role) }

    init(note: String?) { self.init("", note, .note) }
}

/// Lays out a list for a terminal. No value is ever cut, since it may have to be copied.
///
/// Columns without any value are left out. While the table is too wide, in this order: the text moves below its row; a value of
/// more than half the width gets a line of its own; minor columns are left out and named; each row becomes a block of lines.
struct TerminalTable {
    private struct Column {
        let index: Int
        let header: Cell
        var width: Int
    }

    private static let gap = 2

    private let rows: [[Cell]]
    private var columns: [Column] = []
    private var omitted: [String] = []
    private let maxWidth = Terminal.isForPeople() ? Terminal.width : .max

    /// - Parameter rows: with the same titles in the same order, followed by any number of notes.
    init(_ rows: [[Cell]]) {
        self.rows = rows
        for (index, cell) in (rows.first ?? []).enumerated() where cell.role != .note {
            guard rows.contains(where: { $0[index].width > 0 }) else { continue }
            var header = Cell(cell.title, cell.title, cell.role)
            header.isNumber = cell.isNumber
            columns.append(Column(index: index, header: header, width: 0))
        }
        measure(upTo: .max)
        if isTooWide { columns.removeAll { $0.header.role == .text } }
        if isTooWide { measure(upTo: maxWidth / 2) }
        while isTooWide, let last = columns.lastIndex(where: { $0.header.role == .minor }) {
            omitted.insert(columns.remove(at: last).header.title, at: 0)
        }
    }

    var text: String {
        guard !isTooWide else { return rows.map(block).joined(separator: "\n") }
        let note = "Too narrow for: \(omitted.joined(separator: ", ")). See --json.\n"
        return line(columns.map(\.header)) + rows.map(lines).joined() + (omitted.isEmpty ? "" : note)
    }

    private var isTooWide: Bool { columns.reduce(-Self.gap) { $0 + $1.width + Self.gap } > maxWidth }

    private mutating func measure(upTo limit: Int) {
        for (position, column) in columns.enumerated() {
            var width = column.header.width
            for row in rows where row[column.index].width <= limit { width = max(width, row[column.index].width) }
            columns[position].width = width
        }
    }

    private func lines(_ row: [Cell]) -> String {
        let hasText = columns.last?.header.role == .text
        let below = row.filter { $0.width > 0 && ($0.role == .note || $0.role == .text && !hasText) }
        return line(columns.map { row[$0.index] }) + below.lines { "  " + $0.text }
    }

    private func line(_ cells: [Cell]) -> String {
        var text = ""
        // Where the column starts, and where the text on the current line ends.
        var (start, end) = (0, 0)
        for (cell, column) in zip(cells, columns) {
            defer { start += column.width + Self.gap }
            if cell.width == 0, cell.role == .text { continue }
            if end > 0, end + Self.gap > start {
                text += "\n"
                end = 0
            }
            let width = max(1, cell.width)
            let position = start + (cell.isNumber ? max(0, column.width - width) : 0)
            text += String(repeating: " ", count: position - end) + (cell.width == 0 ? "-" : cell.text)
            end = position + width
        }
        return text + "\n"
    }

    private func block(_ row: [Cell]) -> String {
        let width = (row.map(\.title.count).max() ?? 0) + Self.gap
        return row.filter { $0.width > 0 }.lines { $0.title.padded(to: $0.role == .note ? Self.gap : width) + $0.text }
    }
}

extension Collection {
    /// Returns the elements as a table, or the sentence `empty` if there are none.
    func listed(or empty: String, row: (Element) -> [Cell]) -> String {
        isEmpty ? empty + "\n" : TerminalTable(map(row)).text
    }

    /// Returns a table on a terminal. A pipe gets one `line` per element, in the form that EMQX or the manual shows.
    func listed(or empty: String?, line: (Element) -> String, row: (Element) -> [Cell]) -> String {
        guard Terminal.isForPeople(), !isEmpty else { return lines(or: empty, line) }
        return TerminalTable(map(row)).text
    }
}
