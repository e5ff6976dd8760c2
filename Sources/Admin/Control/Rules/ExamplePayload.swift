import JSONTree

/// Guesses a JSON payload for which a statement gives a row. The caller tries whether it does.
enum ExamplePayload {
    /// Each field that the statement reads has a value that meets its first comparison with a literal, or else 1.
    static func text(for sql: String) -> String {
        var payload: JSONValue = [:]
        // Every word matches. Else a long one would be tried again from each of its characters.
        let words = sql.matches(of: #/([\w.]+)(?:\s*(<>|[<>!=]?=|[<>])\s*(?:(-?\d+(?:\.\d+)?)|'([^']*)'))?/#)
        let comparisons = words.filter { $0.2 != nil }
        let reads = sql.matches(of: #/\b(payload((?:\.\w+){1,8}))(?:\s+[Aa][Ss]\s+(\w+))?/#.wordBoundaryKind(.simple))
        // The first read of a field decides.
        for read in reads.prefix(100).reversed() {
            let comparison = comparisons.first { $0.1 == read.1 || $0.1 == read.3 }
            let value = comparison.map { meeting($0.2, number: $0.3.flatMap { Double($0) }, text: $0.4) } ?? 1
            payload = setting(read.2.split(separator: ".")[...], to: value, in: payload)
        }
        return payload.text
    }

    private static func meeting(_ comparison: Substring?, number: Double?, text: Substring?) -> JSONValue {
        let isUnequal = comparison == "!=" || comparison == "<>"
        guard let number else { return .string(String(text ?? "") + (isUnequal ? "x" : "")) }
        let step: Double = comparison == ">" || isUnequal ? 1 : comparison == "<" ? -1 : 0
        return Int(exactly: number + step).map(JSONValue.integer) ?? JSONValue(Array("\(number + step)".utf8)) ?? 1
    }

    private static func setting(_ path: ArraySlice<Substring>, to value: JSONValue, in parent: JSONValue) -> JSONValue {
        guard let key = path.first.map(String.init) else { return value }
        var members = parent.members ?? [:]
        members[key] = setting(path.dropFirst(), to: value, in: members[key] ?? [:])
        return .object(members)
    }
}
