import Redis

/// The reply by which a command says that it has changed nothing.
///
/// The 0 of `HSET`, `SADD` or a plain `ZADD` is not one: it counts new members, and the key has the row's data either way. A
/// script's result has no known meaning.
enum ReplyWithoutEffect: Sendable {
    case null
    /// Or -1, from `LINSERT`.
    case zero
    /// `SET … NX GET` returns the value that it has left alone.
    case text

    private static let nulls: Set = [
        "XADD", "JSON.SET", "GETDEL", "GETEX", "LPOP", "RPOP", "LMOVE", "RPOPLPUSH", "LMPOP", "ZMPOP",
    ]
    private static let zeros: Set = [
        "SETNX", "HSETNX", "MSETNX", "RENAMENX", "LPUSHX", "RPUSHX", "LINSERT", "COPY", "MOVE", "SMOVE",
        "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "PERSIST", "PUBLISH", "SPUBLISH",
        "DEL", "UNLINK", "HDEL", "LREM", "SREM", "ZREM", "XDEL", "XACK", "JSON.DEL",
    ]
    private static let sortedSetOptions: Set = ["NX", "XX", "GT", "LT", "CH", "INCR"]

    /// Nil if no reply says so. Only literal options count.
    /// - Parameter items: of a `command_template`.
    init?(_ items: [String]) {
        let words = items.map { $0.uppercased() }
        switch words[0] {
        case "SET":
            let options = words.dropFirst(3)
            if options.contains("GET"), !options.contains("NX"), !options.contains("XX") { return nil }
            self = options.contains("GET") && options.contains("NX") ? .text : .null
        case "ZADD", "GEOADD":
            let options = Set(words.dropFirst(2).prefix(while: Self.sortedSetOptions.contains))
            // Without CH, an update counts as 0 too.
            guard options.contains("INCR") || options.contains("NX") || options.contains("CH") && options.count > 1
            else { return nil }
            self = options.contains("INCR") ? .null : .zero
        case let name where Self.nulls.contains(name): self = .null
        case let name where Self.zeros.contains(name): self = .zero
        default: return nil
        }
    }

    func matches(_ reply: RedisReply.Value) -> Bool {
        switch self {
        case .null: reply.kind == .null
        case .zero: reply.kind == .integer && reply.number <= 0
        case .text: reply.kind == .text
        }
    }
}
