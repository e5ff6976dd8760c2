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
    /// - Parameter sql: has a `?` for each parameter, of which nil is NULL.
    package func rows(of sql: String, _ parameters: [[UInt8]?], deadline: Int64) throws(MySQLError)
        -> (columns: [String], rows: [Row])
    {
        try begin(deadline)
        var values = MySQLParameters(capacity: parameters.count)
        for parameter in parameters {
            if let parameter { parameter.withUnsafeBytes { values.append(.text($0)) } } else { values.append(.null) }
        }
        let statement = try prepare(sql)
        var result = MySQLResult()
        do {
            _ = try statement.execute(values, 0..<values.count, into: result)
        } catch  where statement.failedAsStale {
            result = MySQLResult()
            _ = try prepare(sql).execute(values, 0..<values.count, into: result)
        }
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
}
