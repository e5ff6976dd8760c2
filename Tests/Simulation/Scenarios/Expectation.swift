import JSONTree

/// A condition on a step's result: `PATH OPERATOR TEXT`.
///
/// A path is `.` for the whole result, or keys with dots between them. In an array, `*` takes all items, `last` the last,
/// `count` their number, and `KEY=VALUE` the first that has this member. A value is compared as words: the items of an
/// array, `null`, or `absent` if there is none.
///
///     running_nodes = sluice@a sluice@b       these words; `~` takes them in any order
///     error has cluster join                  contains the text; `lacks` is the opposite
///     nodes.node=sluice@a.lag > 0             one or more numbers, all of them greater; `<` is the opposite
///     session_log.*.digest equal 3            so many values that are equal, and not null
///     payloads = 0...99                       a range stands for its numbers
struct Expectation {
    let path: String
    private let comparison: String
    private let expected: [String]

    init?(_ words: [String]) {
        guard words.count >= 2, ["=", "~", "has", "lacks", ">", "<", "equal"].contains(words[1]) else { return nil }
        (path, comparison, expected) = (words[0], words[1], words.dropFirst(2).flatMap(Self.expanded))
    }

    /// The numbers of a range, or else the word itself.
    static func expanded(_ word: String) -> [String] {
        let bounds = word.split(separator: "...").map { Int($0) }
        guard bounds.count == 2, let first = bounds[0], let last = bounds[1], first <= last else { return [word] }
        return (first...last).map(String.init)
    }

    /// - Returns: nil if the condition holds.
    func problem(with result: JSONValue) -> String? {
        let value = Self.select(path.split(separator: ".")[...], in: result)
        let (found, text) = (Self.words(value), expected.joined(separator: " "))
        let isMet =
            switch comparison {
            case "=": found.joined(separator: " ") == text
            case "~": found.sorted() == expected.sorted()
            case "has": value != nil && found.joined(separator: " ").contains(text)
            case "lacks": value != nil && !found.joined(separator: " ").contains(text)
            case "equal": found.count == Int(text) && Set(found).count == 1 && !["null", "absent"].contains(found[0])
            case "<": !found.isEmpty && found.allSatisfy { Int($0) ?? .max < Int(text) ?? .min }
            default: !found.isEmpty && found.allSatisfy { Int($0) ?? .min > Int(text) ?? .max }
            }
        return isMet ? nil : "expected \(path) \(comparison) \(text), found \(found), in \(result.text.prefix(1500))"
    }

    private static func select(_ keys: ArraySlice<Substring>, in value: JSONValue?) -> JSONValue? {
        guard let key = keys.first, let value else { return value }
        let rest = keys.dropFirst()
        guard let items = value.items else { return select(rest, in: value[String(key)]) }
        if key == "*" { return .array(items.map { select(rest, in: $0) ?? "absent" }) }
        if key == "last" { return select(rest, in: items.last) }
        if key == "count" { return select(rest, in: .integer(items.count)) }
        let parts = key.split(separator: "=").map(String.init)
        return select(rest, in: items.first { parts.count == 2 && words($0[parts[0]]) == [parts[1]] })
    }

    private static func words(_ value: JSONValue?) -> [String] {
        guard let value else { return ["absent"] }
        return value.items?.flatMap(words) ?? [value.string ?? value.text]
    }
}
