import ConfigSchema

/// EMQX's topic extensions. [EMQX configuration: delayed, rewrite, auto_subscribe]
package struct TopicOptions: Sendable {
    package var delayedEnabled: Bool
    /// 0 for no limit.
    package var delayedLimit: Int
    /// Bytes of all delayed messages together; 0 for no limit.
    package var delayedByteLimit: Int
    package var exclusiveSubscription: Bool
    package var rewrites: [RewriteOptions]
    package var autoSubscriptions: [AutoSubscription]
    /// From `sys_topics`, which ``BrokerConfiguration`` reads.
    package var events = SystemEventOptions(KeySection())

    init(root: KeySection, mqtt: KeySection) {
        exclusiveSubscription = mqtt.declare(
            "exclusive_subscription", .bool, default: false, doc: "Whether `$exclusive` is there.")

        let delayed = root.group("delayed", doc: "Messages on `$delayed/<seconds>/<topic>`.")
        delayedEnabled = delayed.declare(
            "enable", .bool, default: true, doc: "Whether `$delayed/…` is more than a topic.")
        delayedLimit = delayed.declare(
            "max_delayed_messages", .intOrInfinity(zeroMeansInfinity: true), default: .at(100_000),
            doc: "Further ones are refused with 0x97; 0 is no bound."
        ).count(or: 0)
        let delayedByteLimit = delayed.declare(
            "max_delayed_bytes", .byteSizeOrInfinity(zeroMeansInfinity: true), default: .at(.megabytes(256)),
            emqx: .absent,
            doc:
                "Of all delayed messages together; 0 is no bound. The default is at most an eighth of the cgroup's memory limit."
        ).bytes(or: 0)
        self.delayedByteLimit = delayed.memoryBound("max_delayed_bytes", delayedByteLimit, oneIn: 8)

        rewrites = root.list("rewrite", doc: "Other names for topics; the last rule that fits wins.") {
            RewriteOptions($0)
        }

        let automatic = root.group("auto_subscribe", doc: "Subscriptions that clients get with their connection.")
        autoSubscriptions = automatic.list("topics", doc: "One entry a subscription.") { AutoSubscription($0) }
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
        action = keys.declare("action", FieldType<Action>.choice, default: .all, doc: "Which packets' topics.")
        sourceTopic = keys.declare("source_topic", .nonEmptyString, .required, doc: "The filter of the topics.")
        expression = keys.declare("re", .nonEmptyString, .required, doc: "The regular expression, PCRE2's.")
        destination = keys.declare(
            "dest_topic", .nonEmptyString, .required,
            doc: "The new topic: with `$1` the expression's groups, `${clientid}` and `${username}`.")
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
            doc: "The filter, with `${clientid}`, `${username}`, `${host}`, `${port}`.")
        qos = UInt8(keys.declare("qos", .int(0...2), default: 0, doc: "Maximum QoS."))
        retainHandling = UInt8(keys.declare("rh", .int(0...2), default: 0, doc: "Retain Handling."))
        retainAsPublished = keys.declare("rap", .int(0...1), default: 0, doc: "Retain As Published.") == 1
        noLocal = keys.declare("nl", .int(0...1), default: 0, doc: "No Local.") == 1
    }
}
