import Buffers
import ConfigSchema
import RuleEngine
import Windows

/// The keys of a rule with state in the session log: `window`, `silent`, `sustained` and `state`. Beyond EMQX.
enum StatefulFields {
    enum Scope: String, Sendable, CaseIterable { case node, cluster }
    enum Unavailable: String, Sendable, CaseIterable { case refuse, skip }
    enum Missing: String, Sendable, CaseIterable { case ignore, cancel }

    private static let year = Duration.seconds(366 * 86_400)
    private static let zoneExpectation =
        TimeZoneDatabase.problem.map { "an offset such as +08:00 (\($0))" }
        ?? "a time zone such as Europe/Berlin, or an offset such as +08:00"

    static let grace = Field(
        "grace", .duration(.zero...year), default: .seconds(2), hotReload: true,
        doc: "How long after its end a window stays open for late messages.")
    static let time = Field(
        "time", .nonEmptyString, hotReload: true,
        doc: "An expression for a message's time in milliseconds since 1970; defaults to its arrival time.")
    static let timezone = Field(
        "timezone",
        FieldType<NamedTimeZone>.scalar(zoneExpectation, show: \.name) { text, _ in NamedTimeZone(text) },
        hotReload: true, doc: "The zone whose hours, days, weeks and months the windows follow; defaults to UTC.")
    static let revise = Field(
        "revise", .duration(.seconds(1)...year), hotReload: true,
        doc: "For how long after it has closed a window takes late messages, and gives a revised row. It needs time.")
    static let emitEmpty = Field(
        "emit_empty", .bool, default: false, hotReload: true,
        doc: "Whether a known key gives a row for a window without messages.")
    static let maxValues = Field(
        "max_values", .int(1...1_000_000), default: StateSettings().maxValues, hotReload: true,
        doc: "The maximum number of one key's values in a sliding window, a distinct count, a percentile or collect.")
    static let window = FieldSet("window", [grace, time, timezone, revise, emitEmpty, maxValues])

    static let key = Field(
        "key", .nonEmptyString, hotReload: true, doc: "Template over the row; defaults to the event's client and topic."
    )
    static let duration = Field(
        "for", durationOrExpression, hotReload: true,
        doc: "How long until the alarm fires: a duration, or an expression that gives one or its milliseconds.")
    static let condition = Field(
        "condition", .nonEmptyString, hotReload: true,
        doc: "In version 2: the condition that has to hold. A message for which it is NULL changes nothing.")
    static let clearFor = Field(
        "clear_for", .duration(.zero...year), hotReload: true,
        doc: "In version 2: how long a firing alarm has to be clear until it ends.")
    static let when = Field(
        "when", .nonEmptyString, hotReload: true,
        doc: "In version 1: a condition; the alarm ignores the messages that fail it.")
    static let clear = Field(
        "clear", .nonEmptyString, hotReload: true, doc: "A condition; only a message that meets it ends a firing alarm."
    )
    static let reminder = Field(
        "repeat", .duration(.seconds(1)...year), hotReload: true, doc: "How often a firing alarm gives its row again.")
    static let table = Field(
        "table", .nonEmptyString, hotReload: true,
        doc: "The table whose keys are watched, including those that have never sent a message.")
    static let onMissing = Field(
        "on_missing", FieldType<Missing>.choice, default: .ignore, hotReload: true,
        doc:
            "In version 1: whether a comparison with a value that the message lacks keeps its last result, or is false."
    )
    static let resolve = Field(
        "resolve", .bool, default: false, hotReload: true, doc: "Whether a row is also emitted when the alarm resolves."
    )
    static let silent = FieldSet("silent", [key, duration, resolve, when, clear, reminder, table])
    static let sustained = FieldSet(
        "sustained", [key, condition, duration, resolve, when, clear, clearFor, reminder, onMissing])

    /// Whether the text of `for` is meant as a duration, although it may not be a valid one.
    static func isDuration(_ text: String) -> Bool {
        text.drop { $0 == "-" }.first?.isNumber == true
            && text.dropFirst().allSatisfy { $0.isLetter || $0.isNumber || " .,".contains($0) }
    }

    private static var durationOrExpression: FieldType<Either<Duration, String>> {
        let constant = FieldType<Duration>.duration(.zero...year)
        return FieldType("\(constant.expectation), or an expression") { node, context in
            if let text = node.text, !text.isEmpty, !isDuration(text) { return .second(text) }
            return constant.read(node, &context).map { .first($0) }
        }.shaped(.scalar)
    }

    static let scope = Field(
        "scope", FieldType<Scope>.choice, default: .cluster, hotReload: true,
        doc: "With node, on_change, suppress and throttle decide on each node, in memory, and store no rows.")
    static let maxKeys = Field(
        "max_keys", .int(1...10_000_000), hotReload: true,
        doc: "The maximum number of keys; inputs for further keys are rejected. By default only max_bytes limits them.")
    static let maxBytes = Field(
        "max_bytes", .byteSize(.kilobytes(1) ... .gigabytes(16)), default: ByteSize.megabytes(64), hotReload: true,
        doc: "The maximum size of all keys' state; inputs that would exceed it are rejected.")
    static let maxQueueBytes = Field(
        "max_queue_bytes", .byteSize(.kilobytes(64) ... .gigabytes(1024)), default: ByteSize.gigabytes(1),
        hotReload: true,
        doc: "The maximum size of the inputs queued for the rule's state.")
    static let ttl = Field(
        "ttl",
        FieldType<Limit<Duration>>.durationOrInfinity.limited("a duration from 1s to 3660d, or infinity") {
            $0.finite.map((.seconds(1)...year * 10).contains) ?? true
        }, default: .at(.seconds(7 * 86_400)), hotReload: true,
        doc: "The time after which an idle key is evicted. Unless it is set, alerts, totals and latest values stay.")
    static let onUnavailable = Field(
        "on_unavailable", FieldType<Unavailable>.choice, default: .refuse, hotReload: true,
        doc: "Whether QoS 1 and 2 messages are refused or skip the rule while its inputs cannot be stored.")
    static let state = FieldSet("state", [scope, maxKeys, maxBytes, maxQueueBytes, ttl, onUnavailable])
}
