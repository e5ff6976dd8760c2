import Buffers
import ConfigSchema

/// A CSV file of users, as spreadsheets save it: with commas, semicolons or tabs, a title above the header, and empty rows.
struct UserTable {
    private typealias Column = UserFields.Column

    /// The rows with users.
    private(set) var rows: [CSVReader.Row] = []
    private let header: CSVHeader
    /// An unknown column is nil, and the list ends with the last known one.
    private let columns: [Column?]
    private let hasLeadingSpaces: Bool
    private let hasTrailingSpaces: Bool

    /// - Returns: nil for a text without a header that names a user column and a password column.
    init?(_ text: TextFile) throws(AccessFailure) {
        let candidates = CSVHeader.candidates(in: text)
        guard let header = candidates.first(where: { Self.hasNameAndPassword(Self.columns($0.row)) }) else {
            return nil
        }
        let columns = Self.columns(header.row)
        (self.header, self.columns) = (header, columns)
        hasLeadingSpaces = header.row.cells.contains { !$0.isBlank && $0.text.first?.isWhitespace == true }
        hasTrailingSpaces = header.row.cells.contains { !$0.isBlank && $0.text.last?.isWhitespace == true }
        for column in Column.allCases where columns.count(where: { $0 == column }) > 1 {
            throw AccessFailure("the header has the column \"\(column.rawValue)\" twice; remove one")
        }
        for row in header.rowsAbove(among: candidates) where row.cells.count >= header.titleCount {
            guard Self.hasNameAndPassword(zip(columns, row.cells).filter { !$1.isBlank }.map(\.0)) else { continue }
            throw AccessFailure("line \(row.line) looks like a user but is above the header; move or delete it")
        }
        var reader = header.body
        while let row = try Self.next(&reader) {
            // Concatenated files repeat the header, which must not become a user with the password "password".
            if !row.cells.allSatisfy(\.isBlank), Self.columns(row) != columns { rows.append(row) }
        }
    }

    private static func columns(_ row: CSVReader.Row) -> [Column?] {
        var columns = row.cells.map { Column(title: $0.text) }
        while case .some(nil) = columns.last { columns.removeLast() }
        return columns
    }

    private static func hasNameAndPassword(_ columns: [Column?]) -> Bool {
        columns.contains { $0 == .userID || $0 == .username }
            && columns.contains { $0 == .password || $0 == .passwordHash }
    }

    private static func next(_ reader: inout CSVReader) throws(AccessFailure) -> CSVReader.Row? {
        do { return try reader.next() } catch { throw AccessFailure(error.reason) }
    }

    func fields(of row: CSVReader.Row) throws(AccessFailure) -> UserFields {
        if let mismatch = header.mismatch(of: row) { throw AccessFailure("it \(mismatch)") }
        var values: [Column: String] = [:]
        for (column, cell) in zip(columns, row.cells) {
            if let column { values[column] = try value(of: cell, in: column) }
        }
        return UserFields(values)
    }

    private func value(of cell: CSVReader.Cell, in column: Column) throws(AccessFailure) -> String {
        guard !cell.isQuoted else { return cell.text }
        let text = String(cell.text.trimmingWhitespace)
        // Only a header with the same padding shows that spaces are not part of a password.
        let hasOwnSpaces =
            cell.text.first?.isWhitespace == true && !hasLeadingSpaces
            || cell.text.last?.isWhitespace == true && !hasTrailingSpaces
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
}
