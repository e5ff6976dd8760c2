/// One connection for queries. Every call blocks until its deadline at most, except for the look-up of a host's name.
/// Deadlines are monotonic milliseconds. Confined to one thread at a time.
///
/// After an error of the kind `data` the connection can be used again; after any other it must be dropped.
package final class RedisConnection {
    /// Asks the sentinels if there are any, logs in and selects the database.
    package init(_ server: RedisServer, deadline: Int64) throws(RedisError) { fatalError("placeholder") }

    /// The strings of the reply, which is one or a list of them; nil for each that is missing. At most 20,000 and 4 MiB.
    package func strings(of command: [[UInt8]], deadline: Int64) throws(RedisError) -> [[UInt8]?] {
        fatalError("placeholder")
    }
}
