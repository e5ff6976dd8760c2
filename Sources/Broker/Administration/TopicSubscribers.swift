import Buffers
import Topics

/// Finds who takes a topic's messages on this node. Every call blocks, so none is for a shard's thread.
package struct TopicSubscribers {
    package struct Subscriber: Sendable {
        package let clientID: String
        /// The highest of its subscriptions to the topic.
        package let qos: Int
        /// Milliseconds since 1970 at which its client left; nil while it is connected.
        package let leftAt: Int64?
    }

    private let node: BrokerNode

    package init(_ node: BrokerNode) { self.node = node }

    /// The persistent sessions that subscribe to the topic outside shared groups, by client id.
    /// - Parameter time: milliseconds since 1970. Later sessions are left out.
    package func sessions(of topic: String, createdBy time: Int64, limit: Int) throws(ShardTimeout) -> [Subscriber] {
        let clientIDs = withBytes(topic) { node.router.sessions(matching: $0) }
            .filter { $0.isStored && $0.createdAt <= time }.map(\.clientID).sorted { $0.precedesInBytes($1) }.prefix(
                limit)
        var found: [Subscriber] = []
        for start in stride(from: 0, to: clientIDs.count, by: ClientAdministration.batchSize) {
            let batch = Array(clientIDs[start...].prefix(ClientAdministration.batchSize))
            found += try ClientAdministration(node).withSessions(of: batch) { _, session in
                session.createdAt <= time ? Self.subscriber(session, to: topic) : nil
            }.compactMap(\.self)
        }
        return found
    }

    /// Whether a rule takes the topic's messages in place of a subscriber.
    package func isConsumed(_ topic: String) -> Bool {
        withBytes(topic) { topic in
            node.activeRules.rules.contains { $0.isEnabled && $0.consumes && $0.takes(topic: topic) }
        }
    }

    /// The ids of the enabled rules that take the topic's messages, without the archives' own.
    package func rules(of topic: String) -> [String] {
        withBytes(topic) { topic in
            node.activeRules.rules.filter { $0.isEnabled && !$0.isArchiveEntry && $0.takes(topic: topic) }.map(\.id)
        }
    }

    private static func subscriber(_ session: Session, to topic: String) -> Subscriber? {
        let matching = withBytes(topic) { topic in
            session.subscriptions.values.filter { subscription in
                subscription.shared == nil
                    && withBytes(subscription.topicFilter) { TopicSyntax.matches(filter: $0, topic: topic) }
            }
        }
        return matching.map(\.options.qos).max().map {
            Subscriber(
                clientID: session.clientID, qos: Int($0),
                leftAt: session.connection == nil && session.leftAt != 0 ? session.leftAt : nil)
        }
    }
}
