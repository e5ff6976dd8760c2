import Access
import Listeners
import Topics

/// A copy of a session's state, for administration. Making it takes constant time.
package struct ClientStatus: Sendable {
    package let clientID: String
    package let peerHost: String
    package let peerName: String
    /// Of the last connection while the client is offline, like the version and the keep alive.
    package let listener: String?
    /// 0 if it is not known.
    package let protocolVersion: Int
    package let cleanStart: Bool
    /// Seconds, like the next.
    package let keepAlive: Int
    package let sessionExpiryInterval: UInt32
    package let inflight: Int
    package let queued: Int
    package let awaitingRelease: Int
    /// The limits of the three above and of its subscriptions; `.max` for none.
    package let limits: (inflight: Int, queued: Int, awaitingRelease: Int, subscriptions: Int)
    package let isBridge: Bool
    /// Whether the session log has the session.
    package let isPersistent: Bool
    package let statistics: SessionStatistics
    package let received: ConnectionTraffic
    package let sent: ConnectionTraffic
    /// Milliseconds since 1970, like the next.
    package let createdAt: Int64
    package let connectedAt: Int64?
    /// Nil while the client is connected.
    package let disconnectedAt: Int64?
    package let isConnected: Bool
    package let attributes: [String: String]
    package let mountpoint: String
    package let shard: Int
    package let subscriber: SubscriberFacts
    private let rawUsername: String?
    private let subscriptionTable: [ByteString: Subscription]

    init(_ session: Session, shard: Shard) {
        let connection = session.connection as? Connection
        clientID = session.clientID
        rawUsername = session.username
        peerHost = session.publisher.peerHost
        peerName = session.publisher.peerName
        listener = connection?.listener.id ?? session.access.flatMap { $0.listenerID.isEmpty ? nil : $0.listenerID }
        protocolVersion = session.lastConnect.map { Int($0.version.rawValue) } ?? 0
        cleanStart = session.isCleanStart
        keepAlive = session.lastConnect.map { Int($0.keepAlive) } ?? 0
        sessionExpiryInterval = session.expiryInterval
        subscriptionTable = session.subscriptions
        inflight = session.inflight.count + (session.registration?.resendCount ?? 0)
        queued = session.queue.count + (session.registration?.queuedCount ?? 0)
        awaitingRelease = session.awaitingRelease.count
        let settings = shard.context.settings
        let announced = connection.flatMap { $0.isV5 ? $0.terms.receiveMaximum : nil }
        limits = (
            session.writer?.limits.receiveMaximum ?? settings.maxInflight, settings.queueLimits.messages,
            announced ?? settings.receiveMaximum, settings.maxSubscriptions
        )
        isBridge = session.lastConnect?.isBridge ?? false
        isPersistent = session.isPersistent
        statistics = session.statistics
        received = connection?.reader.traffic ?? ConnectionTraffic()
        sent = connection?.writer.traffic ?? ConnectionTraffic()
        createdAt = session.createdAt
        connectedAt = connection?.connectedAt ?? (session.connectedAt > 1 ? session.connectedAt : nil)
        disconnectedAt = connection == nil && session.leftAt > 0 ? session.leftAt : nil
        isConnected = connection != nil
        attributes = session.access?.attributes.values ?? [:]
        mountpoint = session.mountpoint
        self.shard = shard.index
        subscriber = SubscriberFacts(session, shard: shard)
    }

    /// Masked if it is a token.
    package var username: String? { JSONWebToken.hidden(inName: rawUsername) }
    package var subscriptionCount: Int { subscriptionTable.count }

    /// By filter, in the order of their bytes.
    package var subscriptions: [SubscriptionStatus] {
        subscriptionTable.values.map(SubscriptionStatus.init).sorted { $0.filter.precedesInBytes($1.filter) }
    }
}

package struct SubscriptionStatus: Sendable {
    package let filter: String
    package let qos: Int
    package let noLocal: Bool
    package let retainAsPublished: Bool
    package let retainHandling: Int

    package init(filter: String, qos: Int, noLocal: Bool, retainAsPublished: Bool, retainHandling: Int) {
        self.filter = filter
        self.qos = qos
        self.noLocal = noLocal
        self.retainAsPublished = retainAsPublished
        self.retainHandling = retainHandling
    }

    init(_ subscription: Subscription) {
        let options = subscription.options
        self.init(
            filter: subscription.filter, qos: Int(options.qos), noLocal: options.noLocal,
            retainAsPublished: options.retainAsPublished, retainHandling: Int(options.retainHandling))
    }
}
