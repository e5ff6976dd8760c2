import Buffers
import ConfigSchema
import RowQueue

/// An action's settings as librdkafka's properties.
struct KafkaSettings: Sendable {
    private typealias Connector = KafkaConnectorFields
    private typealias Action = KafkaActionFields

    let hosts: String
    let hasOneTopic: Bool
    let dispatchesByKey: Bool
    /// Whether the rows of one order key belong in one partition.
    let isOrdered: Bool
    /// Whether to ask for a producer id, with which a broker recognizes a request that is sent again.
    let prefersIdempotence: Bool
    let expectsAnswers: Bool
    let maxBatchBytes: Int
    /// They hold the password.
    private var properties: [String: String]
    private var usesSystemAuthorities = false

    init(_ action: SinkConfiguration, hasOneTopic: Bool) {
        let (connector, parameters) = (action.requiredConnector, action.values[Action.parameters])
        hosts = connector[Connector.hosts].map(\.description).joined(separator: ",")
        self.hasOneTopic = hasOneTopic
        dispatchesByKey = parameters[Action.partitionStrategy] == "key_dispatch"
        isOrdered = action.values[DeliveryFields.order] != .none
        let acks = parameters[Action.requiredAcks]
        prefersIdempotence = acks == "all_isr"
        expectsAnswers = acks != "none"
        maxBatchBytes = Int(parameters[Action.maxBatchBytes].bytes)
        let compression = parameters[Action.compression]
        let connectTimeout =
            action.values[DeliveryFields.timeout][DeliveryFields.Timeout.connect] ?? connector[Connector.connectTimeout]
        properties = [
            "bootstrap.servers": hosts, "client.id": "sluice", "log_level": "0", "socket.nagle.disable": "true",
            "socket.keepalive.enable": "true",
            "acks": acks == "all_isr" ? "all" : acks == "none" ? "0" : "1",
            "compression.codec": compression == "no_compression" ? "none" : compression,
            // The writer cuts the requests, and the library must not cut them again.
            "message.max.bytes": "1000000000", "batch.size": "1000000000", "batch.num.messages": "1000000",
            "queue.buffering.max.messages": "10000000", "receive.message.max.bytes": "1000000000",
            "topic.metadata.refresh.interval.ms": Self.milliseconds(parameters[Action.refreshInterval]),
            // The known leaders stay in use while a broker that hangs has the request for new metadata.
            "metadata.max.age.ms": "86400000",
            // Enough for a broker to create the one topic. One of several must not hold up the batch, and is retried.
            "topic.metadata.propagation.max.ms": hasOneTopic ? "3000" : "0",
            // The library's timeouts take no account of moving bytes, so they are off or at their maximum.
            "message.timeout.ms": "0", "socket.timeout.ms": "300000",
            "socket.connection.setup.timeout.ms": Self.milliseconds(
                min(max(connectTimeout, .seconds(1)), .seconds(300))),
            // A connection to each broker tells the failure of one from that of all.
            "enable.sparse.connections": "false", "reconnect.backoff.max.ms": "2000",
            "linger.ms": "2", "sticky.partitioning.linger.ms": "0", "partitioner": "random",
        ]
        addSecurity(connector)
    }

    func properties(isIdempotent: Bool) throws(SinkFailure) -> [String: String] {
        var properties = properties
        if usesSystemAuthorities {
            do { properties["ssl.ca.location"] = try SystemAuthorities.file() } catch {
                throw SinkFailure(error.description)
            }
        }
        // The library reports a broker's error only after its own retries, which can store records twice without an id.
        return properties.merging(["enable.idempotence": "\(isIdempotent)", "retries": isIdempotent ? "2" : "0"]) { $1 }
    }

    private static func milliseconds(_ time: Duration) -> String { "\(Int(time / .milliseconds(1)))" }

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
        usesSystemAuthorities = tls.verifies && tls.caCertificateFile == nil
        properties["ssl.certificate.location"] = tls.certificateFile
        properties["ssl.key.location"] = tls.keyFile
    }
}
