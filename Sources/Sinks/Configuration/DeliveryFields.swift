package import ConfigSchema
package import Dispatcher
package import RowQueue
package import RuleEngine

/// What the sinks' worker does for every type: queueing, batching, retrying.
package enum DeliveryFields {
    package enum Order: String, Sendable, CaseIterable { case none, client, topic, key, total }

    package static let enable = Field("enable", .bool, default: true, hotReload: true, doc: "Whether it is enabled.")
    package static let connector = Field(
        "connector", .nonEmptyString, .required, hotReload: true, doc: "The name of a connector of the same type."
    ).with(.plain, .destination)
    package static let deadLetter = Field(
        "dead_letter", .any, aliases: ["fallback_actions"], hotReload: true,
        doc: "The actions that receive the dead letters, instead of the node's queue."
    ).with(.reference)
    static let rateLimit = Field(
        "rate_limit", .rate, default: .infinity, hotReload: true,
        doc: "Maximum request rate: in total for replicated rows, and otherwise per node.")
    static let description = Field("description", .string, default: "", hotReload: true, doc: "Shown in the UI.").with(
        .plain)
    static let tags = Field("tags", .list(.string), default: [], hotReload: true, doc: "Tags for searching.").with(
        .plain)
    package static let createdAt = IgnoredField("created_at", because: "files have their own timestamps").with(.plain)
    package static let modifiedAt = IgnoredField("last_modified_at", because: "files have their own timestamps").with(
        .plain)
    package static let order = Field(
        "order", FieldType<Order>.choice, default: .client, hotReload: true,
        doc: "Which rows are delivered in order.")
    package static let orderKey = Field(
        "order_key", .nonEmptyString, hotReload: true, doc: "The key template for `order: key`."
    ).with(.plain)
    package static let templates = Field(
        "templates", FieldType<MissingPolicy>.choice, default: .compat, hotReload: true,
        doc: "How NULL is rendered; with `compat`, that depends on the placeholder's place.")

    package enum Retry {
        package static let onStatus = Field(
            "on_status", .list(.status), default: [408...408, 425...425, 429...429, 500...599],
            doc: "HTTP statuses that are retried; unless it is set, also 404, 405 and redirects."
        ).with(.plain)
        package static let onNetworkError = Field(
            "on_network_error", .bool, default: true, doc: "Retries refused, reset and timed-out connections.")
        package static let onAuthError = Field(
            "on_auth_error", FieldType<HTTPRetryPolicy.OnUnauthorized>.choice, default: .pause, doc: "For 401 and 403.")
        package static let initial = Field("initial", .duration, default: .seconds(1), doc: "The first retry delay.")
        package static let maximum = Field("max", .duration, default: .seconds(300), doc: "The maximum retry delay.")
        package static let multiplier = Field("multiplier", .number(1...100), default: 2, doc: "The backoff factor.")
        package static let jitter = Field(
            "jitter", FieldType<RetryJitter>.choice, default: .full, doc: "How retry delays are randomised.")
        package static let maximumAttempts = Field(
            "max_attempts",
            FieldType<Limit<Int>>.scalar(
                "a number from 1, or unlimited", show: { $0.finite.map { "\($0)" } ?? "unlimited" }
            ) { text, scalar in
                if text == "unlimited" { return .infinity }
                guard case .int(let count) = scalar, count >= 1 else { return nil }
                return .at(Int(count))
            }, default: .infinity, doc: "Maximum attempts; buffer.max_age still applies."
        ).with(.plain)
        package static let skipAfter = Field(
            "skip_after", .int(2...1_000_000),
            doc: "A row that fails this often while other rows of its destination are delivered becomes a dead letter.")
        package static let rowTimeout = Field(
            "row_timeout",
            .durationOrInfinity.limited("a duration of at least 100ms, or infinity") {
                $0.finite.map { $0 >= .milliseconds(100) } ?? true
            }, default: .at(.seconds(900)),
            doc: "A row that keeps failing this long while other rows are accepted becomes a dead letter.")
        package static let respectRetryAfter = Field(
            "respect_retry_after", .bool, default: true, doc: "Whether the server's Retry-After header sets the delay.")
        package static let maximumRetryAfter = Field(
            "max_retry_after", .duration, default: .seconds(3600), doc: "The maximum delay that Retry-After may set.")
        static let all = schedule.adding([onStatus, onNetworkError, onAuthError, respectRetryAfter, maximumRetryAfter])
        /// Without the keys that concern HTTP.
        static let schedule = FieldSet(
            "retry", [initial, maximum, multiplier, jitter, maximumAttempts, skipAfter, rowTimeout]
        ) { values, context in
            if values[initial] > values[maximum] {
                context.report(values.problem(.conflict, "\"initial\" is longer than \"max\"", at: initial))
            }
        }
    }
    package static let retry = Field(group: "retry", Retry.all, hotReload: true, doc: "When a delivery is retried.")
        .with(.plain)

    package enum Buffer {
        package static let mode = Field(
            "mode", .choice("disk", "memory"), doc: "Where rows are queued; default: disk.")
        package static let maximumBytes = Field(
            "max_bytes", .byteSize(.kilobytes(64)...(.gigabytes(1024))),
            doc: "By default, only its share of the budget limits a queue on disk, and 256MB one in memory.")
        package static let maximumAge = Field(
            "max_age",
            .durationOrInfinity.limited("a duration of at least 1s, or infinity") {
                $0.finite.map { $0 >= .seconds(1) } ?? true
            },
            doc: "Older rows expire; by default none do, or after 1h with `reply`.")
        package static let onFull = Field(
            "on_full", FieldType<FullPolicy>.choice, default: .refuse,
            doc: "`refuse` rejects QoS 1 and 2 messages, and `block` slows publishers down.")
        package static let replicate = Field(
            "replicate", FieldType<ReplicationPolicy>.choice, default: .auto,
            doc: "Whether the core nodes of a cluster replicate a disk buffer.")
        private static let common: [any ConfigField] = [
            mode, maximumBytes, maximumAge, onFull, UnsupportedField("fsync"),
            UnsupportedField("drain", accepts: "oldest_first"),
        ]
        static let all = FieldSet("buffer", common)
        static let replicable = FieldSet("buffer", common + [replicate]) { values, context in
            if values[replicate] == .always, values[mode] == "memory" {
                context.report(values.problem(.conflict, "\"replicate: always\" needs \"mode: disk\"", at: replicate))
            }
        }
    }
    /// ``memoryBuffer`` with `replicate`.
    static let replicableBuffer = Field(group: "buffer", Buffer.replicable, hotReload: true, doc: "The row queue.")
        .with(.plain)
    package static let memoryBuffer = Field(group: "buffer", Buffer.all, hotReload: true, doc: "The row queue.").with(
        .plain)

    package enum Batch {
        package static let maximumMessages = Field("max_messages", .int(1...100_000), doc: "1 disables batching.")
        package static let maximumBytes = Field(
            "max_bytes", .byteSize(.kilobytes(1)...(.gigabytes(1))), default: .megabytes(1), doc: "Maximum batch size.")
        package static let maximumWait = Field("max_wait", .duration, doc: "Maximum wait for a batch to fill.")
        package static let format = Field(
            "format", FieldType<BatchSettings.Format>.choice, default: .jsonArray, doc: "The request body format.")
        static let limits = FieldSet("batch", [maximumMessages, maximumBytes, maximumWait])
        static let all = limits.adding([format])
    }
    /// Whether the action sets a batch's size.
    static func limitsBatches(_ values: ConfigValues) -> Bool {
        values[batch].isSet(Batch.maximumMessages) || values[batch].isSet(Batch.maximumBytes)
            || values[resource].isSet(Resource.batchSize)
    }

    package static let batch = Field(group: "batch", Batch.all, hotReload: true, doc: "Several rows in one write.")
        .with(.plain)

    package enum Timeout {
        package static let connect = Field("connect", .duration, doc: "Default: the connector's connect_timeout.")
        package static let total = Field(
            "total", .duration(.milliseconds(10)...(.seconds(86_400))), default: .seconds(30), doc: "Request timeout.")
        static let all = FieldSet("timeout", [connect, total])
    }
    package static let timeout = Field(
        group: "timeout", Timeout.all, hotReload: true, doc: "How long a request may take."
    ).with(.plain)

    package enum Breaker {
        package static let failures = Field("failures", .int(0...1_000_000), default: 10, doc: "In a row; 0 disables.")
        package static let openFor = Field("open_for", .duration, default: .seconds(30), doc: "Maximum time open.")
        static let all = FieldSet("circuit_breaker", [failures, openFor])
    }
    package static let breaker = Field(
        group: "circuit_breaker", Breaker.all, hotReload: true, doc: "Backs off after repeated failures."
    ).with(.plain)

    /// EMQX's `resource_opts`.
    package enum Resource {
        package static let inflightWindow = Field(
            "inflight_window", .int(1...65535), doc: "Maximum concurrent requests.")
        package static let maximumBufferBytes = Field(
            "max_buffer_bytes", .byteSize(.kilobytes(64)...(.gigabytes(1024))), doc: "Alias of buffer.max_bytes."
        )
        package static let batchSize = Field(
            "batch_size", .int(1...100_000), doc: "Alias of batch.max_messages.")
        package static let batchTime = Field("batch_time", .duration, doc: "Alias of batch.max_wait.")
        static let all = FieldSet(
            "resource_opts",
            [
                inflightWindow, maximumBufferBytes, batchSize, batchTime,
                IgnoredField("start_after_created", because: "an enabled action always starts"),
                IgnoredField("start_timeout", because: "startup never waits"),
                Field(
                    "worker_pool_size", .int(1...1024), default: 16, noEffect: "one worker serves a sink",
                    doc: "Accepted for EMQX compatibility."),
                Field(
                    "query_mode", .choice("async", "sync"), default: "async", noEffect: "always async",
                    doc: "Accepted for EMQX compatibility."),
                Field(
                    "request_ttl", .durationOrInfinity, default: .at(.seconds(45)),
                    noEffect: "buffer.max_age and timeout apply instead", doc: "Accepted for EMQX compatibility."),
                Field(
                    "health_check_interval", .duration, default: .seconds(15), noEffect: "deliveries show the health",
                    doc: "Accepted for EMQX compatibility."),
                Field(
                    "resume_interval", .duration, default: .seconds(15), noEffect: "retry applies instead",
                    doc: "Accepted for EMQX compatibility."),
                Field(
                    "metrics_flush_interval", .duration, default: .seconds(5), noEffect: "counters are exact",
                    doc: "Accepted for EMQX compatibility."),
                IgnoredField("health_check_interval_jitter", because: "deliveries show the health"),
                IgnoredField("health_check_timeout", because: "deliveries show the health"),
                UnsupportedField("buffer_mode", accepts: "memory_only"), UnsupportedField("buffer_seg_bytes"),
            ])
    }
    package static let resource = Field(group: "resource_opts", Resource.all, hotReload: true, doc: "EMQX aliases.")
        .with(.plain)

    /// What the keys say together; for actions that have all of these fields.
    @Sendable static func check(_ values: ConfigValues, _ context: inout ReadContext) {
        let (buffer, batch, resource) = (values[memoryBuffer], values[Self.batch], values[Self.resource])
        func both(_ own: some ConfigField, _ ownValues: ConfigValues, _ other: some ConfigField, _ name: String) {
            if ownValues.isSet(own), resource.isSet(other) {
                context.report(
                    resource.problem(
                        .conflict, "\"\(other.name)\" is an alias of \"\(name)\", which is also set", at: other))
            }
        }
        both(Buffer.maximumBytes, buffer, Resource.maximumBufferBytes, "buffer.max_bytes")
        both(Batch.maximumMessages, batch, Resource.batchSize, "batch.max_messages")
        both(Batch.maximumWait, batch, Resource.batchTime, "batch.max_wait")
        if values[order] == .key, values[orderKey] == nil {
            context.report(values.problem(.missingKey, "\"order: key\" needs \"order_key\"", at: order))
        }
        if values[order] != .key, values[orderKey] != nil {
            context.report(values.problem(.conflict, "\"order_key\" needs \"order: key\"", at: orderKey))
        }
    }
}
