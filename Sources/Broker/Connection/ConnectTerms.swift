import MQTTCodec

/// What CONNECT, CONNACK and DISCONNECT have established, apart from the writer's limits.
struct ConnectTerms {
    /// With the names that authentication has established.
    var connect: ConnectPacket?
    /// See ``ConnectPacket/isBridge``.
    var isBridge = false
    /// Whether the client has a mountpoint.
    var isMounted = false
    var hasAssignedClientID = false
    /// Milliseconds since 1970.
    var connectedAt: Int64 = 0
    /// Milliseconds without a packet after which the connection is closed; 0 for no limit.
    var keepAliveTimeout: Int64 = 0
    /// The client's QoS 2 messages that may await their PUBREL.
    var receiveMaximum = 0
    /// The highest Topic Alias that the client has been allowed.
    var maxTopicAlias: UInt16 = 0
    var disconnectProperties = Properties()
    /// Subscriptions of the resumed session that a remote source has denied, until they are ended; nil if none was asked.
    var revoked: [Subscription]?
}
