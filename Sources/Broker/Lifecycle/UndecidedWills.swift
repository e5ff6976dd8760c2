import Buffers
import DequeModule
import Topics

/// The wills on which a remote authorizer has failed, until it decides. Confined to its shard.
///
/// While the source fails, one will at a time tries it. They take turns, so one that always fails holds up no other.
final class UndecidedWills {
    struct Entry {
        let clientID: String
        /// Monotonic milliseconds.
        let dueAt: Int64
        /// Whether its client has connected again, so that the will would be false.
        let isObsolete: () -> Bool
        let retry: () -> Void
        let drop: () -> Void
    }

    /// For the node.
    private static let maxCount = 100_000
    /// Milliseconds.
    private static let maxAge: Int64 = 24 * 3_600_000
    /// The wills that one timer tick handles.
    private static let batchSize = 1000

    private let context: ShardContext
    private let questions: AuthorizerQueue
    /// One for each client, because a device may reconnect many times in an outage.
    private var entries: [ByteString: Entry] = [:]
    private var turns = Deque<ByteString>()

    init(questions: AuthorizerQueue, context: ShardContext) {
        self.context = context
        self.questions = questions
    }

    var count: Int { entries.count }

    func add(_ entry: Entry) {
        let key = ByteString(entry.clientID)
        if let other = entries[key] {
            let isNewer = entry.dueAt >= other.dueAt
            if isNewer { entries[key] = entry }
            return isNewer ? other.drop() : entry.drop()
        }
        // A stop adds at most one for each connection, and must not take it from a persistent session.
        let hasRoom = context.isDraining || entries.count < Self.maxCount / context.shardCount
        guard hasRoom, context.now - entry.dueAt < Self.maxAge else {
            context.lines.log(
                .error, "A will was dropped: its authorizer has failed for too long or for too many wills.",
                metadata: ["client.id": "\(entry.clientID.escaped)"])
            return entry.drop()
        }
        entries[key] = entry
        turns.append(key)
    }

    /// Call it twice a second.
    func timerTick() {
        guard !context.isDraining else { return }
        for _ in 0..<min(turns.count, Self.batchSize) {
            guard questions.waitingCount < (questions.hasLastFailed ? 1 : Self.batchSize),
                let key = turns.popFirst(), let entry = entries.removeValue(forKey: key)
            else { return }
            if entry.isObsolete() { entry.drop() } else { entry.retry() }
        }
    }

    func removeAll() {
        entries = [:]
        turns = []
    }
}
