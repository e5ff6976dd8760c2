import CKafka
import ConfigSchema

/// `connectors.kafka_producer.<name>`. [EMQX kafka connector]
enum KafkaConnectorFields {
    static let hosts = Field(
        "bootstrap_hosts", .bootstrapHosts, .required, hotReload: true,
        doc: "host:port, separated by commas; the default port is 9092."
    ).with(.plain, .destination)
    static let connectTimeout = ConnectorFields.connectTimeout(default: 5)

    static let mechanism = Field(
        "mechanism", .choice("plain", "scram_sha_256", "scram_sha_512"), .required, doc: "The SASL mechanism.")
    static let username = Field("username", .nonEmptyString, .required, doc: "The user name.")
    static let password = Field("password", .secret, .required, doc: "The user's password.")
    private static let login = FieldSet("authentication", [mechanism, username, password]) { values, context in
        // [confluentinc/librdkafka#4895]
        guard values[mechanism] != "plain", rd_kafka_version() < 0x0206_0100 else { return }
        context.report(
            values.problem(
                .notSupported,
                "Kafka 4 refuses SCRAM from librdkafka \(String(cString: rd_kafka_version_str())), which this machine has",
                severity: .warning, hint: "for Kafka 4, install librdkafka 2.6.1 or later, or use plain with ssl",
                at: mechanism))
    }
    static let authentication = Field(
        "authentication", .either(.object(login), whenKind: .mapping, or: .choice("none")), hotReload: true,
        doc: "`none`, or the SASL credentials.")

    static let all = FieldSet(
        "connectors.kafka_producer",
        [hosts, connectTimeout, authentication] + ConnectorFields.common
            + ["min_metadata_refresh_interval", "metadata_request_timeout", "socket_opts"].map {
                IgnoredField($0, because: "librdkafka controls it")
            } + [
                IgnoredField("health_check_topic", because: "deliveries show the health"),
                IgnoredField("allow_auto_topic_creation", because: "the brokers' setting applies"),
            ]
    ) { values, context in
        ConnectorFields.checkTLS(
            values, authority: values[hosts][0].description, isSecure: ClientTLSSettings(connector: values).isEnabled,
            &context)
    }

    /// Nil without SASL.
    static func credentials(_ connector: ConfigValues) -> ConfigValues? {
        if case .first(let values) = connector[authentication] { values } else { nil }
    }
}

/// `actions.kafka_producer.<name>`. [EMQX kafka action]
enum KafkaActionFields {
    static let topic = Field(
        "topic",
        FieldType.nonEmptyString.limited("a topic of letters, digits, \".\", \"_\" and \"-\", or a template") { text in
            let literal = text.replacing(/\$\{[^}]*\}/, with: "x")
            return Array(literal.utf8).withUnsafeBytes(KafkaRenderer.isTopic)
        }, .required, hotReload: true, doc: "Template."
    ).with(.plain)

    static let key = Field("key", .string, default: "${.clientid}", doc: "The key template; empty means no key.")
    static let value = Field(
        "value", .any, doc: "A text template, or a mapping or list that becomes JSON; defaults to the whole row.")
    static let timestamp = Field(
        "timestamp", .string, default: "${.timestamp}", doc: "A template, in milliseconds; defaults to the event time.")
    static let message = Field(
        group: "message", FieldSet("message", [key, value, timestamp]), hotReload: true, doc: "The record."
    ).with(.hidden, .prominent)

    static let partitionStrategy = Field(
        "partition_strategy", .choice("key_dispatch", "random"), default: "key_dispatch", hotReload: true,
        doc: "Defaults to key_dispatch, unlike EMQX, because Kafka keeps order only within a partition.")
    static let requiredAcks = Field(
        "required_acks", .choice("all_isr", "leader_only", "none"), default: "all_isr", hotReload: true,
        doc: "Which replicas must acknowledge a record.")
    static let compression = Field(
        "compression", .choice("no_compression", "gzip", "snappy", "lz4", "zstd"), default: "no_compression",
        hotReload: true, doc: "Compression of record batches.")
    static let maxBatchBytes = Field(
        "max_batch_bytes", .byteSize(.kilobytes(1)...(.megabytes(900))), default: .kilobytes(896), hotReload: true,
        doc: "Maximum size of one partition's batch, and so of one record.")
    static let refreshInterval = Field(
        "partition_count_refresh_interval", .durationOrSeconds(.seconds(1)...(.seconds(3600))), default: .seconds(60),
        hotReload: true, doc: "How soon new partitions are used."
    ).with(.hidden)

    static let headers = Field(
        "kafka_headers",
        FieldType.string.limited("one placeholder, such as ${pub_props}") {
            $0.isEmpty || $0.wholeMatch(of: /\$\{[\w.]*\}/) != nil
        }, default: "", hotReload: true, doc: "A placeholder for an object, whose members become headers.")
    static let headerKey = Field("kafka_ext_header_key", .nonEmptyString, .required, doc: "Template.")
    static let headerValue = Field("kafka_ext_header_value", .string, .required, doc: "Template.")
    static let extraHeaders = Field(
        "kafka_ext_headers", .list(.object(FieldSet("kafka_ext_headers", [headerKey, headerValue]))), default: [],
        hotReload: true, doc: "Additional headers."
    ).with(.hidden)
    static let headerEncoding = Field(
        "kafka_header_value_encode_mode", .choice("none", "json"), default: "none", hotReload: true,
        doc: "With json, text values are quoted too."
    ).with(.hidden)

    private static let record = FieldSet(
        "parameters",
        [
            topic, message, partitionStrategy, requiredAcks, compression, maxBatchBytes, refreshInterval, headers,
            extraHeaders, headerEncoding, UnsupportedField("partitions_limit", accepts: "all_partitions"),
            IgnoredField("buffer", because: "the action's own buffer holds the rows").with(.plain),
        ]
            + ["max_inflight", "max_linger_time", "max_linger_bytes", "query_mode", "sync_query_timeout"].map {
                IgnoredField($0, because: "the action's batch applies instead").with(.plain)
            }
    ) { values, context in
        guard values[requiredAcks] != "all_isr" else { return }
        context.report(
            values.problem(
                .conflict, "with \(values[requiredAcks]), Kafka can lose records that have left the queue",
                severity: .warning, hint: "use all_isr", at: requiredAcks))
    }
    static let parameters = Field(group: "parameters", record, aliases: ["kafka"], hotReload: true, doc: "The records.")
    static let all = ServerFields.action("kafka_producer", [parameters])
}

extension FieldType where Value == [ServerAddress] {
    fileprivate static var bootstrapHosts: FieldType {
        let line = FieldType.scalar("hosts such as kafka1:9092,kafka2:9092") { text, _ in
            let parts = text.split { $0 == "," || $0.isWhitespace }
            let hosts = parts.compactMap { ServerAddress(String($0), defaultPort: 9092) }
            return hosts.count == parts.count ? hosts : nil
        }
        let lines = FieldType<[[ServerAddress]]>.list(line)
        return FieldType(line.expectation) { node, context in lines.read(node, &context).map { Array($0.joined()) } }
            .shaped(lines.shape).limited("at least one host") { !$0.isEmpty }
    }
}
