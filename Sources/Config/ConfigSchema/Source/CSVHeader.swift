/// A row that may be the header of a CSV file. Spreadsheets separate cells with commas, semicolons, tabs or `|`, and
/// may have title rows above the header.
package struct CSVHeader {
    package let row: CSVReader.Row
    /// This reader begins with the row below the header.
    package let body: CSVReader
    /// The number of columns up to the last one that has a title.
    package let titleCount: Int

    private static let maxLine = 100

    /// Reads a row from each of the first lines with each separator, in that order. It skips a line that is not CSV,
    /// such as a title with a stray quote.
    package static func candidates(in text: TextFile) -> [CSVHeader] {
        let lines = text.bytes.split(separator: 0x0A, maxSplits: maxLine, omittingEmptySubsequences: false)
            .prefix(maxLine)
        let end = min(text.bytes.count, (lines.last?.endIndex ?? 0) + 1)
        return zip(1..., lines).flatMap { number, line in
            ",;\t|".utf8.compactMap { separator -> CSVHeader? in
                var reader = CSVReader(text.bytes[line.startIndex..<end], separator: separator, line: number)
                guard let row = try? reader.next() else { return nil }
                reader.rest = text.bytes[reader.rest.startIndex...]
                let titleCount = row.cells.lastIndex { !$0.isBlank }.map { $0 + 1 } ?? 0
                return CSVHeader(row: row, body: reader, titleCount: titleCount)
            }
        }
    }

    /// Returns the rows above this one. Sorting a whole sheet moves data there, which must not be skipped as a title.
    package func rowsAbove(among candidates: [CSVHeader]) -> [CSVReader.Row] {
        candidates.filter { $0.row.line < row.line && $0.body.separator == body.separator }.map(\.row)
    }

    /// Returns the end of an error message if the row has too few or too many columns.
    package func mismatch(of row: CSVReader.Row) -> String? {
        let count = row.cells.count
        guard count < titleCount || !row.cells.dropFirst(titleCount).allSatisfy(\.isBlank) else { return nil }
        return "has \(count) column\(count == 1 ? "" : "s") and the header has \(titleCount); "
            + (count < titleCount ? "complete or delete the row" : "put a value that contains the separator in quotes")
    }
}
