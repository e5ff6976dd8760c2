package import ConfigSchema
package import RuleEngine

/// Reads one table from its rows or from its file. A table may have a million rows, so this module is optimised.
package struct TableReader {
    /// The first problem ends the reading, since a wrong column or separator would repeat it for each row.
    package struct Refusal: Error {
        package let problem: ConfigProblem
    }

    private let name: String
    private let values: ConfigValues
    private let key: String
    private let types: [String: TableFields.ColumnType]

    package init(_ name: String, _ values: ConfigValues) {
        self.name = name
        self.values = values
        key = values[TableFields.key]
        types = Dictionary(values[TableFields.types].map { ($0.name, $0.value) }) { $1 }
    }

    /// Reads a YAML or JSON file.
    /// - Parameter file: the key that names it, for messages.
    package func read(yaml bytes: [UInt8], at path: String, namedBy file: YAMLNode) throws(Refusal) -> LookupTable {
        var limits = YAMLLimits()
        limits.nodes = 4 * TableFields.maxRows
        let parsed = YAMLParser.parse(SourceFile(name: path, bytes: bytes), limits: limits)
        if var problem = parsed.problems.first(where: { $0.severity == .error }) {
            problem.message = "table \(name): \(problem.message)"
            throw Refusal(problem: problem)
        }
        let documents = parsed.documents.filter { !$0.isNull }
        guard documents.count == 1 else {
            throw refusal(file, "its file \(path) has \(documents.count) documents, not one list")
        }
        return try read(list: documents[0])
    }

    package func refusal(_ node: YAMLNode, _ reason: String) -> Refusal {
        Refusal(problem: node.problem(.badTable, "table \(name): \(reason)"))
    }

    private func checkTypes(in columns: [String]) throws(Refusal) {
        for type in values[TableFields.types] where !columns.contains(type.name) {
            throw refusal(type.key, "there is no column \"\(type.name)\"; it has \(columns.joined(separator: ", "))")
        }
    }

    // MARK: CSV

    /// With `asStored`, it also accepts the files that only releases up to 0.5.0 could store.
    package func read(csv bytes: [UInt8], at path: String, asStored: Bool) throws(Refusal) -> LookupTable {
        let encoding = values[TableFields.encoding]
        let text: TextFile
        do throws(TextDecoding.Failure) {
            text = try asStored ? TextFile(stored: bytes, declared: encoding) : TextFile(bytes, declared: encoding)
        } catch {
            let hint = "or name its encoding: `encoding: gbk` for Chinese Windows, windows-1252 for Western Windows"
            throw Refusal(
                problem: ConfigProblem(
                    .badTable, "table \(name): \(error)", hint: error.mayNeedEncoding ? hint : nil,
                    in: SourceFile(name: path, bytes: []), at: error.position, showsSource: false))
        }
        func refusal(_ failure: TextFailure) -> Refusal {
            Refusal(
                problem: ConfigProblem(
                    .badTable, "table \(name): \(failure.reason)", in: SourceFile(name: path, bytes: text.bytes),
                    at: SourcePosition(line: failure.line, column: 1)))
        }
        var csv: CSVTable
        do { csv = try CSVTable(text, key: key) } catch { throw refusal(error) }
        try checkTypes(in: csv.columns)
        do throws(TextFailure) { return try read(rows: &csv) } catch { throw refusal(error) }
    }

    private func read(rows csv: inout CSVTable) throws(TextFailure) -> LookupTable {
        let columns = csv.columns
        let columnTypes = columns.map { types[$0] ?? .string }
        let keyIndex = columns.firstIndex(of: key) ?? 0
        let builder = LookupTable.Builder(columns: columns)
        while let (line, texts) = try csv.next() {
            guard !CSVReader.isScientific(texts[keyIndex]) else {
                throw TextFailure(
                    line: line, "a spreadsheet has rounded the key to scientific notation; format its column as text")
            }
            var cells: [StoredValue] = []
            for index in texts.indices {
                let isNumber = columnTypes[index] == .float || columnTypes[index] == .int
                let text = isNumber ? try csv.decimal(texts[index], line: line) : texts[index]
                guard let cell = Self.cell(text, as: columnTypes[index])
                else { throw TextFailure(line: line, mismatch(texts[index], columns[index])) }
                cells.append(cell)
            }
            if let reason = add(texts[keyIndex], cells, to: builder) { throw TextFailure(line: line, reason) }
        }
        return builder.finish()
    }

    // MARK: YAML

    package func read(list: YAMLNode) throws(Refusal) -> LookupTable {
        guard let rows = list.items else { throw refusal(list, "its rows must be a list, not \(list.kindInWords)") }
        var names: Set = [key]
        for row in rows {
            guard let entries = row.entries else {
                throw refusal(row, "a row must be a mapping, not \(row.kindInWords)")
            }
            names.formUnion(entries.map(\.name))
            guard names.count <= 1024 else { throw refusal(row, "it has more than 1024 columns") }
        }
        let columns = names.sorted()
        if !rows.isEmpty { try checkTypes(in: columns) }
        let builder = LookupTable.Builder(columns: columns)
        for row in rows {
            var cells: [StoredValue] = []
            for column in columns {
                guard let node = row[column], !node.isNull else {
                    cells.append(.undefined)
                    continue
                }
                // The key stays as it is written: `007` is not the number 7.
                let type = types[column] ?? (column == key ? .string : nil)
                guard
                    let cell = type.map({ type in node.text.flatMap { Self.cell($0, as: type) } })
                        ?? StoredValue(yaml: node)
                else { throw refusal(node, mismatch(node.text ?? node.kindInWords, column)) }
                cells.append(cell)
            }
            let text = row[key].flatMap { $0.isNull ? nil : $0.text } ?? ""
            if let reason = add(text, cells, to: builder) { throw refusal(row, reason) }
        }
        return builder.finish()
    }

    // MARK: Rows

    /// - Returns: why the row is not added.
    private func add(_ text: String, _ cells: [StoredValue], to builder: borrowing LookupTable.Builder) -> String? {
        guard !text.isEmpty else { return "this row has no \"\(key)\"" }
        guard builder.count < TableFields.maxRows else { return "it has more than \(TableFields.maxRows) rows" }
        do throws(EvaluationError) {
            return try builder.add(key: text, cells: cells)
                ? nil : "an earlier row has the key \"\(text)\" too; remove one"
        } catch { return "this row is too large" }
    }

    private func mismatch(_ text: String, _ column: String) -> String {
        let type = types[column] ?? .string
        let advice =
            switch type {
            case .string: "write one value"
            case .int: "write a whole number such as 1200, leave the cell empty, or make the type float"
            case .float: "write a number such as 1250.5, or leave the cell empty"
            case .bool: "write true or false, or leave the cell empty"
            }
        return "\"\(column)\" has the type \(type.rawValue), but \"\(text.prefix(40))\" does not; \(advice)"
    }

    /// Nil if the text is not of that type.
    private static func cell(_ text: String, as type: TableFields.ColumnType) -> StoredValue? {
        guard !text.isEmpty else { return .undefined }
        switch type {
        case .string: return .string(Array(text.utf8))
        case .int:
            // Spreadsheets write 1200.0 for a whole number.
            let whole = text.utf8.prefix { $0 != UInt8(ascii: ".") }
            guard text.utf8[whole.endIndex...].dropFirst().allSatisfy({ $0 == UInt8(ascii: "0") }) else { return nil }
            return Int(Substring(whole)).map(StoredValue.integer)
        case .float: return Double(text).flatMap { $0.isFinite ? .float($0.bitPattern) : nil }
        case .bool:
            let word = text.lowercased()
            return ["true", "yes", "1"].contains(word)
                ? .boolean(true) : ["false", "no", "0"].contains(word) ? .boolean(false) : nil
        }
    }
}
