import Buffers
import DequeModule

/// The commands of broadcasts that the session log has no room for yet, and the tasks that must follow them, in order.
/// Confined to its shard. [ADR-0045]
///
/// It takes what cannot wait at its producer: the messages that rules derive from events or from one message.
struct BroadcastQueue {
    /// Runs once the commands before it are in the tick's batch.
    final class Follower {
        private var task: (() -> Void)?
        private var ifLost: (() -> Void)?

        /// - Parameter ifLost: replaces the task if the outcome of the commands becomes unknown. Nil to run it regardless.
        init(_ task: @escaping () -> Void, ifLost: (() -> Void)?) {
            self.task = task
            self.ifLost = ifLost
        }

        func run() {
            ifLost = nil
            task.take()?()
        }

        func abandon() {
            guard let ifLost = ifLost.take() else { return }
            task = nil
            ifLost()
        }
    }

    enum Item {
        /// - entries: the number of sessions for which it queues a message.
        /// - topic: the hash of its topic, unless it is a broadcast.
        case command([UInt8], entries: Int, topic: UInt64?)
        case follower(Follower)
    }

    /// For all shards of a node. The messages that derive from one message are not cut off at it.
    private static let maxBytes = 64 << 20
    private static let itemOverhead = 64

    private let limit: Int
    private var items: Deque<Item> = []
    private var bytes = 0
    /// The number of commands that are no broadcasts, by the hash of their topic.
    private var topics: [UInt64: Int] = [:]

    init(shardCount: Int) { limit = Self.maxBytes / shardCount }

    var isEmpty: Bool { items.isEmpty }
    var isHalfFull: Bool { bytes >= limit / 2 }
    var isFull: Bool { bytes >= limit }

    var followers: [Follower] { items.compactMap { if case .follower(let follower) = $0 { follower } else { nil } } }

    /// Whether it has a message on the topic that is no broadcast, and that a later one could therefore overtake.
    func holds(topic: Bytes) -> Bool { !topics.isEmpty && topics[topicHash(topic)] != nil }

    mutating func append(_ item: Item) {
        if case .command(_, _, let topic?) = item { topics[topic, default: 0] += 1 }
        items.append(item)
        bytes += Self.size(of: item)
    }

    /// - Parameter hasRoom: whether the session log takes another command. A follower needs no room.
    mutating func next(hasRoom: Bool) -> Item? {
        guard let item = items.first else { return nil }
        if case .command = item, !hasRoom { return nil }
        items.removeFirst()
        bytes -= Self.size(of: item)
        if case .command(_, _, let topic?) = item, let count = topics[topic] {
            topics[topic] = count > 1 ? count - 1 : nil
        }
        assert(!items.isEmpty || bytes == 0, "The size covers exactly the items.")
        return item
    }

    mutating func removeAll() {
        items = []
        topics = [:]
        bytes = 0
    }

    private static func size(of item: Item) -> Int {
        if case .command(let command, _, _) = item { command.count + itemOverhead } else { itemOverhead }
    }
}
