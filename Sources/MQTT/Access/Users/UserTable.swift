import Buffers
import ConfigSchema

/// A CSV file of users, as spreadsheets save it: with commas, semicolons or tabs, a title above the header, and empty rows.
struct UserTable {
    private typealias Column = UserFields.Column

    /// The rows with users.
    private(set) var rows: [CSVReader.Row] = []
    private let header: Header

    /// The header must be among this many lines.
    private static let maxHeaderLine = 100

    /// - Returns: nil for a text without a header that names a user column and a password column.
    init?(_ text: TextFile) throws(AccessFailure) {
        let lines = text.lines.prefix(Self.maxHeaderLine)
        guard let index = lines.firstIndex(where: { Header($0) != nil }), let header = Header(lines[index]) else {
            return nil
        }
        self.header = header
        try header.checkForDuplicates()
        for line in lines[..<index] where header.couldBeUser(line) {
            throw AccessFailure("line \(line.number) looks like a user but is above the header; move or delete it")
        }
        let body = text.bytes[lines[index].bytes.endIndex...].dropFirst()
        var reader = CSVReader(body, separator: header.separator, line: lines[index].number + 1)
        while let row = try Self.next(&reader) {
            // Concatenated files repeat the header, which must not become a user with the password "password".
            if !row.cells.allSatisfy(\.isBlank), Header.columns(row.cells) != header.columns { rows.append(row) }
        }
    }

    private static func next(_ reader: inout CSVReader) throws(AccessFailure) -> CSVReader.Row? {
        do { return try reader.next() } catch { throw AccessFailure(error.reason) }
    }

    func fields(of row: CSVReader.Row) throws(AccessFailure) -> UserFields {
        guard row.cells.count >= header.titleCount, row.cells.dropFirst(header.titleCount).allSatisfy(\.isBlank) else {
            let advice =
                row.cells.count < header.titleCount
                ? "complete or delete the row" : "put a value that contains the separator in quotes"
            throw AccessFailure(
                "it has \(row.cells.count.counting("column")) and the header has \(header.titleCount); \(advice)")
        }
        var values: [Column: String] = [:]
        for (column, cell) in zip(header.columns, row.cells) {
            if let column { values[column] = try value(of: cell, in: column) }
        }
        return UserFields(values)
    }

    private func value(of cell: CSVReader.Cell, in column: Column) throws(AccessFailure) -> String {
        guard !cell.isQuoted else { return cell.text }
        let text = String(cell.text.trimmingWhitespace)
        // Only a header with the same padding shows that spaces are not part of a password.
        let hasOwnSpaces =
            cell.text.first?.isWhitespace == true && !header.hasLeadingSpaces
            || cell.text.last?.isWhitespace == true && !header.hasTrailingSpaces
        if column == .password || column == .salt, hasOwnSpaces {
            throw AccessFailure(
                "\"\(column.rawValue)\" begins or ends with a space; remove it, or put the value in quotes to keep it")
        }
        if CSVReader.isScientific(text) {
            throw AccessFailure(
                "a spreadsheet has rounded \"\(column.rawValue)\" to scientific notation; format the column as text")
        }
        return text
    }

    private struct Header {
        let separator: UInt8
        /// Nil for an unknown column. Ends with the last known one.
        let columns: [Column?]
        /// The number of columns up to the last one that has a title.
        let titleCount: Int
        let hasLeadingSpaces: Bool
        let hasTrailingSpaces: Bool

        init?(_ line: TextFile.Line) {
            for separator in ",;\t|".utf8 {
                let cells = CSVReader.cells(of: line, separator: separator)
                let columns = Self.columns(cells)
                guard columns.contains(where: \.isUser), columns.contains(where: \.isPassword) else { continue }
                self.separator = separator
                self.columns = columns
                titleCount = cells.lastIndex { !$0.isBlank }.map { $0 + 1 } ?? 0
                hasLeadingSpaces = cells.contains { !$0.isBlank && $0.text.first?.isWhitespace == true }
                hasTrailingSpaces = cells.contains { !$0.isBlank && $0.text.last?.isWhitespace == true }
                return
            }
            return nil
        }

        static func columns(_ cells: [CSVReader.Cell]) -> [Column?] {
            var columns = cells.map { Column(title: $0.text) }
            while case .some(nil) = columns.last { columns.removeLast() }
            return columns
        }

        func checkForDuplicates() throws(AccessFailure) {
            for column in Column.allCases where columns.count(where: { $0 == column }) > 1 {
                throw AccessFailure("the header has the column \"\(column.rawValue)\" twice; remove one")
            }
        }

        /// Sorting a whole sheet moves users above the header. Skipping them as a title would lose them.
        func couldBeUser(_ line: TextFile.Line) -> Bool {
            let cells = CSVReader.cells(of: line, separator: separator)
            let filled = zip(columns, cells).filter { !$1.isBlank }.map(\.0)
            return cells.count >= titleCount && filled.contains(where: \.isUser) && filled.contains(where: \.isPassword)
        }
    }
}

extension UserFields.Column? {
    fileprivate var isUser: Bool { self == .userID || self == .username }
    fileprivate var isPassword: Bool { self == .password || self == .passwordHash }
}
