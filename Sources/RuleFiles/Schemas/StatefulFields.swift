import ConfigSchema
import RuleEngine

/// The keys of a rule with state in the session log: `window`, `silent`, `sustained` and `state`. Beyond EMQX.
enum StatefulFields {
    enum Scope: String, Sendable, CaseIterable { case node, cluster }
    enum Unavailable: String, Sendable, CaseIterable { case refuse, skip }

    private static let year = Duration.seconds(366 * 86_400)

    static let grace = Field(
        "grace", .duration(.zero...year), default: .seconds(2), hotReload: true,
        doc: "How long after its end a window stays open for late messages.")
    static let time = Field(
        "time", .nonEmptyString, hotReload: true,
        doc: "An expression for a message's time in milliseconds since 1970; defaults to its arrival time.")
    static let window = FieldSet("window", [grace, time])

    static let key = Field(
        "key", .nonEmptyString, hotReload: true, doc: "Template over the row; defaults to the event's client.")
    static let duration = Field(
        "for", .duration(.milliseconds(100)...year), .required, hotReload: true, doc: "How long until the alarm fires.")
    static let resolve = Field(
        "resolve", .bool, default: false, hotReload: true, doc: "Whether a row is also emitted when the alarm resolves."
    )
    static let silent = FieldSet("silent", [key, duration, resolve])
    static let sustained = FieldSet("sustained", [key, duration, resolve])

    static let scope = Field(
        "scope", FieldType<Scope>.choice, default: .node, hotReload: true,
        doc: "With cluster, on_change, suppress and throttle decide once for all nodes and survive restarts.")
    static let maxKeys = Field(
        "max_keys", .int(1...10_000_000), default: StateSettings().maxKeys, hotReload: true,
        doc: "The maximum number of keys; inputs for further keys are rejected.")
    static let maxBytes = Field(
        "max_bytes", .byteSize(.kilobytes(1) ... .gigabytes(16)), default: ByteSize.megabytes(64), hotReload: true,
        doc: "The maximum size of all keys' state; inputs that would exceed it are rejected.")
    static let maxQueueBytes = Field(
        "max_queue_bytes", .byteSize(.kilobytes(64) ... .gigabytes(1024)), default: ByteSize.gigabytes(1),
        hotReload: true,
        doc: "The maximum size of the inputs queued for the rule's state.")
    static let ttl = Field(
        "ttl", .duration(.seconds(1)...year * 10), default: .seconds(7 * 86_400), hotReload: true,
        doc: "The time after which an idle key without a timer is evicted.")
    static let onUnavailable = Field(
        "on_unavailable", FieldType<Unavailable>.choice, default: .refuse, hotReload: true,
        doc: "Whether QoS 1 and 2 messages are refused or skip the rule while its inputs cannot be stored.")
    static let state = FieldSet("state", [scope, maxKeys, maxBytes, maxQueueBytes, ttl, onUnavailable])
}
