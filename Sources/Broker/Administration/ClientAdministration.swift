package import Access
import Buffers
import Glibc
import MQTTCodec
import Topics

/// Reads and changes this node's sessions for an operator. Every call blocks, so none is for a shard's thread.
///
/// A shard only copies the state of the sessions that are asked for. Searching and sorting stay on the caller's thread.
package struct ClientAdministration: Sendable {
    /// The most sessions that a caller should ask for at once, to keep each tick short.
    package static let batchSize = 256

    private let node: BrokerNode

    package init(_ node: BrokerNode) { self.node = node }

    /// In the order of their bytes.
    package var clientIDs: [String] { node.registry.clientIDs.sorted { $0.precedesInBytes($1) } }

    /// In the given order, without the clients that have no session here.
    package func statuses(of clientIDs: [String]) throws(ShardTimeout) -> [ClientStatus] {
        try withSessions(of: clientIDs) { ClientStatus($1, shard: $0) }
    }

    /// Visits the sessions that have a subscription, in batches and in no particular order.
    package func forEachSubscriber(_ body: (SubscriberFacts) -> Void) throws(ShardTimeout) {
        let ids = node.registry.clientIDs
        for start in stride(from: 0, to: ids.count, by: Self.batchSize) {
            let batch = Array(ids[start...].prefix(Self.batchSize))
            let found = try withSessions(of: batch) { SubscriberFacts($1, shard: $0) }
            for facts in found where facts.hasSubscriptions { body(facts) }
        }
    }

    /// Who the client is, as authentication has found it; nil if it has no session here.
    package func identity(of clientID: String) throws(ShardTimeout) -> ClientAccess? {
        try withSessions(of: [clientID]) { _, session in session.access }.first ?? nil
    }

    /// What authorization is asked about: the topic without `$delayed/…`, or the filter without its prefix.
    package func authorizedTopic(_ topic: String, for action: AccessAction) throws(ShardTimeout) -> String {
        guard action == .publish, let shard = node.shards.first else {
            return StreamFilter(topic)?.filter ?? Subscription.topicFilter(of: topic)
        }
        return try ShardCall(
            on: shard,
            returning: { shard in withBytes(topic) { String(decoding: shard.topics.authorizedTopic($0), as: UTF8.self) }
            }
        ).wait()
    }

    /// Ends a client's connection and session.
    /// - Returns: false if it has no session here.
    package func kick(_ clientID: String) throws(ShardTimeout) -> Bool {
        try !withSessions(of: [clientID]) { shard, session in
            shard.sessions.kick(session, reason: .kicked, publishesWill: true)
        }.isEmpty
    }

    /// Drops a session's queued messages, and keeps the session.
    /// - Returns: their number; nil if the client has no session here.
    package func discardQueue(of clientID: String, isDryRun: Bool) throws(ShardTimeout) -> Int? {
        try withSessions(of: [clientID], stores: !isDryRun) { $0.sessions.discardQueue(of: $1, isDryRun: isDryRun) }
            .first
    }

    /// Subscribes a client, which may be offline. No authorization source is asked.
    /// - Returns: nil if it has no session here; otherwise why each subscription was refused, or nil for one that was not.
    package func subscribe(_ clientID: String, to wanted: [SubscriptionStatus]) throws(ShardTimeout) -> [String?]? {
        try withSessions(of: [clientID], stores: true) { shard, session in
            let refusals = wanted.map { Self.subscribe(session, to: $0, on: shard) }
            shard.sessions.subscriptionsChanged(of: session)
            return refusals
        }.first
    }

    /// - Parameter filters: with the client's mountpoint, as they are listed, or without it.
    /// - Returns: false if the client has no session here.
    package func unsubscribe(_ clientID: String, from filters: [String]) throws(ShardTimeout) -> Bool {
        try !withSessions(of: [clientID], stores: true) { shard, session in
            for filter in filters {
                let isListed = session.subscriptions[ByteString(filter)] != nil
                guard let filter = isListed ? filter : shard.handlers.subscriptions.mounted(filter, for: session) else {
                    continue
                }
                _ = shard.handlers.subscriptions.unsubscribe(filter, of: session, properties: Properties())
            }
        }.isEmpty
    }

    /// Drops the authorization decisions that a client's connection has cached.
    /// - Returns: false if the client has no session here.
    package func clearAuthorizationCache(of clientID: String) throws(ShardTimeout) -> Bool {
        try !withSessions(of: [clientID]) { shard, session in
            if let connection = session.connection as? Connection { shard.authorizer.clearCache(of: connection) }
        }.isEmpty
    }

    /// - Returns: why the subscription was refused; nil if it was not.
    private static func subscribe(_ session: Session, to wanted: SubscriptionStatus, on shard: Shard) -> String? {
        guard ExclusiveFilter.inner(wanted.filter) == nil else { return "only the client can subscribe exclusively" }
        guard withBytes(wanted.filter, UTF8Text.isValid),
            let filter = shard.handlers.subscriptions.mounted(wanted.filter, for: session)
        else { return ReasonCode.topicFilterInvalid.eventName }
        if let refusal = shard.handlers.subscriptions.refusal(of: wanted.filter, in: session) {
            return refusal.eventName
        }
        let options = DeliveryOptions(
            qos: min(UInt8(clamping: wanted.qos), shard.context.settings.maxQoS), noLocal: wanted.noLocal,
            retainAsPublished: wanted.retainAsPublished, retainHandling: UInt8(clamping: wanted.retainHandling))
        do throws(StreamRefusal) {
            return try shard.handlers.subscriptions.add(
                filter, options: options, claim: Subscription.noClaim, to: session)
                ? nil : "the subscription cannot be stored"
        } catch { return error.description }
    }

    /// Runs `body` for each session on the shard that owns it, following sessions that are moving between shards.
    /// - Parameter stores: whether to wait until the WAL has what `body` wrote.
    func withSessions<Value: Sendable>(
        of clientIDs: [String], stores: Bool = false, _ body: @escaping @Sendable (Shard, Session) -> Value
    ) throws(ShardTimeout) -> [Value] {
        let shards = node.shards
        var values: [Int: Value] = [:]
        for attempt in 0..<200 {
            let found = clientIDs.indices.filter { values[$0] == nil }
                .compactMap { index in node.registry.find(clientIDs[index]).map { (index, $0.session, $0.owner) } }
            guard let moving = found.first?.2, !shards.isEmpty else { break }
            guard attempt < 199 else { throw ShardTimeout(shard: moving) }
            if attempt > 1 { usleep(5000) }
            let calls = Dictionary(grouping: found, by: \.2).map { owner, sessions in
                let work: @Sendable (Shard) -> [(Int, Value)] = { shard in
                    sessions.compactMap { index, session, _ in
                        shard.sessions.contains(session) ? (index, body(shard, session)) : nil
                    }
                }
                return stores
                    ? ShardCall(on: shards[owner], storing: work) : ShardCall(on: shards[owner], returning: work)
            }
            for call in calls {
                for (index, value) in try call.wait() { values.updateValue(value, forKey: index) }
            }
        }
        return clientIDs.indices.compactMap { values[$0] }
    }
}

extension String {
    /// MQTT compares names by bytes, whereas `<` treats canonically equivalent text as equal.
    package func precedesInBytes(_ other: String) -> Bool {
        withBytes(self) { left in
            withBytes(other) { right in
                guard let a = left.baseAddress, let b = right.baseAddress else { return left.count < right.count }
                let order = memcmp(a, b, Swift.min(left.count, right.count))
                return order == 0 ? left.count < right.count : order < 0
            }
        }
    }
}
