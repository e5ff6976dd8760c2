import RowQueue

/// Remembers whether one of some rules has a full queue, until a queue fills or drains. Confined to its shard.
struct FullRules {
    private let rules: [InstalledRule]
    private let queues: FullQueues?
    private var known = (version: -1, isAnyFull: false)

    init(_ rules: [InstalledRule]) {
        self.rules = rules
        queues = rules.first?.fullQueues
    }

    var isAnyFull: Bool {
        mutating get {
            if let version = queues?.version, version != known.version {
                known = (version, rules.contains(where: \.isFull))
            }
            return known.isAnyFull
        }
    }
}
