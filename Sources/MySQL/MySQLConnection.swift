import Buffers

/// One connection for queries. Every call blocks until its deadline at most, except for the look-up of the host's name.
/// Deadlines are monotonic milliseconds. Confined to one thread at a time.
///
/// After an error of the kind `parameter` or `data` the connection can be used again; after any other it must be dropped.
package final class MySQLConnection {
    /// The values as text by column name, without the nulls.
    package typealias Row = [String: String]

    /// The milliseconds by which the server's limit for a query may exceed the deadline, so that it seldom has to be set.
    private static let limitSlack: Int64 = 1000

    private let session: MySQLSession
    /// Milliseconds.
    private var serverLimit: Int64 = -1

    package init(_ server: MySQLServer, deadline: Int64) throws(MySQLError) {
        session = try MySQLSession(server, autocommit: true, deadline: deadline)
    }

    /// The names of the result's columns. The server checks the query without running it.
    package func columns(of sql: String, deadline: Int64) throws(MySQLError) -> [String] {
        try begin(deadline)
        return try prepare(sql, anew: true).columns
    }

    /// At most 10,000 rows and 4 MiB.
    /// - Parameter sql: has a `?` for each parameter.
    package func rows(of sql: String, _ parameters: [[UInt8]], deadline: Int64) throws(MySQLError)
        -> (columns: [String], rows: [Row])
    {
        try begin(deadline)
        var values = MySQLParameters(capacity: parameters.count)
        for parameter in parameters { parameter.withUnsafeBytes { values.append(.text($0)) } }
        let statement = try prepare(sql)
        var result = MySQLResult()
        var outcome: MySQLStatement.Outcome
        do {
            outcome = try statement.execute(values, 0..<values.count, into: result)
        } catch  where statement.failedAsStale {
            result = MySQLResult()
            outcome = try prepare(sql).execute(values, 0..<values.count, into: result)
        }
        if outcome.warningCount > 0, !result.rows.isEmpty { try checkConversions(of: parameters) }
        return (result.columns, result.rows)
    }

    /// Passes the deadline to the server, where a query that waits for a lock would otherwise outlive the connection.
    private func begin(_ deadline: Int64) throws(MySQLError) {
        session.deadline = deadline
        let left = deadline - MonotonicClock.milliseconds
        guard left > 0 else { throw .timeout }
        guard !(0...Self.limitSlack).contains(serverLimit - left) else { return }
        serverLimit = left + Self.limitSlack / 2
        try session.setLimits(statement: serverLimit, seconds: ["lock_wait_timeout": (serverLimit + 999) / 1000])
    }

    /// No error of this step concerns a value.
    private func prepare(_ sql: String, anew: Bool = false) throws(MySQLError) -> MySQLStatement {
        do { return try session.prepare(sql, anew: anew) } catch {
            throw error.concernsValue ? MySQLError(.statement, error.description, code: error.code) : error
        }
    }

    /// The server compares a text with a number as a number, so that `abc` equals 0 and `7abc` equals 7, and only warns. The rows
    /// that it has found so are another client's.
    private func checkConversions(of parameters: [[UInt8]]) throws(MySQLError) {
        // The warning quotes the start of the value, and escapes what is not printable.
        let quoted = parameters.map { [UInt8(ascii: "'")] + $0.prefix(32).prefix { (0x20..<0x7F).contains($0) } }
        for (_, warning) in try session.warnings() where warning.code == 1292 {
            let message = Array(warning.description.utf8)
            guard quoted.contains(where: { message.firstRange(of: $0) != nil }) else { continue }
            throw MySQLError(.parameter, "a text is compared with a column of numbers or times", code: warning.code)
        }
    }
}
