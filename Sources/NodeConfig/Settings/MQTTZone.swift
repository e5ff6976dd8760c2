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

    /// The defaults.
    package init() { self.init(root: KeySection()) }

    /// A key cannot be `live` if clients have been told its value, or if listeners or stores are built with it.
    init(root: KeySection) {
        let mqtt = root.group("mqtt", doc: "What the protocol allows, and its limits.")
        idleTimeout = mqtt.declare(
            "idle_timeout", .durationOrInfinity, default: .at(.seconds(10)), live: true,
            doc: "From the connection to its CONNECT."
        ).milliseconds(or: .max / 4)
        maxPacketSize =
            mqtt.declare(
                "max_packet_size", .byteSize(ByteSize(bytes: 64)...(.megabytes(256))), default: .megabytes(1),
                doc: "Larger packets are refused from their header. [MQTT-3.2.2-15]"
            ).bytes
        // [MQTT3-3.1.3-5]
        maxClientIDLength = mqtt.declare(
            "max_clientid_len", .int(23...65535), default: 65535, doc: "In bytes. [MQTT-3.1.3-5]")
        maxTopicLevels = mqtt.declare(
            "max_topic_levels", .int(1...1024), default: 128, doc: "Levels of a topic name or filter.")
        maxTopicAlias = mqtt.declare(
            "max_topic_alias", .int(0...65535), default: 65535,
            doc: "Aliases a client may use; 0 also stops the broker from using them.")
        maxQoS = UInt8(mqtt.declare("max_qos_allowed", .int(0...2), default: 2, doc: "Maximum QoS."))
        retainAvailable = mqtt.declare("retain_available", .bool, default: true, doc: "Whether clients may retain.")
        wildcardSubscription = mqtt.declare(
            "wildcard_subscription", .bool, default: true, doc: "Whether filters may have wildcards.")
        sharedSubscription = mqtt.declare(
            "shared_subscription", .bool, default: true, doc: "Whether `$share` is there.")
        sharedStrategy = mqtt.declare(
            "shared_subscription_strategy", FieldType<SharedStrategy>.choice, default: .roundRobin,
            doc: "Who of a group gets a message.")
        ignoresLoopDelivery = mqtt.declare(
            "ignore_loop_deliver", .bool, default: false, live: true, doc: "No Local for 3.1.1 clients.")
        sessionExpiryInterval = UInt32(
            clamping: mqtt.declare(
                "session_expiry_interval", .duration, default: .seconds(7200), live: true,
                doc: "For 3.1.1 clients with clean_session=0."
            ).components.seconds)
        messageExpiryInterval = mqtt.declare(
            "message_expiry_interval", .durationOrInfinity, default: .infinity, live: true,
            doc: "For messages that bring none."
        ).milliseconds(or: .max)
        maxInflight = mqtt.declare(
            "max_inflight", .int(1...65535), default: 128, live: true,
            doc: "QoS 1 and 2 messages under way to a client that lets so many be.")
        receiveMaximum = min(
            65_535,
            mqtt.declare(
                "max_awaiting_rel", .intOrInfinity(1...Int.max), default: .at(100),
                doc:
                    "QoS 2 messages of a client that wait for PUBREL. Before 5.0 nobody can tell a client of it, and it does not hold."
            ).count(or: .max))
        queueLimits = QueueLimits(
            messages: mqtt.declare(
                "max_mqueue_len", .intOrInfinity(zeroMeansInfinity: true), default: .at(10_000), live: true,
                doc: "Messages queued for a client; 0 is no bound."
            ).count(or: .max),
            bytes: mqtt.declare(
                "max_mqueue_bytes", .byteSize, default: .megabytes(64), live: true, emqx: .absent,
                doc: "Bytes queued for a client, whatever their number."
            ).bytes)
        let totalQueueBytes = mqtt.declare(
            "max_total_mqueue_bytes", .byteSizeOrInfinity(zeroMeansInfinity: true), default: .at(.gigabytes(1)),
            live: true, emqx: .absent,
            doc:
                "Messages that wait in memory for all clients together: QoS 0 for absent ones, and what is queued for sessions that end "
                + "with their connection. What comes then takes the place of what its client has waited for longest; 0 is no bound. "
                + "At half of it, persistent sessions read ahead less. The default is at most a quarter of the cgroup's memory limit."
        ).bytes(or: .max)
        self.totalQueueBytes = mqtt.memoryBound("max_total_mqueue_bytes", totalQueueBytes, oneIn: 4)
        queuesQoS0 = mqtt.declare(
            "mqueue_store_qos0", .bool, default: true, live: true, doc: "Whether QoS 0 is queued for absent clients.")
        maxSubscriptions = mqtt.declare(
            "max_subscriptions", .intOrInfinity(1...Int.max), default: .at(100_000), live: true,
            doc: "Of a client; more are refused with 0x97."
        ).count(or: .max)
        upgradesQoS = mqtt.declare(
            "upgrade_qos", .bool, default: false, live: true,
            doc: "Whether the subscription's QoS wins when it is higher.")
        serverKeepAlive = mqtt.declare(
            "server_keepalive",
            FieldType<Limit<Int>>.scalar(
                "disabled or seconds from 1 to 65535", show: { $0.finite.map { "\($0)" } ?? "disabled" }
            ) {
                text, scalar in
                if text == "disabled" { return .infinity }
                guard case .int(let seconds) = scalar, (1...65535).contains(seconds) else { return nil }
                return .at(Int(seconds))
            }, default: .infinity, doc: "Seconds; overrides what the client asks for."
        ).finite.map { UInt16($0) }
        keepAliveMultiplier = Self.declareKeepAliveMultiplier(mqtt)
        responseInformation = mqtt.declare(
            "response_information", .string, default: "", live: true, doc: "What CONNACK says when asked.")
        mqtt.accept(
            Field(
                "strict_mode", .bool, default: false, noEffect: "packets are always checked strictly",
                doc: "Read for EMQX's files."))
        useUsernameAsClientID = mqtt.declare(
            "use_username_as_clientid", .bool, default: false, doc: "Whether the user name replaces the client id.")
        certificateAsUsername = mqtt.declare(
            "peer_cert_as_username", FieldType<CertificateName>.choice, default: .disabled,
            doc: "What of the client's certificate replaces the user name; a client without it is refused.")
        certificateAsClientID = mqtt.declare(
            "peer_cert_as_clientid", FieldType<CertificateName>.choice, default: .disabled,
            doc: "What of the client's certificate replaces the client id; a client without it is refused.")
        awaitReleaseTimeout = mqtt.declare(
            "await_rel_timeout", .durationOrInfinity, default: .at(.seconds(300)), live: true,
            doc: "After it a QoS 2 message that waits for PUBREL is forgotten."
        ).milliseconds(or: .max)
        retryInterval = mqtt.declare(
            "retry_interval", .durationOrInfinity, default: .infinity, live: true,
            doc: "Sends unacknowledged messages again, to 3.1 and 3.1.1 clients. [MQTT-4.4.0-1]"
        ).milliseconds(or: .max)

        let retainer = root.group("retainer", doc: "Retained messages.")
        retainerEnabled = retainer.declare("enable", .bool, default: true, doc: "Whether messages are retained.")
        retainedExpiryInterval =
            retainer.declare(
                "msg_expiry_interval", .duration, default: .zero, live: true,
                doc: "How long; 0s is for ever. MQTT 5's own interval wins."
            ).inMilliseconds
        retainedPayloadLimit =
            retainer.declare(
                "max_payload_size", .byteSize, default: .megabytes(1), live: true,
                doc: "Larger payloads are delivered and not retained; the topic's retained message before them goes."
            ).bytes
        retainedLimit = retainer.declare(
            "max_retained_messages", .intOrInfinity(zeroMeansInfinity: true), default: .at(1_000_000),
            emqx: .other("retainer.backend.max_retained_messages"),
            doc: "Messages of further topics are delivered and not retained; 0 is no bound."
        ).count(or: 0)
        let retainedByteLimit = retainer.declare(
            "max_retained_bytes", .byteSizeOrInfinity(zeroMeansInfinity: true), default: .at(.gigabytes(1)),
            emqx: .absent,
            doc: "Of all retained messages together, in memory; what goes beyond is delivered and not retained. "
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
            "client_attrs_init", doc: "Client attributes that are made of CONNECT, in this order.",
            of: AttributeInitializer.init)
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
            doc: "Keep alives until a silent client is closed. [MQTT-3.1.2-22]")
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
                        "keepalive_backoff sets keepalive_multiplier to \(converted), which has another value",
                        hint: "remove one of the two keys", at: backoff))
            }
            values.replace(backoff, with: multiplier, value: converted)
        }
        return value
    }
}

/// The bounds of one client's queue.
package struct QueueLimits: Sendable {
    package var messages: Int
    package var bytes: Int

    package init(messages: Int, bytes: Int) {
        self.messages = messages
        self.bytes = bytes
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
