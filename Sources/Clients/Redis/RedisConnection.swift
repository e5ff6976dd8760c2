import Buffers

/// One connection for queries. Every call blocks until its deadline at most, except for the look-up of a host's name.
/// Deadlines are monotonic milliseconds. Confined to one thread at a time.
///
/// After an error of the kind `data` the connection can be used again; after any other it must be dropped.
package final class RedisConnection {
    private let server: RedisServer
    private var link: RedisLink

    /// Asks the sentinels if there are any, logs in and selects the database.
    package init(_ server: RedisServer, deadline: Int64) throws(RedisError) {
        self.server = server
        link = try RedisDialer(server, .reading, deadline: deadline).runBlocking()
    }

    /// The strings of the reply, which is one or a list of them; nil for each that is missing. At most 20,000 and 4 MiB.
    package func strings(of command: [[UInt8]], deadline: Int64) throws(RedisError) -> [[UInt8]?] {
        try followPrimary(deadline)
        try link.send(command)
        while true {
            if let reply = try link.nextReply() { return try Self.strings(reply) }
            guard MonotonicClock.milliseconds < deadline else {
                throw RedisError(.timeout, "\(link.address) did not respond in time")
            }
            SocketWait(link, deadline: deadline).block()
        }
    }

    private func followPrimary(_ deadline: Int64) throws(RedisError) {
        let halfway = deadline - (deadline - MonotonicClock.milliseconds) / 2
        _ = try SentinelQuery.check(server, .reading, deadline: halfway)?.runBlocking()
        guard let primary = server.primary, primary.address != link.address else { return }
        link = try RedisDialer(server, .reading, deadline: deadline).runBlocking()
    }

    private static func strings(_ reply: RedisReply) throws(RedisError) -> [[UInt8]?] {
        if let refusal = reply.refusal { throw RedisError(refusal) }
        return try reply.values.dropFirst(reply.kind == .array ? 1 : 0).map { value throws(RedisError) -> [UInt8]? in
            switch value.kind {
            case .text: Array(reply.bytes(value))
            case .integer: Array("\(value.number)".utf8)
            case .null: nil
            case .array, .error: throw RedisError(.command, "the reply is not a string or a list of strings")
            }
        }
    }
}
