/// The configured bounds of a history. They are small, so that ordinary load reaches them.
struct Limits {
    enum FullPolicy: String, CaseIterable {
        case dropOldest = "drop_oldest"
        case dropNewest = "drop_newest"
        case block
    }

    static let inflight = 8
    /// The smallest that the configuration accepts, for a sink's buffer and for the dead letters.
    static let bufferBytes = 64 << 10
    static let delayedMessages = 8

    let queueMessages: Int
    /// Of the action that the ``Overload`` fills. The others block, so that none of their rows may be dropped.
    let fullPolicy: FullPolicy
    /// The bytes of `queues.disk_budget`; nil for the default, which no history reaches.
    var diskBudget: Int?

    /// The seed alone decides on a budget, so that the other histories keep their draws.
    init(seed: UInt64, using random: inout some RandomNumberGenerator) {
        let drawn = [40, 150, 150, 1000].randomElement(using: &random) ?? 0
        diskBudget = seed % 8 == 5 ? BudgetAudit.bytes : nil
        // A session must reach its share before its count.
        queueMessages = diskBudget == nil ? drawn : 1000
        fullPolicy = FullPolicy.allCases.randomElement(using: &random) ?? .block
    }

    /// The messages after those in flight that a node reads ahead. They are never dropped.
    var readAhead: Int { queueMessages >= 1000 ? queueMessages / 4 : 0 }

    /// Keys of a node's configuration file.
    var configuration: String {
        """
        mqtt: {max_mqueue_len: \(queueMessages), max_inflight: \(Self.inflight)}
        delayed: {max_delayed_messages: \(Self.delayedMessages)}
        \(diskBudget.map { "queues: {disk_budget: \($0)}" } ?? "")
        """
    }
}
