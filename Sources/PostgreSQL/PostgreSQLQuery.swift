/// A query, and the columns that its result must have even if it has no rows.
package struct PostgreSQLQuery: Sendable {
    let sql: String
    private let columns: [[String]]

    /// - Parameter columns: for each required column, the names that it may have.
    package init(_ sql: String, columns: [[String]]) {
        self.sql = sql
        self.columns = columns
    }

    func check(columns names: [String]) throws(PostgreSQLError) {
        guard let missing = columns.first(where: { !$0.contains(where: names.contains) }) else { return }
        throw PostgreSQLError(.statement, "the query's result has no column \(missing.joined(separator: " or "))")
    }

    /// The statement that makes the server cancel the later statements of this transaction after a time. The setting ends
    /// with the transaction, so it never reaches a pooler's other clients.
    static func timeout(milliseconds: Int64) -> String {
        "SELECT set_config('statement_timeout', '\(max(1, milliseconds))', true)"
    }
}
