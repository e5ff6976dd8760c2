import Buffers
import Glibc
import Storage
import Topics

/// Finds this node's sessions that have a message queued or in flight. Every call blocks, so none is for a shard's thread.
///
/// The shards search only what is in memory. Stored queues are read on the caller's thread, those of sessions that
/// subscribe to the topic first, up to ``maxStoredMessages`` and ``maxStoredBytes`` for all sessions together.
package struct QueuedMessageSearch {
    package struct Holder: Sendable {
        package let clientID: String
        /// Sent and not acknowledged.
        package let isInflight: Bool
        package let isConnected: Bool
    }

    package static let maxStoredMessages = 1_000_000
    package static let maxStoredBytes = 256 << 20
    /// Messages in memory that one shard call searches, unless a single session has more.
    private static let batchMessages = 20_000

    /// A session that has any messages.
    private struct Candidate: Sendable {
        let clientID: String
        let messagesInMemory: Int
        let subscribes: Bool
    }

    private enum Finding: Sendable {
        case holder(Holder)
        case stored(StoredPart)
        case nothing
    }

    private struct StoredPart: Sendable {
        let clientID: String
        let isConnected: Bool
        let store: DurableStore
        let queue: StoredQueue
        /// The first position that has not been sent.
        let next: UInt64
    }

    private struct Budget {
        var messages = maxStoredMessages
        var bytes = maxStoredBytes
        /// Pauses of 2 ms for messages that the WAL has not written yet.
        var waits = 500
        var isComplete = true
    }

    private let node: BrokerNode

    package init(_ node: BrokerNode) { self.node = node }

    /// - Parameter id: 32 hexadecimal digits; no session holds anything else.
    /// - Returns: the holders by client id. `isComplete` is false if a stored queue was not read to its end.
    package func holders(
        ofMessage id: String, topic: String
    ) throws(ShardTimeout) -> (holders: [Holder], isComplete: Bool) {
        guard let id = MessageID(hex: id) else { return ([], true) }
        var holders: [Holder] = []
        var budget = Budget()
        for batch in Self.batches(of: try candidates(topic: topic)) {
            for finding in try ClientAdministration(node).withSessions(of: batch, { Self.find(id, in: $1, on: $0) }) {
                switch finding {
                case .holder(let holder): holders.append(holder)
                case .stored(let part): if let holder = Self.find(id, in: part, &budget) { holders.append(holder) }
                case .nothing: break
                }
            }
        }
        return (holders.sorted { $0.clientID.precedesInBytes($1.clientID) }, budget.isComplete)
    }

    /// Subscribers first. The others count too, since a queue outlasts an UNSUBSCRIBE.
    private func candidates(topic: String) throws(ShardTimeout) -> [Candidate] {
        let clientIDs = node.registry.clientIDs
        var found: [Candidate] = []
        for start in stride(from: 0, to: clientIDs.count, by: ClientAdministration.batchSize) {
            let batch = Array(clientIDs[start...].prefix(ClientAdministration.batchSize))
            found += try ClientAdministration(node)
                .withSessions(of: batch) { _, session in Self.candidate(session, topic: topic) }.compactMap(\.self)
        }
        return found.filter(\.subscribes) + found.filter { !$0.subscribes }
    }

    private static func candidate(_ session: Session, topic: String) -> Candidate? {
        let count = session.queue.count + session.inflight.count
        guard count > 0 || session.persisted?.hasWaiting == true else { return nil }
        // This only sets the order, so a session with very many subscriptions need not be matched in full.
        let subscribes = session.subscriptions.values.prefix(64).contains { subscription in
            withBytes(subscription.topicFilter) { filter in
                withBytes(topic) { TopicSyntax.matches(filter: filter, topic: $0) }
            }
        }
        return Candidate(clientID: session.clientID, messagesInMemory: count, subscribes: subscribes)
    }

    private static func batches(of candidates: [Candidate]) -> [[String]] {
        var batches: [[String]] = []
        var messages = 0
        for candidate in candidates {
            messages += candidate.messagesInMemory
            if messages > batchMessages || batches.last?.count ?? .max >= ClientAdministration.batchSize {
                batches.append([])
                messages = candidate.messagesInMemory
            }
            batches[batches.count - 1].append(candidate.clientID)
        }
        return batches
    }

    private static func find(_ id: MessageID, in session: Session, on shard: Shard) -> Finding {
        let isConnected = session.connection != nil
        let isInflight = session.inflight.contains(id)
        if isInflight || session.queue.contains(id) {
            return .holder(Holder(clientID: session.clientID, isInflight: isInflight, isConnected: isConnected))
        }
        guard let stage = (shard.persistence as? PersistentShard)?.durable, let stored = DurableSession.of(session),
            stored.hasWaiting
        else { return .nothing }
        stage.commit()
        return .stored(
            StoredPart(
                clientID: session.clientID, isConnected: isConnected, store: stage.store, queue: stored.queue,
                next: stored.next))
    }

    private static func find(_ id: MessageID, in part: StoredPart, _ budget: inout Budget) -> Holder? {
        let reader = StoreReader(part.store)
        var start: UInt64 = 0
        var found: UInt64?
        while budget.messages > 0, budget.bytes > 0, budget.waits > 0 {
            let outcome = reader.read(part.queue, from: start, limit: budget.messages) { stored in
                budget.messages -= 1
                budget.bytes -= stored.body.count
                if StoredMessageCodec.decode(stored.body)?.id == id { found = stored.position }
                return found == nil && budget.bytes > 0
            }
            if let found {
                return Holder(clientID: part.clientID, isInflight: found < part.next, isConnected: part.isConnected)
            }
            switch outcome {
            case .end: return nil
            case .more(let next): start = next
            case .pending(let position):
                start = position
                budget.waits -= 1
                usleep(2000)
            case .damaged(let position), .failed(let position, _):
                start = position + 1
                budget.messages -= 1
                budget.isComplete = false
            }
        }
        budget.isComplete = false
        return nil
    }
}
