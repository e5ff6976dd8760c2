import ConfigSchema

/// The queues of this node's sessions that subscribe to some topics.
package struct SubscriberQueues: Sendable, Codable {
    package struct Subscriber: Sendable, Codable {
        package let clientID: String
        package let isConnected: Bool
        package let queued: Int
        /// All messages that its session has dropped for lack of room.
        package let dropped: Int
        /// Whether it subscribes to one of the `sent` topics, and to one of the `next`.
        package let gotSent: Bool
        package let getsNext: Bool

        private enum CodingKeys: String, CodingKey {
            case clientID = "clientid"
            case isConnected, queued, dropped, gotSent, getsNext
        }
    }

    /// The size at which one queue counts as full.
    package let maxMessages: Int
    package let maxBytes: Int
    /// Without those that have queued and dropped nothing.
    package let subscribers: [Subscriber]

    /// Blocks; not for a shard's thread.
    package init(_ node: BrokerNode, sent: [String], next: [String]) throws(ShardTimeout) {
        let settings = node.adoptedZone.withLock { $0 } ?? node.settings
        maxMessages = settings.queueLimits.paced.messages
        maxBytes = min(settings.queueLimits.paced.bytes, settings.totalQueueBytes / 4)
        guard let shard = node.shards.first else { throw ShardTimeout(shard: 0) }
        let router = node.router
        let found = try ShardCall(
            on: shard,
            returning: { shard in
                [sent, next].map { topics in Set(topics.flatMap { Self.clientIDs(of: $0, router, on: shard) }) }
            }
        ).wait()
        subscribers = try ClientAdministration(node).withSessions(of: Array(found[0].union(found[1]))) { _, session in
            Subscriber(
                clientID: session.clientID, isConnected: session.connection != nil,
                queued: session.queue.count + (session.registration?.queuedCount ?? 0),
                dropped: session.statistics.droppedQueueFull, gotSent: found[0].contains(session.clientID),
                getsNext: found[1].contains(session.clientID))
        }.filter { $0.queued > 0 || $0.dropped > 0 }
    }

    private static func clientIDs(of topic: String, _ router: Router, on shard: Shard) -> [String] {
        withBytes(topic) { topic in
            let members = shard.routes.route(for: topic).takeUnretainedValue().groups.flatMap(\.members)
            return (router.sessions(matching: topic) + members.map(\.session)).map(\.clientID)
        }
    }
}
