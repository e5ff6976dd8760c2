/// How the topics of two valid filters relate.
package enum FilterRelation {
    /// Whether some topic matches both.
    package static func overlap(_ first: String, _ second: String) -> Bool {
        let one = levels(first)
        let other = levels(second)
        guard !excludes(one[0], other[0]), !excludes(other[0], one[0]) else { return false }
        for (a, b) in zip(one, other) {
            if a == multiLevel || b == multiLevel { return true }
            guard a == singleLevel || b == singleLevel || a == b else { return false }
        }
        let rest = one.count > other.count ? one[other.count...] : other[one.count...]
        return rest.isEmpty || rest.first == multiLevel
    }

    /// Whether every topic of `filter` matches `wider` too.
    package static func isSubset(_ filter: String, of wider: String) -> Bool {
        let inner = levels(filter)
        let outer = levels(wider)
        guard !excludes(outer[0], inner[0]) else { return false }
        for (position, level) in outer.enumerated() {
            if level == multiLevel { return true }
            guard position < inner.count, inner[position] != multiLevel else { return false }
            guard level == singleLevel || level == inner[position] else { return false }
        }
        return inner.count == outer.count
    }

    private static let singleLevel = Array("+".utf8)
    private static let multiLevel = Array("#".utf8)

    private static func levels(_ filter: String) -> [[UInt8]] {
        filter.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map(Array.init)
    }

    /// A leading wildcard does not match a topic that begins with `$`.
    private static func excludes(_ level: [UInt8], _ other: [UInt8]) -> Bool {
        (level == singleLevel || level == multiLevel) && other.first == UInt8(ascii: "$")
    }
}
