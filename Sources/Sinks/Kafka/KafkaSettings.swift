import ConfigSchema

/// An action's settings as librdkafka's properties.
struct KafkaSettings: Sendable {
    private typealias Connector = KafkaConnectorFields
    private typealias Action = KafkaActionFields

    let hosts: String
    let hasOneTopic: Bool
    let dispatchesByKey: Bool
    /// Whether the rows of one order key belong in one partition.
    let isOrdered: Bool
    /// They hold the password.
    private(set) var properties: [String: String]

    init(_ action: SinkConfiguration, hasOneTopic: Bool) {
        let (connector, parameters) = (action.requiredConnector, action.values[Action.parameters])
        hosts = connector[Connector.hosts].map(\.description).joined(separator: ",")
        self.hasOneTopic = hasOneTopic
        dispatchesByKey = parameters[Action.partitionStrategy] == "key_dispatch"
        isOrdered = action.values[DeliveryFields.order] != .none
        let acks = parameters[Action.requiredAcks]
        let compression = parameters[Action.compression]
        let maxBytes = "\(parameters[Action.maxBatchBytes].bytes)"
        properties = [
            "bootstrap.servers": hosts, "client.id": "sluice", "log_level": "0", "socket.nagle.disable": "true",
            "socket.keepalive.enable": "true",
            "acks": acks == "all_isr" ? "all" : acks == "none" ? "0" : "1",
            "compression.codec": compression == "no_compression" ? "none" : compression,
            "message.max.bytes": maxBytes, "batch.size": maxBytes, "receive.message.max.bytes": "1000000000",
            "topic.metadata.refresh.interval.ms": "\(Int(parameters[Action.refreshInterval] / .milliseconds(1)))",
            // Enough for a broker to create the one topic. One of several must not hold up the batch, and is retried.
            "topic.metadata.propagation.max.ms": hasOneTopic ? "3000" : "0",
            // The sink's timeout ends the whole producer. The library's would fail one record and send the next.
            "message.timeout.ms": "0",
            "linger.ms": "2", "sticky.partitioning.linger.ms": "0", "partitioner": "random",
        ]
        if acks == "all_isr" {
            // After a record has failed, no later one of its partition may be stored before its retry.
            properties["enable.idempotence"] = "true"
            properties["enable.gapless.guarantee"] = "true"
        } else {
            properties["max.in.flight"] = "1"
        }
        addSecurity(connector)
    }

    private mutating func addSecurity(_ connector: ConfigValues) {
        let tls = ClientTLSSettings(connector: connector)
        let login = Connector.credentials(connector)
        properties["security.protocol"] = (login == nil ? "" : "sasl_") + (tls.isEnabled ? "ssl" : "plaintext")
        if let login {
            properties["sasl.mechanisms"] = login[Connector.mechanism].uppercased().replacing("_", with: "-")
            properties["sasl.username"] = login[Connector.username]
            properties["sasl.password"] = login[Connector.password].revealed
        }
        guard tls.isEnabled else { return }
        properties["enable.ssl.certificate.verification"] = "\(tls.verifies)"
        properties["ssl.endpoint.identification.algorithm"] = tls.verifies ? "https" : "none"
        properties["ssl.ca.location"] = tls.caCertificateFile
        properties["ssl.certificate.location"] = tls.certificateFile
        properties["ssl.key.location"] = tls.keyFile
    }
}
