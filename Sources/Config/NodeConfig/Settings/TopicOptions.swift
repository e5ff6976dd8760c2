import ConfigSchema

/// EMQX's topic extensions. [EMQX configuration: delayed, rewrite, auto_subscribe, topic_metrics]
package struct TopicOptions: Sendable {
    package var delayedEnabled: Bool
    /// 0 for no limit.
    package var delayedLimit: Int
    /// Bytes of all delayed messages together; 0 for no limit.
    package var delayedByteLimit: Int
    package var exclusiveSubscription: Bool
    package var rewrites: [RewriteOptions]
    package var autoSubscriptions: [AutoSubscription]
    /// The topics of `topic_metrics`, by their entries' names.
    package var counted: [String: String]
    /// From `sys_topics`, which ``BrokerConfiguration`` reads.
    package var events = SystemEventOptions(KeySection())

    init(root: KeySection, mqtt: KeySection) {
        exclusiveSubscription = mqtt.declare(
            "exclusive_subscription", .bool, default: false, live: true, doc: "Whether `$exclusive` is available.")

        let delayed = root.group("delayed", doc: "Messages on `$delayed/<seconds>/<topic>`.")
        delayedEnabled = delayed.declare(
            "enable", .bool, default: true, doc: "Whether messages on `$delayed/…` are delayed.")
        delayedLimit = delayed.declare(
            "max_delayed_messages", .intOrInfinity(zeroMeansInfinity: true), default: .at(100_000),
            doc:
                "Further delayed messages are refused with 0x97 (Quota exceeded), and an MQTT 3 publisher is disconnected; 0 is unlimited."
        ).count(or: 0)
        let delayedByteLimit = delayed.declare(
            "max_delayed_bytes", .byteSizeOrInfinity(zeroMeansInfinity: true), default: .at(.megabytes(256)),
            emqx: .absent,
            doc:
                "Maximum size of all delayed messages; 0 is unlimited. The default is at most an eighth of the cgroup's memory limit."
        ).bytes(or: 0)
        self.delayedByteLimit = delayed.memoryBound("max_delayed_bytes", delayedByteLimit, oneIn: 8)

        rewrites = root.list("rewrite", doc: "Topic rewrite rules; the last matching rule applies.") {
            RewriteOptions($0)
        }

        let automatic = root.group("auto_subscribe", doc: "Subscriptions that are added when a client connects.")
        autoSubscriptions = automatic.list("topics", doc: "One entry per subscription.") { AutoSubscription($0) }

        let topic = FieldType.string.limited(Self.countableTopic) { Self.isCountable($0) }
        let entries = root.declare(
            "topic_metrics",
            FieldType<[Named<String>]>.map(topic).limited(
                "at most \(Self.maxCounted) topics, under names without a dot"
            ) {
                $0.count { !$0.value.isEmpty } <= Self.maxCounted && !$0.contains { $0.name.contains(".") }
            }, default: [], live: true, emqx: .other("topic_metrics[].topic"),
            doc:
                "The topics whose messages `/mqtt/topic_metrics` counts, each under any name: `{door: hall/door}`. An empty topic disables its entry."
        )
        counted = Dictionary(entries.filter { !$0.value.isEmpty }.map { ($0.name, $0.value) }) { $1 }
    }

    package static let maxCounted = 512
    package static let countableTopic = "a topic of at most 1024 bytes, without wildcards"

    package static func isCountable(_ topic: String) -> Bool {
        topic.utf8.count <= 1024
            && !topic.utf8.contains { $0 == UInt8(ascii: "+") || $0 == UInt8(ascii: "#") || $0 == 0 }
    }
}

/// One rule of `rewrite`.
package struct RewriteOptions: Sendable {
    package enum Action: String, Sendable, CaseIterable { case all, publish, subscribe }

    package var action: Action
    package var sourceTopic: String
    package var expression: String
    package var destination: String

    package init(action: Action, sourceTopic: String, expression: String, destination: String) {
        self.action = action
        self.sourceTopic = sourceTopic
        self.expression = expression
        self.destination = destination
    }

    init(_ keys: KeySection) {
        action = keys.declare("action", FieldType<Action>.choice, default: .all, doc: "The packets to rewrite.")
        sourceTopic = keys.declare("source_topic", .nonEmptyString, .required, doc: "The topic filter to match.")
        expression = keys.declare("re", .nonEmptyString, .required, doc: "A PCRE2 regular expression.")
        destination = keys.declare(
            "dest_topic", .nonEmptyString, .required,
            doc: "The new topic; may use the expression's groups (`$1`), `${clientid}` and `${username}`.")
    }
}

/// A subscription that every client has from its CONNACK on.
package struct AutoSubscription: Sendable {
    /// With placeholders.
    package var topic: String
    package var qos: UInt8
    package var retainHandling: UInt8
    package var retainAsPublished: Bool
    package var noLocal: Bool

    package init(topic: String, qos: UInt8 = 0) {
        self.init(KeySection())
        self.topic = topic
        self.qos = qos
    }

    init(_ keys: KeySection) {
        topic = keys.declare(
            "topic", .nonEmptyString, .required,
            doc: "The topic filter; may use `${clientid}`, `${username}`, `${host}`, `${port}`.")
        qos = UInt8(keys.declare("qos", .int(0...2), default: 0, doc: "Maximum QoS."))
        retainHandling = UInt8(keys.declare("rh", .int(0...2), default: 0, doc: "Retain Handling."))
        retainAsPublished = keys.declare("rap", .int(0...1), default: 0, doc: "Retain As Published.") == 1
        noLocal = keys.declare("nl", .int(0...1), default: 0, doc: "No Local.") == 1
    }
}
