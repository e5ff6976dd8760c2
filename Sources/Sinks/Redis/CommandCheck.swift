import ConfigSchema

/// Finds what a `command_template` must not be, and ordinary mistakes in it.
struct CommandCheck {
    private static let refused: [(names: Set<String>, reason: String, hint: String)] = [
        (["SELECT"], "would change the action's connection", "set \"database\" instead"),
        (["AUTH", "HELLO"], "would change the action's connection", "set \"username\" and \"password\" instead"),
        (
            ["CLIENT", "QUIT", "RESET", "MONITOR", "READONLY", "READWRITE", "ASKING", "SYNC", "PSYNC", "REPLCONF"],
            "would change the action's connection", "use a command that stores the row, such as HSET"
        ),
        (
            ["MULTI", "EXEC", "DISCARD", "WATCH", "UNWATCH"], "would interfere with the action's transactions",
            "to run several commands as one, use EVAL"
        ),
        (
            ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"],
            "would change the action's connection", "an action only sends; PUBLISH sends to a channel"
        ),
        (
            ["BLPOP", "BRPOP", "BRPOPLPUSH", "BLMOVE", "BLMPOP", "BZPOPMIN", "BZPOPMAX", "BZMPOP"],
            "would block all later rows", "use the same command without the B and the timeout"
        ),
        (["XREAD", "XREADGROUP"], "could block all later rows", "an action discards replies; XADD adds to a stream"),
        (["WAIT", "WAITAOF"], "would block all later rows", "with Sentinel, the action waits for replicas itself"),
        (
            [
                "ACL", "CLUSTER", "CONFIG", "DEBUG", "FAILOVER", "FUNCTION", "MIGRATE", "MODULE", "REPLICAOF", "SAVE",
                "SCRIPT", "SENTINEL", "SHUTDOWN", "SLAVEOF", "SWAPDB",
            ], "administers the server", "run it with redis-cli; EVAL and FCALL run scripts"
        ),
    ]
    private static let queries: Set = [
        "GET", "MGET", "HGET", "HMGET", "HGETALL", "LRANGE", "SMEMBERS", "ZRANGE", "XRANGE", "EXISTS", "KEYS", "SCAN",
        "EVAL_RO", "EVALSHA_RO", "FCALL_RO",
    ]
    private static let options = ["EX ", "PX ", "EXAT ", "PXAT ", "MAXLEN ", "MINID ", "NX ", "XX "]

    private let command: CommandTemplate
    /// One for each item.
    private let nodes: [YAMLNode]

    /// - Parameter node: the value of `command_template`.
    init(_ command: CommandTemplate, at node: YAMLNode) {
        self.command = command
        nodes = node.items ?? [node]
        assert(nodes.count == command.items.count, "Each item was read from a node.")
    }

    var problems: [ConfigProblem] {
        if let error = nameError ?? scriptError ?? pairError { return [error] }
        return warnings
    }

    private var nameError: ConfigProblem? {
        guard !command.name.contains(where: \.isWhitespace) else {
            return nodes[0].problem(
                .badValue, "the first item is the command's name alone",
                hint:
                    "write a list with one item for each argument, such as [SET, \"last:${clientid}\", \"${payload}\"]")
        }
        guard !command.name.isEmpty, command.literalCount > 0 else {
            return nodes[0].problem(
                .badValue, "the command's name must be written out",
                hint: "for several commands, use an action with \"when\" for each")
        }
        if command.name == "XGROUP", command.literalCount == 1, nodes.count > 1 {
            return nodes[1].problem(.badValue, "the subcommand's name must be written out")
        }
        return Self.refused.first { $0.names.contains(command.name) }.map {
            nodes[0].problem(.notSupported, "\(command.name) \($0.reason)", hint: $0.hint)
        }
    }

    private var scriptError: ConfigProblem? {
        guard command.isScript else { return nil }
        let form = "[\(command.name), SCRIPT, NUMBER OF KEYS, KEYS…, ARGUMENTS…]"
        guard nodes.count > 2 else {
            return nodes[0].problem(
                .badValue, "\(command.name) needs a script and the number of keys", hint: "write \(form)")
        }
        guard command.literalCount > 1 else {
            return nodes[1].problem(
                .badValue, "a script takes no placeholder, since a message could then change its code",
                hint: "pass the value as a later item, and read it from KEYS or ARGV")
        }
        guard let count = Int(command.items[2]), (0...nodes.count - 3).contains(count) else {
            return nodes[2].problem(
                .badValue, "the number of keys is an integer from 0 to \(nodes.count - 3)", hint: "write \(form)")
        }
        return nil
    }

    private var pairError: ConfigProblem? {
        let mayExpand = command.outputs[command.pairs].contains { $0 != nil && $0 != "payload" }
        guard !command.pairs.count.isMultiple(of: 2), !mayExpand else { return nil }
        return nodes[nodes.count - 1].problem(
            .badValue, "\(command.name) takes fields and values in pairs, and one is missing",
            hint: "each field and each value is an item of its own")
    }

    private var warnings: [ConfigProblem] {
        var found: [ConfigProblem] = []
        if Self.queries.contains(command.name) {
            found.append(
                nodes[0].problem(
                    .badValue, "\(command.name) stores nothing, and an action discards replies", severity: .warning))
        }
        for index in nodes.indices.dropFirst() where Self.options.contains(where: command.items[index].hasPrefix) {
            found.append(
                nodes[index].problem(
                    .badValue, "this item is one argument, with its spaces", severity: .warning,
                    hint: "an option and its value are two items, such as EX, 60"))
        }
        return found
    }
}
