import Buffers
import ConfigSchema
import RuleEngine

/// A table in a CSV file, as spreadsheets save it: with commas, semicolons or tabs, a title above the header, and empty rows.
struct CSVTable {
    /// The header's titles; empty for a column without one.
    private let titles: [String]
    /// The titles as they are written.
    private let writtenTitles: [String]
    private let header: CSVHeader
    private var reader: CSVReader

    var columns: [String] { titles.filter { !$0.isEmpty } }

    /// - Parameter key: the title by which the header is found. It replaces a title that differs only in case.
    init(_ text: TextFile, key: String) throws(TextFailure) {
        func titles(_ row: CSVReader.Row) -> [String] { Self.texts(row.cells).map { $0.replacing("\n", with: " ") } }
        let headers = CSVHeader.candidates(in: text)
        // A title row may repeat the key's name, so the line with the most titles wins.
        var candidates = headers.map { ($0, titles($0.row)) }
        if !candidates.contains(where: { $1.contains(key) }) {
            candidates = candidates.map { ($0, $1.map { $0.lowercased() == key.lowercased() ? key : $0 }) }
        }
        guard let (header, found) = candidates.filter({ $1.contains(key) }).max(by: { $0.1.count < $1.1.count }) else {
            let widest = candidates.filter { !$1.isEmpty }.max { $0.1.count < $1.1.count }
            let seen = widest.map { "line \($0.row.line) has \($1.joined(separator: ", ").prefix(200))" }
            throw TextFailure(
                line: widest?.0.row.line ?? 1, "no header has the key column \"\(key)\"; \(seen ?? "the file is empty")"
            )
        }
        var seen: Set<String> = []
        for title in found where !title.isEmpty && !seen.insert(title).inserted {
            throw TextFailure(line: header.row.line, "the header has the column \"\(title)\" twice; rename one")
        }
        for above in header.rowsAbove(among: headers) where seen.count > 1 {
            guard titles(above).count(where: { !$0.isEmpty }) >= seen.count, titles(above) != found else { continue }
            throw TextFailure(line: above.line, "this looks like a row but is above the header; move or delete it")
        }
        (self.titles, writtenTitles) = (found, Self.texts(header.row.cells))
        (self.header, reader) = (header, header.body)
    }

    /// A number with a decimal point and without thousands separators. Spreadsheets that separate with semicolons or tabs
    /// may write a decimal comma.
    func decimal(_ text: String, line: Int) throws(TextFailure) -> String {
        if let plain = Self.ungrouped(text) { return plain }
        let grouping = reader.separator == UInt8(ascii: ";") ? "." : ","
        if text.hasSubstring(grouping), text.wholeMatch(of: /-?[1-9][0-9]{0,2}[.,][0-9]{3}/) != nil {
            throw TextFailure(
                line: line, "\"\(text)\" may have a thousands separator; remove it, or add a 0 if these are decimals")
        }
        return reader.separator == UInt8(ascii: ",") ? text : text.replacing(",", with: ".")
    }

    /// Nil unless it certainly has thousands separators: two of them, or one before the other mark.
    private static func ungrouped(_ text: String) -> String? {
        guard text.utf8.count(where: { $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: ".") }) > 1 else { return nil }
        if text.wholeMatch(of: /-?[0-9]{1,3}(?:,[0-9]{3})+(?:\.[0-9]+)?/) != nil {
            return text.replacing(",", with: "")
        }
        guard text.wholeMatch(of: /-?[0-9]{1,3}(?:\.[0-9]{3})+(?:,[0-9]+)?/) != nil else { return nil }
        return text.replacing(".", with: "").replacing(",", with: ".")
    }

    /// The next row, with a text for each of ``columns``.
    mutating func next() throws(TextFailure) -> (line: Int, cells: [String])? {
        while let row = try reader.next() {
            let cells = Self.texts(row.cells)
            // Concatenated files repeat the header.
            guard !cells.isEmpty, cells != writtenTitles else { continue }
            if let mismatch = header.mismatch(of: row) { throw TextFailure(line: row.line, "this row \(mismatch)") }
            return (row.line, titles.indices.filter { !titles[$0].isEmpty }.map { $0 < cells.count ? cells[$0] : "" })
        }
        return nil
    }

    /// Without padding, and without the empty cells at the end.
    private static func texts(_ cells: [CSVReader.Cell]) -> [String] {
        var texts = cells.map { cell in
            let text = cell.text.trimmingWhitespace
            // `="007"` makes Excel keep leading zeros.
            let isFormula =
                text.utf8.count >= 3 && text.utf8.starts(with: "=\"".utf8) && text.utf8.last == UInt8(ascii: "\"")
            return String(isFormula ? text.dropFirst(2).dropLast() : text)
        }
        while texts.last?.isEmpty == true { texts.removeLast() }
        return texts
    }
}
