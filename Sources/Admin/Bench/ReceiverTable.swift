import Topics

/// The run's subscriptions, to tell how many deliveries a message should cause.
struct ReceiverTable {
    /// Receivers by filter, under the filter's levels before its first wildcard.
    private var filters: [[Substring]: [String: Set<Int>]] = [:]

    mutating func add(_ filter: String, receiver: Int) {
        let levels = Subscription.levels(of: filter)
        let literal = Array(levels.prefix { $0 != "+" && $0 != "#" })
        filters[literal, default: [:]][levels.joined(separator: "/"), default: []].insert(receiver)
    }

    func fanOut(of topic: String) -> Int {
        let (levels, name) = (Self.levels(topic), Array(topic.utf8))
        var count = 0
        for depth in 0...levels.count {
            for (filter, receivers) in filters[Array(levels[..<depth])] ?? [:] {
                let matches = Array(filter.utf8).withUnsafeBytes { filter in
                    name.withUnsafeBytes { TopicSyntax.matches(filter: filter, topic: $0) }
                }
                if matches { count += receivers.count }
            }
        }
        return count
    }

    private static func levels(_ text: String) -> [Substring] {
        text.split(separator: "/", omittingEmptySubsequences: false)
    }
}
