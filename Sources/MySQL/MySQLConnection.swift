/// One connection for queries. Every call blocks until its deadline at most, except for the look-up of the host's name.
/// Deadlines are monotonic milliseconds. Confined to one thread at a time.
///
/// After an error of the kind `parameter` or `data` the connection can be used again; after any other it must be dropped.
package final class MySQLConnection {
    /// The values as text by column name, without the nulls.
    package typealias Row = [String: String]

    package init(_ server: MySQLServer, deadline: Int64) throws(MySQLError) { fatalError("placeholder") }

    /// The names of the result's columns. The server checks the query without running it.
    package func columns(of sql: String, deadline: Int64) throws(MySQLError) -> [String] { fatalError("placeholder") }

    /// At most 10,000 rows and 4 MiB.
    /// - Parameter sql: has a `?` for each parameter.
    package func rows(of sql: String, _ parameters: [[UInt8]], deadline: Int64) throws(MySQLError)
        -> (columns: [String], rows: [Row])
    {
        fatalError("placeholder")
    }
}
