import Replication
import Topics

/// Finds this node's sessions that have a message queued or in flight. Every call blocks, so none is for a shard's thread.
///
/// The shards search what is in memory. The session log's leader reads the stored queues, those of sessions that subscribe
/// to the topic first, up to `QueueSearch.maxMessages` and `QueueSearch.maxBytes` for all sessions together.
package struct QueuedMessageSearch {
    package struct Holder: Sendable {
        package let clientID: String
        /// Sent and not acknowledged.
        package let isInflight: Bool
        package let isConnected: Bool
    }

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
        let epoch: UInt64
        let sentBelow: UInt64
    }

    private let node: BrokerNode

    package init(_ node: BrokerNode) { self.node = node }

    /// - Parameter id: 32 hexadecimal digits; no session holds anything else.
    /// - Returns: the holders by client id. `isComplete` is false if a stored queue was not read to its end.
    package func holders(ofMessage id: String, topic: String) throws(ShardTimeout) -> (
        holders: [Holder], isComplete: Bool
    ) {
        guard let id = MessageID(hex: id) else { return ([], true) }
        var (holders, stored, isComplete) = ([Holder](), [StoredPart](), true)
        for batch in Self.batches(of: try candidates(topic: topic)) {
            for finding in try ClientAdministration(node).withSessions(of: batch, { Self.find(id, in: $1) }) {
                switch finding {
                case .holder(let holder): holders.append(holder)
                case .stored(let part): stored.append(part)
                case .nothing: break
                }
            }
        }
        if !stored.isEmpty, let service = node.persistence.service {
            let found = QueueSearch.find(id: StoredMessageCodec.key(id), in: stored.map(\.epoch), of: service)
            isComplete = found.isComplete
            for part in stored {
                guard let position = found.positions[part.epoch] else { continue }
                holders.append(
                    Holder(
                        clientID: part.clientID, isInflight: position < part.sentBelow, isConnected: part.isConnected))
            }
        }
        return (holders.sorted { $0.clientID.precedesInBytes($1.clientID) }, isComplete)
    }

    /// Subscribers first. The others count too, since a queue outlasts an UNSUBSCRIBE.
    private func candidates(topic: String) throws(ShardTimeout) -> [Candidate] {
        let clientIDs = node.registry.clientIDs
        var found: [Candidate] = []
        for start in stride(from: 0, to: clientIDs.count, by: ClientAdministration.batchSize) {
            let batch = Array(clientIDs[start...].prefix(ClientAdministration.batchSize))
            found += try ClientAdministration(node).withSessions(of: batch) { _, session in
                Self.candidate(session, topic: topic)
            }.compactMap(\.self)
        }
        return found.filter(\.subscribes) + found.filter { !$0.subscribes }
    }

    private static func storedCount(of session: Session) -> Int {
        session.registration.map { $0.queuedCount + $0.resendCount } ?? 0
    }

    private static func candidate(_ session: Session, topic: String) -> Candidate? {
        let count = session.queue.count + session.inflight.count
        guard count > 0 || storedCount(of: session) > 0 else { return nil }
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

    private static func find(_ id: MessageID, in session: Session) -> Finding {
        let isConnected = session.connection != nil
        let isInflight = session.inflight.contains(id)
        if isInflight || session.queue.contains(id) {
            return .holder(Holder(clientID: session.clientID, isInflight: isInflight, isConnected: isConnected))
        }
        guard storedCount(of: session) > 0, let held = HeldSession.of(session) else { return .nothing }
        return .stored(
            StoredPart(
                clientID: session.clientID, isConnected: isConnected, epoch: held.epoch, sentBelow: held.sentBelow))
    }
}
