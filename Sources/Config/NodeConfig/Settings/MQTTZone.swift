package import Access
import ConfigSchema

/// The protocol's limits and options, as stored properties in the units that the message path compares with.
/// [EMQX configuration: mqtt, retainer]
package struct MQTTZone: Sendable {
    /// The part of a client's certificate that becomes its user name or client identifier.
    package enum CertificateName: String, Sendable, CaseIterable { case disabled, cn, dn, san }

    /// Milliseconds.
    package var idleTimeout: Int64
    package var maxPacketSize: Int
    package var maxClientIDLength: Int
    package var maxTopicLevels: Int
    package var maxTopicAlias: Int
    package var maxQoS: UInt8
    package var retainAvailable: Bool
    package var wildcardSubscription: Bool
    package var sharedSubscription: Bool
    package var sharedStrategy: SharedStrategy
    package var ignoresLoopDelivery: Bool
    /// Seconds.
    package var sessionExpiryInterval: UInt32
    /// Milliseconds; `.max` for none.
    package var messageExpiryInterval: Int64
    package var maxInflight: Int
    /// QoS 2 messages of a client that wait for PUBREL; announced as Receive Maximum.
    package var receiveMaximum: Int
    package var queueLimits: QueueLimits
    package var totalQueueBytes: Int
    package var queuesQoS0: Bool
    package var maxSubscriptions: Int
    package var upgradesQoS: Bool
    /// Seconds; nil leaves it to the client.
    package var serverKeepAlive: UInt16?
    package var keepAliveMultiplier: Double
    package var responseInformation: String
    package var useUsernameAsClientID: Bool
    package var certificateAsUsername: CertificateName
    package var certificateAsClientID: CertificateName
    /// Milliseconds; `.max` for never.
    package var awaitReleaseTimeout: Int64
    /// Milliseconds; `.max` for only on reconnect.
    package var retryInterval: Int64
    package var retainerEnabled: Bool
    /// Milliseconds; 0 for no expiry.
    package var retainedExpiryInterval: Int64
    package var retainedPayloadLimit: Int
    /// 0 for no limit, like ``retainedByteLimit``.
    package var retainedLimit: Int
    package var retainedByteLimit: Int
    package var topics: TopicOptions
    package var attributeInitializers: [AttributeInitializer]
    /// From `flapping_detect`, which ``BrokerConfiguration`` reads.
    package var flapping = FlappingSettings(KeySection())

    /// The defaults.
    package init() { self.init(root: KeySection(), catalogue: .builtIn) }

    /// A key can be `live` only if each connection keeps the value that its client was told, and no store is built with it.
    init(root: KeySection, catalogue: AccessCatalogue) {
        let mqtt = root.group("mqtt", doc: "MQTT features and limits.")
        idleTimeout = mqtt.declare(
            "idle_timeout", .durationOrInfinity, default: .at(.seconds(10)), live: true,
            doc: "Timeout for receiving CONNECT on a new connection."
        ).milliseconds(or: .max / 4)
        maxPacketSize =
            mqtt.declare(
                "max_packet_size", .byteSize(ByteSize(bytes: 64)...(.megabytes(256))), default: .megabytes(1),
                live: true, doc: "Larger packets are refused as soon as their header is read. [MQTT-3.2.2-15]"
            ).bytes
        // [MQTT3-3.1.3-5]
        maxClientIDLength = mqtt.declare(
            "max_clientid_len", .int(23...65535), default: 65535, live: true,
            doc: "Maximum length in bytes. [MQTT-3.1.3-5]")
        maxTopicLevels = mqtt.declare(
            "max_topic_levels", .int(1...1024), default: 128, live: true,
            doc: "Maximum levels in a topic name or filter.")
        maxTopicAlias = mqtt.declare(
            "max_topic_alias", .int(0...65535), default: 65535, live: true,
            doc: "Aliases a client may use; 0 also stops the broker from using them.")
        maxQoS = UInt8(mqtt.declare("max_qos_allowed", .int(0...2), default: 2, live: true, doc: "Maximum QoS."))
        retainAvailable = mqtt.declare(
            "retain_available", .bool, default: true, live: true, doc: "Allows retained messages.")
        wildcardSubscription = mqtt.declare(
            "wildcard_subscription", .bool, default: true, live: true, doc: "Whether filters may have wildcards.")
        sharedSubscription = mqtt.declare(
            "shared_subscription", .bool, default: true, live: true, doc: "Whether `$share` is available.")
        sharedStrategy = mqtt.declare(
            "shared_subscription_strategy", FieldType<SharedStrategy>.choice, default: .roundRobin,
            doc: "How a group's subscriber is chosen for a message.")
        ignoresLoopDelivery = mqtt.declare(
            "ignore_loop_deliver", .bool, default: false, live: true, doc: "No Local for 3.1.1 clients.")
        sessionExpiryInterval = UInt32(
            clamping: mqtt.declare(
                "session_expiry_interval", .duration, default: .seconds(30 * 24 * 3600), live: true,
                doc: "Session expiry for 3.1.1 clients with clean_session=0."
            ).components.seconds)
        messageExpiryInterval = mqtt.declare(
            "message_expiry_interval", .durationOrInfinity, default: .infinity, live: true,
            doc: "Expiry of messages that set no interval of their own."
        ).milliseconds(or: .max)
        maxInflight = mqtt.declare(
            "max_inflight", .int(1...65535), default: 128, live: true,
            doc: "Maximum in-flight QoS 1 and 2 messages to a client, unless its Receive Maximum is lower.")
        receiveMaximum = min(
            65_535,
            mqtt.declare(
                "max_awaiting_rel", .intOrInfinity(1...Int.max), default: .at(100), live: true,
                doc:
                    "Maximum QoS 2 messages awaiting PUBREL per client. Not enforced for MQTT 3 clients, which cannot be told the limit."
            ).count(or: .max))
        queueLimits = QueueLimits(
            messages: mqtt.declare(
                "max_mqueue_len", .intOrInfinity(zeroMeansInfinity: true), default: .infinity, live: true,
                doc:
                    "Maximum queued messages per client; 0 is unlimited. A queue is also limited by its share of the budget."
            ).count(or: .max),
            bytes: mqtt.declare(
                "max_mqueue_bytes", .byteSizeOrInfinity(), default: .infinity, live: true, emqx: .absent,
                doc: "Maximum queued bytes per client, regardless of the message count."
            ).bytes(or: .max))
        let totalQueueBytes = mqtt.declare(
            "max_total_mqueue_bytes", .byteSizeOrInfinity(zeroMeansInfinity: true), default: .at(.gigabytes(1)),
            live: true, emqx: .absent,
            doc:
                "The budget of the queues in memory: QoS 0 for offline clients, and the queues of non-persistent sessions; 0 is "
                + "unlimited. A queue may grow while it is smaller than the free part, and then drops its oldest messages. "
                + "At three quarters, persistent sessions read ahead less. The default is at most a quarter of the cgroup's memory limit."
        ).bytes(or: .max)
        self.totalQueueBytes = mqtt.memoryBound("max_total_mqueue_bytes", totalQueueBytes, oneIn: 4)
        queuesQoS0 = mqtt.declare(
            "mqueue_store_qos0", .bool, default: true, live: true, doc: "Whether QoS 0 is queued for offline clients.")
        maxSubscriptions = mqtt.declare(
            "max_subscriptions", .intOrInfinity(1...Int.max), default: .at(100_000), live: true,
            doc: "Maximum subscriptions per client; more are refused with 0x97 (Quota exceeded)."
        ).count(or: .max)
        upgradesQoS = mqtt.declare(
            "upgrade_qos", .bool, default: false, live: true,
            doc: "Whether the subscription's QoS is used when it is higher.")
        serverKeepAlive = mqtt.declare(
            "server_keepalive",
            FieldType<Limit<Int>>.scalar(
                "disabled or seconds from 1 to 65535", show: { $0.finite.map { "\($0)" } ?? "disabled" }
            ) {
                text, scalar in
                if text == "disabled" { return .infinity }
                guard case .int(let seconds) = scalar, (1...65535).contains(seconds) else { return nil }
                return .at(Int(seconds))
            }, default: .infinity, live: true, doc: "Keep alive in seconds; overrides the client's value."
        ).finite.map { UInt16($0) }
        keepAliveMultiplier = Self.declareKeepAliveMultiplier(mqtt)
        responseInformation = mqtt.declare(
            "response_information", .string, default: "", live: true, doc: "Sent in CONNACK on request.")
        mqtt.accept(
            Field(
                "strict_mode", .bool, default: false, noEffect: "packets are always checked strictly",
                doc: "Accepted for EMQX compatibility."))
        useUsernameAsClientID = mqtt.declare(
            "use_username_as_clientid", .bool, default: false, doc: "Whether the user name replaces the client id.")
        certificateAsUsername = mqtt.declare(
            "peer_cert_as_username", FieldType<CertificateName>.choice, default: .disabled,
            doc: "The client certificate field that replaces the user name; a client without it is refused.")
        certificateAsClientID = mqtt.declare(
            "peer_cert_as_clientid", FieldType<CertificateName>.choice, default: .disabled,
            doc: "The client certificate field that replaces the client id; a client without it is refused.")
        awaitReleaseTimeout = mqtt.declare(
            "await_rel_timeout", .durationOrInfinity, default: .at(.seconds(300)), live: true,
            doc: "How long a QoS 2 message awaits PUBREL before its packet identifier is released."
        ).milliseconds(or: .max)
        retryInterval = mqtt.declare(
            "retry_interval", .durationOrInfinity, default: .infinity, live: true,
            doc: "Interval for resending unacknowledged messages to 3.1 and 3.1.1 clients. [MQTT-4.4.0-1]"
        ).milliseconds(or: .max)

        let retainer = root.group("retainer", doc: "Retained messages.")
        retainerEnabled = retainer.declare("enable", .bool, default: true, doc: "Whether messages are retained.")
        retainedExpiryInterval =
            retainer.declare(
                "msg_expiry_interval", .duration, default: .zero, live: true,
                doc: "How long messages are retained; 0s is forever. An MQTT 5 message's own interval takes precedence."
            ).inMilliseconds
        retainedPayloadLimit =
            retainer.declare(
                "max_payload_size", .byteSizeOrInfinity(), default: .infinity, live: true,
                doc: "A retained message with a larger payload is refused; at QoS 0 it is only delivered."
            ).bytes(or: .max)
        retainedLimit = retainer.declare(
            "max_retained_messages", .intOrInfinity(zeroMeansInfinity: true), default: .at(1_000_000),
            emqx: .other("retainer.backend.max_retained_messages"),
            doc: "Retained messages on further topics are refused; 0 is unlimited."
        ).count(or: 0)
        let retainedByteLimit = retainer.declare(
            "max_retained_bytes", .byteSizeOrInfinity(zeroMeansInfinity: true), default: .at(.gigabytes(1)),
            emqx: .absent,
            doc: "Maximum memory for all retained messages; further ones are refused. "
                + "The default is at most a quarter of the cgroup's memory limit."
        ).bytes(or: 0)
        self.retainedByteLimit = retainer.memoryBound("max_retained_bytes", retainedByteLimit, oneIn: 4)
        retainer.accept(
            UnsupportedField("allow_never_expire", accepts: "true"),
            UnsupportedField("msg_clear_interval", accepts: "0s"),
            UnsupportedField("stop_publish_clear_msg", accepts: "false"),
            UnsupportedField("delivery_rate"), UnsupportedField("max_publish_rate"),
            UnsupportedField("backend", accepts: #"{"type":"built_in_database"}"#))

        topics = TopicOptions(root: root, mqtt: mqtt)
        attributeInitializers = mqtt.list(
            "client_attrs_init", doc: "Client attributes derived from CONNECT, in this order.",
            of: { AttributeInitializer($0, catalogue: catalogue) })
        mqtt.accept(
            UnsupportedField("mqueue_priorities", accepts: "disabled"),
            UnsupportedField("mqueue_default_priority", accepts: "lowest"),
            UnsupportedField("keepalive_check_interval", accepts: "30s"),
            UnsupportedField("clientid_override", accepts: "disabled"),
            UnsupportedField("shared_dispatch_ack_enabled", accepts: "false"))
    }

    /// Two keys set the multiplier.
    private static func declareKeepAliveMultiplier(_ mqtt: KeySection) -> Double {
        let multiplier = Field(
            "keepalive_multiplier", .number(1...100), default: 1.5, hotReload: true,
            doc: "Keep alive intervals before a silent client is disconnected. [MQTT-3.1.2-22]")
        let backoff = Field(
            "keepalive_backoff", .number(0.5...100), hotReload: true,
            doc: "EMQX's older key: sets `keepalive_multiplier` to twice its value.")
        let value = mqtt.declare(multiplier)
        mqtt.accept(backoff)
        mqtt.convert { values, context in
            guard let half = values[backoff] else { return }
            let converted = half * 2
            guard !values.isSet(multiplier) || values[multiplier] == converted else {
                return context.report(
                    values.problem(
                        .conflict,
                        "keepalive_backoff sets keepalive_multiplier to \(converted), which is set differently",
                        hint: "remove one of the two keys", at: backoff))
            }
            values.replace(backoff, with: multiplier, value: converted)
        }
        return value
    }
}

/// The limits that the user has set for one client's queue; `Int.max` for none.
package struct QueueLimits: Sendable {
    package var messages: Int
    package var bytes: Int

    /// The limits for a sender that can wait, such as a replay. It keeps a queue short even if that has no limit.
    package var paced: QueueLimits {
        QueueLimits(messages: messages == .max ? 10_000 : messages, bytes: bytes == .max ? 64 << 20 : bytes)
    }
}

/// How a shared group chooses the member that gets a message.
package enum SharedStrategy: String, Sendable, CaseIterable {
    case random
    case roundRobin = "round_robin"
    case roundRobinPerGroup = "round_robin_per_group"
    case sticky, local
    case hashTopic = "hash_topic"
    case hashClientID = "hash_clientid"
}
