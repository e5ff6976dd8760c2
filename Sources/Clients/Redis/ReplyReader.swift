import Buffers
import CHiredis

/// hiredis's reader, with functions that fill one ``RedisReply``. Its own would allocate for each value, and in version 0.14 for
/// any length that an array claims. Confined to one thread at a time.
final class ReplyReader {
    /// That of hiredis 0.14; later versions have none.
    private static var maxDepth: Int { 7 }

    let reply = RedisReply()
    private let reader: UnsafeMutablePointer<redisReader>
    private var isComplete = false
    /// Why a function has stopped the reader.
    private var excess: String?

    init() throws(RedisError) {
        guard let reader = redisReaderCreateWithFunctions(Self.functions) else {
            throw RedisError(.connection, "out of memory for a connection")
        }
        self.reader = reader
        // Unretained: this object owns the reader.
        reader.pointee.privdata = Unmanaged.passUnretained(self).toOpaque()
    }

    deinit { redisReaderFree(reader) }

    func feed(_ bytes: Bytes) throws(RedisError) {
        let start = bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
        guard redisReaderFeed(reader, start, bytes.count) == REDIS_OK else { throw failure }
    }

    /// - Returns: nil if it needs more bytes. The reply is valid until the next call.
    func next() throws(RedisError) -> RedisReply? {
        if exchange(&isComplete, with: false) { reply.removeAll() }
        var result: UnsafeMutableRawPointer?
        guard redisReaderGetReply(reader, &result) == REDIS_OK else { throw failure }
        guard result != nil else {
            // What it holds is the beginning of one value, after a line with its length.
            let isBounded = reader.pointee.len - reader.pointee.pos <= reply.detail.maxBytes + 32
            guard isBounded else { throw RedisError(.command, reply.detail.excess) }
            return nil
        }
        isComplete = true
        // Later versions also read RESP3, for whose types there is no function.
        guard !reply.values.isEmpty else { throw RedisError(.connection, "the server does not speak RESP2") }
        return reply
    }

    private var failure: RedisError {
        if let excess { return RedisError(.command, excess) }
        let text = withUnsafeBytes(of: reader.pointee.errstr) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        return RedisError(.connection, "the server's answer is not that of Redis (\(text))")
    }

    /// - Returns: nil to stop the reader; it only passes any other pointer on.
    private static func add(
        _ kind: RedisReply.Kind, _ task: UnsafePointer<redisReadTask>?, number: Int = 0,
        text: Bytes = Bytes(start: nil, count: 0)
    ) -> UnsafeMutableRawPointer? {
        guard let task, let owner = task.pointee.privdata else { return nil }
        var depth = 0
        var parent = task.pointee.parent
        while let array = parent {
            depth += 1
            parent = array.pointee.parent
        }
        let reader = Unmanaged<ReplyReader>.fromOpaque(owner).takeUnretainedValue()
        if depth <= maxDepth, reader.reply.append(kind, depth: depth, number: number, text: text) { return owner }
        reader.excess = depth > maxDepth ? "the reply is nested too deeply" : reader.reply.detail.excess
        return nil
    }

    /// Immutable once built, and never freed. The members are set one by one, since hiredis 1.0 has more of them, and another
    /// type for an array's length.
    nonisolated(unsafe) private static let functions: UnsafeMutablePointer<redisReplyObjectFunctions> = {
        var functions = redisReplyObjectFunctions()
        functions.createString = { task, start, count in
            let kind: RedisReply.Kind = task?.pointee.type == REDIS_REPLY_ERROR ? .error : .text
            return ReplyReader.add(kind, task, text: Bytes(start: start, count: count))
        }
        functions.createArray = { task, count in ReplyReader.add(.array, task, number: Int(clamping: count)) }
        functions.createInteger = { task, value in ReplyReader.add(.integer, task, number: Int(value)) }
        functions.createNil = { task in ReplyReader.add(.null, task) }
        let pointer = UnsafeMutablePointer<redisReplyObjectFunctions>.allocate(capacity: 1)
        pointer.initialize(to: functions)
        return pointer
    }()
}
