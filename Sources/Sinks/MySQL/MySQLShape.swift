/// What a statement's tokens show of it without a parser: its table, and whether rows can share it.
struct MySQLShape: Sendable {
    struct Token {
        let written: String
        /// Bytes of the template, and of the statement that is made of it.
        let source: Range<Int>
        let output: Range<Int>

        var word: String { written.lowercased() }
        /// Without its quotes.
        var name: String {
            guard let quote = written.first, quote == "`" || quote == "\"" else { return written }
            return String(written.dropFirst().dropLast()).replacing([quote, quote], with: [quote])
        }
    }

    struct Table: Sendable {
        let database: String?
        let name: String
        let written: String
    }

    /// Where a column's value in VALUES comes from.
    enum Origin: Sendable { case row, time, constant, columnDefault }

    private static let modifiers: Set = ["low_priority", "high_priority", "quick", "ignore", "into", "from"]
    private static let timeFunctions: Set = ["now", "curtime", "sysdate", "unix_timestamp"]
    private static let timeKeywords: Set = [
        "current_timestamp", "current_time", "localtime", "localtimestamp", "utc_timestamp", "utc_time",
    ]
    /// With these, a row's values may depend on the rows before it.
    private static let stateWords: Set = ["select", "@", "last_insert_id", "row_count"]

    /// The first table of an INSERT, REPLACE, UPDATE or DELETE.
    private(set) var table: Table?
    let isQuery: Bool
    let isCall: Bool
    let isReplace: Bool
    /// Nil also if the rows come from a query, which may have none.
    private(set) var upsert: MySQLUpsert?
    /// The server turns errors into warnings.
    let ignores: Bool
    let hasReturning: Bool
    /// In lower case; nil if the statement lists none.
    private(set) var columns: [String]?
    /// Of each expression in VALUES; nil if there are none.
    private(set) var origins: [Origin]?
    /// The statement's bytes that can be repeated for further rows.
    private(set) var tuple: Range<Int>?
    /// Where VALUES has the statement's time, in the template.
    private(set) var insertedTime: Range<Int>?

    init(_ tokens: [Token]) throws(SQLMistake) {
        let verb = tokens.first?.word ?? ""
        let options = tokens.dropFirst().prefix { Self.modifiers.contains($0.word) }
        isQuery = verb == "select"
        isCall = verb == "call"
        isReplace = verb == "replace"
        ignores = options.contains { $0.word == "ignore" }
        hasReturning = tokens.contains { $0.word.contains("returning") }
        guard ["insert", "replace", "update", "delete"].contains(verb) else { return }
        var rest = tokens[options.endIndex...]
        guard let first = rest.popFirst() else { return }
        guard first.word != "delayed" else {
            throw SQLMistake(
                message: "with DELAYED, the server confirms a row before it has stored it", hint: "remove it",
                span: first.source)
        }
        table = Table(database: nil, name: first.name, written: first.written)
        if rest.first?.word == ".", let name = rest.dropFirst().first {
            table = Table(database: first.name, name: name.name, written: "\(first.written).\(name.written)")
            rest.removeFirst(2)
        }
        if verb == "insert" || verb == "replace" { readValues(rest) }
        if let table, origins != nil || !tokens.contains(where: { $0.word == "select" }) {
            upsert = MySQLUpsert(tokens, table: table.name)
        }
        if tokens.contains(where: { Self.stateWords.contains($0.word) || $0.written.hasPrefix("/*") }) { tuple = nil }
    }

    private mutating func readValues(_ tokens: ArraySlice<Token>) {
        var rest = tokens
        if rest.first?.word == "partition" {
            rest.removeFirst()
            _ = Self.takeList(&rest)
        }
        columns = Self.takeList(&rest)?.map { $0.last?.name.lowercased() ?? "" }
        guard let keyword = rest.popFirst()?.word, keyword == "values" || keyword == "value", let open = rest.first,
            let values = Self.takeList(&rest)
        else { return }
        origins = values.map(Self.origin)
        insertedTime = values.lazy.compactMap(Self.time).first
        // MySQL's alias for the new row may precede the upsert.
        let isRepeatable = rest.isEmpty || rest.first?.word == "on" || rest.first?.word == "as"
        guard isRepeatable, !rest.contains(where: { $0.word == "?" || $0.word == "returning" }) else { return }
        tuple = open.output.lowerBound..<tokens[rest.startIndex - 1].output.upperBound
    }

    /// The items of the list in parentheses with which the tokens begin.
    private static func takeList(_ tokens: inout ArraySlice<Token>) -> [ArraySlice<Token>]? {
        guard tokens.first?.written == "(" else { return nil }
        var items: [ArraySlice<Token>] = []
        var start = tokens.startIndex + 1
        var depth = 0
        for index in tokens.indices {
            let text = tokens[index].written
            depth += text == "(" ? 1 : text == ")" ? -1 : 0
            guard depth == 0 || depth == 1 && text == "," else { continue }
            items.append(tokens[start..<index])
            start = index + 1
            guard depth == 0 else { continue }
            tokens = tokens[start...]
            return items
        }
        return nil
    }

    private static func origin(of value: ArraySlice<Token>) -> Origin {
        if time(in: value) != nil { return .time }
        if value.contains(where: { $0.word == "?" }) { return .row }
        return value.count == 1 && value.first?.word == "default" ? .columnDefault : .constant
    }

    private static func time(in value: ArraySlice<Token>) -> Range<Int>? {
        for index in value.indices {
            let word = value[index].word
            if timeKeywords.contains(word) { return value[index].source }
            let call = value[(index + 1)...]
            guard timeFunctions.contains(word), call.first?.written == "(",
                let close = call.firstIndex(where: { $0.written == ")" }),
                // With an argument, it converts that.
                word != "unix_timestamp" || close == index + 2
            else { continue }
            return value[index].source.lowerBound..<value[close].source.upperBound
        }
        return nil
    }
}
