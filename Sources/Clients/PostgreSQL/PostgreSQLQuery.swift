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

    /// The statement that makes the server cancel the later statements of this transaction after a time, or after the role's
    /// own `statement_timeout` if that is shorter. The setting ends with the transaction, so it never reaches a pooler's
    /// other clients.
    static func timeout(milliseconds: Int64) -> String {
        "SELECT set_config('statement_timeout', \(limit(milliseconds))::text, true)"
    }

    /// The columns of a SELECT that does the same for a transaction that writes. A wait for a lock ends earlier, so that its
    /// error differs from that of a slow statement. The commit is answered only when it is on the server's disk.
    /// - Parameters:
    ///   - lockWait: the milliseconds for each lock.
    ///   - uploadTime: further milliseconds, which do not apply to waiting for a lock.
    package static func writeSettings(timeout: Int64, lockWait: Int64, uploadTime: Int64) -> String {
        let lock = "least(\(bounded(lockWait)), ceil(\(limit(timeout)) * 0.9), \(current("lock_timeout")))::int"
        return writeSettings(
            lock: "\(lock)::text", statement: "(\(limit(timeout)) + \(min(uploadTime, maxPart)))::text")
    }

    /// The same settings as constants, which the server parses much faster.
    /// - Parameter result: the columns that ``writeSettings(timeout:lockWait:uploadTime:)`` has given, such as `1s` and `27s`.
    package static func writeSettings(repeating result: [String]) -> String? {
        guard result.count >= 2, result[...1].joined().allSatisfy({ $0.isLetter || $0.isNumber }) else { return nil }
        return writeSettings(lock: "'\(result[0])'", statement: "'\(result[1])'")
    }

    private static func writeSettings(lock: String, statement: String) -> String {
        "set_config('lock_timeout', \(lock), true), set_config('statement_timeout', \(statement), true), "
            + "CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'local', true) END"
    }

    /// The sum of two fits a setting.
    private static let maxPart = Int64(Int32.max / 2)

    private static func bounded(_ milliseconds: Int64) -> Int64 { min(max(1, milliseconds), maxPart) }

    private static func limit(_ milliseconds: Int64) -> String {
        "least(\(bounded(milliseconds)), \(current("statement_timeout")))::int"
    }

    private static func current(_ name: String) -> String {
        "nullif(date_part('epoch', current_setting('\(name)')::interval) * 1000, 0)"
    }
}
