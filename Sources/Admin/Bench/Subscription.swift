import Buffers
import Topics

/// One filter of a subscriber.
struct Subscription {
    let filter: String
    /// Identifies the subscriber or, for a shared subscription, all of its members.
    let receiver: Int
    private let pattern: [UInt8]

    init(filter: String, receiver: Int) {
        self.filter = filter
        self.receiver = receiver
        pattern = Array(Self.levels(of: filter).joined(separator: "/").utf8)
    }

    func matches(_ topic: Bytes) -> Bool { pattern.withUnsafeBytes { TopicSyntax.matches(filter: $0, topic: topic) } }

    static func isShared(_ filter: String) -> Bool { filter.hasPrefix("$share/") || filter.hasPrefix("$queue/") }

    /// Without the prefix of a shared subscription.
    static func levels(of filter: String) -> [Substring] {
        let prefixLevels = filter.hasPrefix("$share/") ? 2 : isShared(filter) ? 1 : 0
        return Array(filter.split(separator: "/", omittingEmptySubsequences: false).dropFirst(prefixLevels))
    }

    /// Whether some topic matches both filters.
    static func overlap(_ first: String, _ second: String) -> Bool {
        let (left, right) = (levels(of: first), levels(of: second))
        for (depth, (one, other)) in zip(left, right).enumerated() where one != other || one == "#" {
            // A leading wildcard does not match a topic that starts with `$`. [MQTT-4.7.2-1]
            if depth == 0, one.hasPrefix("$") || other.hasPrefix("$") { return false }
            if one == "#" || other == "#" { return true }
            if one != "+", other != "+" { return false }
        }
        let longer = left.count > right.count ? left : right
        return left.count == right.count || longer[min(left.count, right.count)] == "#"
    }
}
