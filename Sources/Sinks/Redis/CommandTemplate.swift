import RuleEngine

/// The items of a `command_template`, and what their positions mean to Redis.
struct CommandTemplate: Sendable {
    private static let scripts: Set = ["EVAL", "EVALSHA", "FCALL", "EVAL_RO", "EVALSHA_RO", "FCALL_RO"]
    /// Their first argument is not their only key. The names that end in `STORE`, `MOVE`, `MERGE` or `MSET` are such too.
    private static let withOtherKeys: Set = [
        "BITOP", "COPY", "DEL", "LMPOP", "MSETNX", "RENAME", "RENAMENX", "RPOPLPUSH", "SORT", "TOUCH", "TS.MADD",
        "UNLINK", "XGROUP", "ZMPOP",
    ]
    private static let firstFields = ["HSET": 2, "HMSET": 2, "MSET": 1, "MSETNX": 1]
    private static let integerItems = [
        "INCRBY": 2, "DECRBY": 2, "HINCRBY": 3, "SETEX": 2, "PSETEX": 2, "EXPIRE": 2, "PEXPIRE": 2, "EXPIREAT": 2,
        "PEXPIREAT": 2,
    ]
    /// The options of `SET` that an integer follows.
    private static let expiries: Set = ["EX", "PX", "EXAT", "PXAT"]

    /// Not empty.
    let items: [String]
    /// In upper case.
    let name: String
    /// Its first arguments are the script or its name, and the number of keys.
    let isScript: Bool
    /// Whether its first argument is its only key or channel.
    let hasOneKey: Bool
    /// So many items at the beginning have no placeholder.
    let literalCount: Int
    /// Whether all rows have the same keys.
    let hasLiteralKeys: Bool
    /// The items that are fields and their values in turn; empty for other commands.
    let pairs: Range<Int>
    /// For each item that is one whole output of the rule, that output. It may be a result of `map_to_redis_hset_args`.
    let outputs: [String?]
    let replyWithoutEffect: ReplyWithoutEffect?

    /// Whether an error about a number may be one about the key's value.
    var readsStoredNumber: Bool { name.hasPrefix("INCR") || name.hasPrefix("DECR") }

    init(_ items: [String], syntax: TemplateSyntax) {
        let name = items[0].uppercased()
        let templates = items.map { syntax.compile($0) }
        let literalCount = templates.prefix { $0.constant != nil }.count
        let isScript = Self.scripts.contains(name)
        let hasSuffix = ["STORE", "MOVE", "MERGE", "MSET"].contains(where: name.hasSuffix)
        let hasOneKey = !isScript && !Self.withOtherKeys.contains(name) && (!hasSuffix || name == "HMSET")
        let keyCount = isScript && items.count > 2 ? Int(items[2]) : nil
        let keysEnd = keyCount.map { 3 + min($0, items.count) } ?? (hasOneKey ? 2 : items.count)
        let entryID = name == "XADD" ? items.dropFirst(2).firstIndex { $0 == "*" || $0.hasSuffix("-*") } : nil
        let firstField = Self.firstFields[name] ?? entryID.map { $0 + 1 }
        let pairs = min(firstField ?? items.count, items.count)..<items.count
        self.items = items
        self.name = name
        self.isScript = isScript
        self.hasOneKey = hasOneKey
        self.literalCount = literalCount
        self.pairs = pairs
        hasLiteralKeys = literalCount >= min(keysEnd, items.count)
        outputs = templates.map(Self.output)
        replyWithoutEffect = ReplyWithoutEffect(items)
    }

    /// Whether Redis reads the item as an integer.
    func takesInteger(at index: Int) -> Bool {
        guard name != "SET" else { return index > 3 && Self.expiries.contains(items[index - 1].uppercased()) }
        return Self.integerItems[name] == index
    }

    private static func output(_ template: Template) -> String? {
        guard template.isSingleValue, let placeholder = template.placeholders.first else { return nil }
        return placeholder.kind == .value && placeholder.path.count == 1 ? placeholder.path[0] : nil
    }
}
