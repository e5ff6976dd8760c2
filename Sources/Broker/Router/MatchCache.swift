/// Finds the runner for the rules or the payload checks that match a topic, without allocating and without touching
/// their reference counts, which all shards share. Many topics have the same combination. Confined to its shard.
///
/// For each match: ``add(_:)`` and ``finish(isSystemTopic:)`` under the router's lock, which keeps the members alive, and
/// then ``runner(_:)``.
struct MatchCache<Member: AnyObject, Runner: AnyObject> {
    private static var slots: Int { 1024 }

    private struct Entry {
        var members: [Member] = []
        var addresses: [UnsafeMutableRawPointer] = []
        /// Rules may ignore `$SYS` topics, so those have entries of their own.
        var isSystemTopic = false
        var runner: Runner?
        var needsRunner = false
    }

    /// Empty until something matches.
    private var entries: [Entry] = []
    /// Owned by the router.
    private var matched: [Unmanaged<Member>] = []
    /// Of the finished match; nil if it had no members.
    private var current: Int?

    /// A member with several matching filters counts once.
    @inline(__always)
    mutating func add(_ member: Unmanaged<Member>) {
        if !matched.contains(where: { $0.toOpaque() == member.toOpaque() }) { matched.append(member) }
    }

    @inline(__always)
    mutating func finish(isSystemTopic: @autoclosure () -> Bool) {
        current = matched.isEmpty ? nil : slot(isSystemTopic: isSystemTopic())
    }

    private mutating func slot(isSystemTopic: Bool) -> Int {
        if entries.isEmpty { entries = [Entry](repeating: Entry(), count: Self.slots) }
        let hash = matched.reduce(isSystemTopic ? 1 : 0 as UInt) {
            ($0 ^ UInt(bitPattern: $1.toOpaque())) &* 0x9E37_79B9_7F4A_7C15
        }
        let slot = Int(hash >> 40) & (Self.slots - 1)
        let isKnown = entries[slot].addresses.elementsEqual(matched) { $0 == $1.toOpaque() }
        if !isKnown || entries[slot].isSystemTopic != isSystemTopic {
            entries[slot] = Entry(
                members: matched.map { $0.takeUnretainedValue() }, addresses: matched.map { $0.toOpaque() },
                isSystemTopic: isSystemTopic, needsRunner: true)
        }
        while matched.popLast() != nil {}
        return slot
    }

    /// - Parameter make: called only for a combination that is not cached.
    @inline(__always)
    mutating func runner(_ make: ([Member]) -> Runner?) -> Runner? {
        guard let slot = current else { return nil }
        if entries[slot].needsRunner {
            entries[slot].runner = make(entries[slot].members)
            entries[slot].needsRunner = false
        }
        return entries[slot].runner
    }
}

/// What a match finds besides subscribers.
struct RouteMatches {
    var rules = MatchCache<InstalledRule, RuleSetRunner>()
    var checks = MatchCache<InstalledCheck, TopicChecks>()
}
