/// An error reply, and what it says about its cause. Redis has no error numbers, so its words decide.
package struct RedisRefusal: Sendable {
    package enum Cause: Sendable {
        /// The server takes no such command at present.
        case temporary
        case connectionLimit
        case login
        /// The server is a node of a Redis Cluster.
        case cluster
        /// The keys of one command or transaction belong to several shards.
        case crossSlot
        /// It does not depend on the arguments' values: an unknown command, a missing permission for it.
        case command
        case argumentCount
        /// The user may not access this key or channel.
        case forbiddenKey
        case wrongType
        /// An unknown or misplaced option.
        case syntax
        /// An argument, or the stored value of an `INCR`, is not a valid number.
        case number
        /// An argument or the stored value does not fit the command.
        case value
        case unknown
    }

    static let clusterAdvice =
        "Redis Cluster is not supported; use a single Redis server, or a primary with replicas and Sentinel"

    /// How messages begin, after an optional `ERR `.
    private static let beginnings: [(cause: Cause, texts: [String])] = [
        (
            .temporary,
            ["OOM ", "READONLY ", "LOADING ", "BUSY ", "MISCONF ", "NOREPLICAS ", "MASTERDOWN ", "UNBLOCKED "]
        ),
        // Proxies whose server is down.
        (.temporary, ["Connection refused", "Connection reset", "Connection timed out", "no upstream", "upstream "]),
        (.connectionLimit, ["max number of clients"]),
        (.login, ["NOAUTH ", "WRONGPASS ", "DENIED ", "invalid password", "Protocol error: unauthenticated"]),
        (.cluster, ["MOVED ", "ASK ", "CLUSTERDOWN ", "TRYAGAIN ", "SELECT is not allowed in cluster mode"]),
        (.crossSlot, ["CROSSSLOT "]),
        (.forbiddenKey, ["NOPERM this user has no permissions to access", "NOPERM No permissions to access"]),
        (.forbiddenKey, ["The user executing the script can't access", "ACL failure in script: No permissions"]),
        (.command, ["NOPERM ", "unknown command", "unknown subcommand", "Unknown subcommand", "unsupported command"]),
        (.argumentCount, ["wrong number of arguments", "Number of keys can't"]),
        (.command, ["NOSCRIPT ", "Function not found"]),
        (.command, ["Error compiling script", "Unknown Redis command called", "ACL failure in script"]),
        (.command, ["The user executing the script can't", "This Redis command is not allowed"]),
        (.wrongType, ["WRONGTYPE"]),
        (.syntax, ["syntax error", "Unsupported option"]),
        (.number, ["value is not an integer or out of range", "value is not a valid float", "invalid expire time"]),
        (
            .value,
            ["hash value is not an integer", "hash value is not a float", "increment or decrement would overflow"]
        ),
        (.value, ["Invalid stream ID", "invalid longitude,latitude pair", "no such key"]),
        (.value, ["The ID specified in XADD is equal or smaller", "The ID specified in XADD must be greater"]),
        (.value, ["string exceeds maximum allowed size", "Protocol error: invalid bulk length"]),
    ]

    /// What only a running script's errors contain. The first ones mark an error that it has not caught.
    private static let scriptMarks = [
        ", on @user_", "Error running script", "Unknown Redis command called", "ACL failure in script",
        "The user executing the script can't", "This Redis command is not allowed",
    ]

    package let cause: Cause
    /// The server's words, which may quote arguments.
    package let message: String
    /// Without arguments; nil if the message is not known to have none.
    package let summary: String?
    /// Such as `WRONGTYPE`; `ERR` for most.
    package let code: String

    init(_ message: String) {
        self.message = message
        let inner = Self.unwrapped(message)
        let text = inner.trimmingPrefix("ERR ")
        let found = Self.beginnings.lazy.compactMap { group in
            group.texts.first(where: text.hasPrefix).map { (cause: group.cause, beginning: $0) }
        }.first
        cause = found?.cause ?? .unknown
        let word = found?.beginning.prefix { $0 != " " } ?? ""
        code = word.count > 2 && word != "ACL" && word != "SELECT" && word.allSatisfy(\.isUppercase) ? "\(word)" : "ERR"
        switch cause {
        case .unknown: summary = nil
        case .syntax, .number, .value: summary = found.map { "ERR \($0.beginning)" }
        case .wrongType: summary = "WRONGTYPE the key holds a value of another type"
        case .forbiddenKey: summary = "NOPERM the user may not access the key or channel"
        case .cluster, .crossSlot: summary = "the server is a node of a cluster, and \(Self.clusterAdvice)"
        case .login where code == "NOAUTH": summary = "NOAUTH the server requires a password"
        default: summary = Self.withoutArguments(inner)
        }
    }

    /// Whether a script had begun to run, so that it may have written.
    package var isFromScript: Bool { Self.scriptMarks.contains { message.firstRange(of: $0) != nil } }

    /// For a command that is not a script, since a script may quote anything.
    var withoutArguments: String { Self.withoutArguments(message[...]) }

    private static func withoutArguments(_ message: Substring) -> String {
        String(message[..<(message.firstRange(of: ", with args")?.lowerBound ?? message.endIndex)])
    }

    /// The cause that a refused `EXEC` names, or a script's failure before Redis 7.
    private static func unwrapped(_ message: String) -> Substring {
        guard message.hasPrefix("ERR Error running script") else {
            return message.trimmingPrefix("EXECABORT Transaction discarded because of: ")
        }
        return message[
            (message.prefixMatch(of: /[^@]*(?:@user_script: ?\d+: )+-?/)?.range.upperBound ?? message.startIndex)...]
    }
}
