extension MQTTZone {
    /// Takes a value over from another zone.
    private typealias Copy = @Sendable (inout MQTTZone, MQTTZone) -> Void

    private static func copy<Value>(_ path: any WritableKeyPath<MQTTZone, Value> & Sendable) -> Copy {
        { $0[keyPath: path] = $1[keyPath: path] }
    }

    /// What a running node takes over. The rest has been told to clients, or is built into the listeners and stores.
    private static let live: [String: Copy] = [
        "mqtt.idle_timeout": copy(\.idleTimeout),
        "mqtt.session_expiry_interval": copy(\.sessionExpiryInterval),
        "mqtt.message_expiry_interval": copy(\.messageExpiryInterval),
        "mqtt.max_inflight": copy(\.maxInflight),
        "mqtt.await_rel_timeout": copy(\.awaitReleaseTimeout),
        "mqtt.retry_interval": copy(\.retryInterval),
        "mqtt.max_mqueue_len": copy(\.queueLimits.messages),
        "mqtt.max_mqueue_bytes": copy(\.queueLimits.bytes),
        "mqtt.max_total_mqueue_bytes": copy(\.totalQueueBytes),
        "mqtt.mqueue_store_qos0": copy(\.queuesQoS0),
        "mqtt.max_subscriptions": copy(\.maxSubscriptions),
        "mqtt.upgrade_qos": copy(\.upgradesQoS),
        "mqtt.ignore_loop_deliver": copy(\.ignoresLoopDelivery),
        "mqtt.keepalive_multiplier": copy(\.keepAliveMultiplier),
        "mqtt.keepalive_backoff": copy(\.keepAliveMultiplier),
        "mqtt.response_information": copy(\.responseInformation),
        "retainer.max_payload_size": copy(\.retainedPayloadLimit),
        "retainer.msg_expiry_interval": copy(\.retainedExpiryInterval),
    ]

    /// The configuration's keys that a running node takes over.
    package static var liveKeys: Set<String> { Set(live.keys) }

    mutating func adopt(_ other: MQTTZone) {
        for copy in Self.live.values { copy(&self, other) }
    }
}
