/// A query's tokens without the spaces, in lower case.
struct MySQLWords {
    private static let textFunctions: Set = ["concat", "concat_ws", "replace"]
    private static let dateFunctions: Set = ["date_format", "time_format", "str_to_date", "from_unixtime"]
    /// What may follow a column of the result.
    private static let columnEnds: Set = ["", ",", ";", "as", "topic", "`topic`", "from", "where", "union"]

    /// Their indices among all tokens.
    let places: [Int]
    private let texts: [String]
    /// For each word, the place of the innermost `(` that is open before it.
    private let openings: [Int?]

    init(_ tokens: [MySQLToken]) {
        places = tokens.indices.filter { if case .space = tokens[$0] { false } else { true } }
        texts = places.map { String(decoding: tokens[$0].text, as: UTF8.self).lowercased() }
        var open: [Int] = []
        openings = texts.enumerated().map { place, text in
            let innermost = open.last
            if text == "(" { open.append(place) }
            if text == ")" { _ = open.popLast() }
            return innermost
        }
    }

    /// Empty beyond the ends.
    subscript(place: Int) -> String { texts.indices.contains(place) ? texts[place] : "" }

    func isInDateFunction(_ place: Int) -> Bool {
        var inner = place
        while let open = openings[inner] {
            if Self.dateFunctions.contains(self[open - 1]) { return true }
            inner = open
        }
        return false
    }

    /// Whether the word is only copied into the result, alone or as a part of a text.
    func isOnlyOutput(_ place: Int) -> Bool {
        var first = place
        var last = place
        while let open = openings[first] {
            guard Self.textFunctions.contains(self[open - 1]), ["(", ","].contains(self[first - 1]),
                [")", ","].contains(self[last + 1]), let close = openings.lastIndex(of: open)
            else { return false }
            first = open - 1
            last = close
        }
        return ["select", "distinct", ","].contains(self[first - 1]) && Self.columnEnds.contains(self[last + 1])
    }
}
