package import Buffers
import CHiredis
package import ConfigSchema
import TLS

/// A pipelined connection that never blocks. hiredis formats the commands and reads the replies; the socket is ours, since
/// hiredis 0.14 has no TLS. It must be dropped after an error. Confined to one thread at a time.
package final class RedisLink {
    /// So many bytes of commands are sent at once, so that the server works while the next ones are formatted.
    private static var flushSize: Int { 32 << 10 }
    /// In one call, so that an endless reply does not keep the caller from its deadline.
    private static var maxReads: Int { 16 }

    package let address: ServerAddress
    /// Whether `MULTI` and `EXEC` may be used. Only a connection for writing has asked.
    package var hasTransactions = false
    /// Grows whenever bytes arrive.
    package private(set) var progress = 0
    private let socket: RedisSocket
    private let reader: ReplyReader
    private var starts: [UnsafePointer<CChar>?] = []
    private var lengths: [Int] = []
    private var unflushedBytes = 0

    init(_ endpoint: Endpoint, tls: TLSContext?) throws(RedisError) {
        address = endpoint.server
        reader = try ReplyReader()
        socket = try RedisSocket(endpoint, tls: tls)
    }

    package var descriptor: Int32 { socket.descriptor }
    /// Whether to wait until the socket is writable, besides readable.
    package var wantsWrite: Bool { socket.wantsWrite }
    var isShakingHands: Bool { socket.isShakingHands }

    /// From here on, replies tell only how commands have ended.
    func readOutlines() { reader.reply.detail = .outline }

    /// - Parameter argument: must stay valid until ``endCommand()``.
    package func add(_ argument: Bytes) {
        // hiredis copies from the address even if there are no bytes.
        starts.append(
            (argument.baseAddress ?? UnsafeRawPointer(("" as StaticString).utf8Start)).assumingMemoryBound(
                to: CChar.self))
        lengths.append(argument.count)
    }

    /// Queues the added arguments as one command. ``nextReply()`` sends it at the latest.
    package func endCommand() throws(RedisError) {
        assert(!starts.isEmpty, "A command has a name.")
        var command: UnsafeMutablePointer<CChar>?
        let length = Int(redisFormatCommandArgv(&command, Int32(clamping: lengths.count), &starts, lengths))
        starts.removeAll(keepingCapacity: true)
        lengths.removeAll(keepingCapacity: true)
        guard length >= 0 else { throw RedisError(.connection, "out of memory for a command") }
        socket.output.append(Bytes(start: command, count: length))
        redisFreeCommand(command)
        unflushedBytes += length
        if unflushedBytes >= Self.flushSize { try flush() }
    }

    package func send(_ command: String...) throws(RedisError) { try send(command.map { Array($0.utf8) }) }

    func send(_ command: [[UInt8]]) throws(RedisError) {
        try Array(command.joined()).withUnsafeBufferPointer { joined throws(RedisError) in
            var start = 0
            for argument in command {
                add(Bytes(rebasing: Bytes(joined)[start..<start + argument.count]))
                start += argument.count
            }
            try endCommand()
        }
    }

    /// Sends and receives what it can.
    /// - Returns: nil if it has to wait for the socket. The reply is valid until the next call.
    package func nextReply() throws(RedisError) -> RedisReply? {
        if let reply = try reader.next() { return reply }
        for _ in 0..<Self.maxReads {
            try flush()
            guard let bytes = try socket.receive() else { return nil }
            progress += 1
            try reader.feed(bytes)
            if let reply = try reader.next() { return reply }
        }
        try flush()
        return nil
    }

    private func flush() throws(RedisError) {
        unflushedBytes = 0
        try socket.flush()
    }
}
