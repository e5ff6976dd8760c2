/// The assignments after `ON DUPLICATE KEY UPDATE`.
struct MySQLUpsert: Sendable {
    /// In lower case, without those that are assigned to themselves, as in `id = id`.
    private(set) var columns: Set<String> = []
    /// Whether a column's new value depends on its old one, as in `n = n + 1`.
    private(set) var accumulates = false

    /// Nil for a statement without that clause.
    /// - Parameter table: its name, which may qualify a column.
    init?(_ tokens: [MySQLShape.Token], table: String) {
        let words = tokens.map { $0.name.lowercased() }
        guard let clause = words.firstRange(of: ["on", "duplicate", "key", "update"]) else { return nil }
        var depth = 0
        let assignments = words[clause.upperBound...].prefix { $0 != "returning" }
            .replacing([table.lowercased(), "."], with: [String]())
            .split { word in
                depth += word == "(" ? 1 : word == ")" ? -1 : 0
                return depth == 0 && word == ","
            }
        for assignment in assignments {
            guard let equals = assignment.firstIndex(of: "="), let column = assignment[..<equals].last else { continue }
            let value = Array(assignment[(equals + 1)...])
            guard value != [column], value != ["last_insert_id", "(", column, ")"] else { continue }
            columns.insert(column)
            // Without the new row's value, which is VALUES(n) or, with an alias, new.n.
            let others = value.replacing(["values", "(", column], with: [String]()).replacing([".", column], with: [])
            accumulates = accumulates || others.contains(column)
        }
    }
}
