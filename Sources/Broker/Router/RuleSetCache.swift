/// Finds the runner for the rules that match a topic, without allocating and without touching the rules' reference
/// counts, which all shards share. Many topics have the same combination of rules. Confined to its shard.
///
/// For each match: ``add(_:)`` and ``finish(isSystemTopic:)`` under the router's lock, which keeps the rules alive, and
/// then ``runner(_:)``.
struct RuleSetCache {
    private static let slots = 1024

    private struct Entry {
        var rules: [InstalledRule] = []
        var addresses: [UnsafeMutableRawPointer] = []
        /// Rules may ignore `$SYS` topics, so those have entries of their own.
        var isSystemTopic = false
        var runner: RuleSetRunner?
        var needsRunner = false
    }

    private var entries = [Entry](repeating: Entry(), count: slots)
    /// Owned by the router.
    private var matched: [Unmanaged<InstalledRule>] = []
    /// Of the finished match; nil if it had no rules.
    private var current: Int?

    /// A rule with several matching filters counts once.
    @inline(__always)
    mutating func add(_ rule: Unmanaged<InstalledRule>) {
        if !matched.contains(where: { $0.toOpaque() == rule.toOpaque() }) { matched.append(rule) }
    }

    mutating func finish(isSystemTopic: @autoclosure () -> Bool) {
        current = nil
        guard !matched.isEmpty else { return }
        let isSystemTopic = isSystemTopic()
        let hash = matched.reduce(isSystemTopic ? 1 : 0 as UInt) {
            ($0 ^ UInt(bitPattern: $1.toOpaque())) &* 0x9E37_79B9_7F4A_7C15
        }
        let slot = Int(hash >> 40) & (Self.slots - 1)
        let isKnown = entries[slot].addresses.elementsEqual(matched) { $0 == $1.toOpaque() }
        if !isKnown || entries[slot].isSystemTopic != isSystemTopic {
            entries[slot] = Entry(
                rules: matched.map { $0.takeUnretainedValue() }, addresses: matched.map { $0.toOpaque() },
                isSystemTopic: isSystemTopic, needsRunner: true)
        }
        current = slot
        while matched.popLast() != nil {}
    }

    /// - Parameter make: called only for a combination that is not cached.
    @inline(__always)
    mutating func runner(_ make: ([InstalledRule]) -> RuleSetRunner?) -> RuleSetRunner? {
        guard let slot = current else { return nil }
        if entries[slot].needsRunner {
            entries[slot].runner = make(entries[slot].rules)
            entries[slot].needsRunner = false
        }
        return entries[slot].runner
    }
}
