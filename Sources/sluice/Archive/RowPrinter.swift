import Access
import Archive
import ArgumentParser
import Glibc
import JSONTree

/// Prints a query's rows on standard output. The first rows decide the columns and their widths.
struct RowPrinter {
    enum Format: String, CaseIterable, ExpressibleByArgument { case table, jsonl, csv }

    private static let maxCellWidth = 60

    private let format: Format
    private let hasSelection: Bool
    private var columns: [String]?
    private var widths: [Int] = []

    init(_ format: Format, hasSelection: Bool) { (self.format, self.hasSelection) = (format, hasSelection) }

    mutating func print(_ rows: [String]) {
        guard !rows.isEmpty else { return }
        let text = format == .jsonl ? rows.lines { $0 } : lines(rows.map { JSONValue(Array($0.utf8)) ?? [:] })
        guard Console.write(text) else {
            Problems.print(line: "the rows cannot be written: \(String(cString: strerror(errno)))")
            exit(1)
        }
    }

    private mutating func lines(_ rows: [JSONValue]) -> String {
        let standard =
            format == .csv
            ? ArchiveRow.columns + ["node"] : ["timestamp", "event", "clientid", "topic", "id", "reason", "payload"]
        let names = columns ?? (hasSelection ? Set(rows.flatMap { ($0.members ?? [:]).keys }).sorted() : standard)
        let isFirst = columns == nil
        columns = names
        if format == .csv {
            // The byte order mark makes spreadsheets read UTF-8.
            let table =
                (isFirst ? [names.map(JSONValue.string)] : []) + rows.map { row in names.map { row[$0] ?? .null } }
            return (isFirst ? "\u{FEFF}" : "")
                + table.map { $0.map(Self.field).joined(separator: ",") + "\r\n" }.joined()
        }
        let cells = (isFirst ? [names] : []) + rows.map { row in names.map { Self.cell(row[$0] ?? .null, column: $0) } }
        if isFirst { widths = Text.widths(cells) }
        return Text.table(cells, widths: widths)
    }

    private static func cell(_ value: JSONValue, column: String) -> String {
        if column == "timestamp", let time = value.integer, (0..<1 << 47).contains(time) { return Text.time(time) }
        let text = value.string ?? (value == .null ? "" : value.text)
        return text.count > maxCellWidth ? text.prefix(maxCellWidth - 1) + "…" : text
    }

    private static func field(_ value: JSONValue) -> String {
        switch value {
        case .null: ""
        case .integer, .number, .boolean: value.text
        default: CSVField.quoted(value.string ?? value.text)
        }
    }
}
