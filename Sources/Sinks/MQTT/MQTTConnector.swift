package import ConfigSchema
package import MQTTClient
import MQTTCodec
package import RowQueue

/// `connectors.mqtt.<name>`: another broker. [EMQX mqtt connector]
package struct MQTTConnector: Sendable {
    package let endpoint: Endpoint
    package let connectTimeout: Duration
    package let maxInflight: Int
    /// As written; nil if it is not.
    package let bridgeMode: Bool?
    /// Where the client id of its actions and sources is written.
    let clientIDNode: YAMLNode?
    let maxPacketSize: Int
    /// Whether it tries MQTT 5 first, and uses the version of ``connect`` only at a broker without it.
    package let negotiatesVersion: Bool
    /// Without a client id.
    let connect: ConnectPacket
    let password: SecretString?
    private let prefix: String

    package init(_ values: ConfigValues) {
        var endpoint = MQTTTransportFields.endpoint(values)
        endpoint.onlinePayload = MQTTWillFields.onlinePayload(values)
        self.endpoint = endpoint
        connectTimeout = values[Self.connectTimeoutField]
        maxInflight = values[Self.maxInflightField]
        bridgeMode = values[Self.bridgeModeField]
        clientIDNode = Self.clientIDNode(in: values)
        maxPacketSize = values[Self.maxPacketSizeField].bytes
        password = values[Self.passwordField].flatMap { $0.isEmpty ? nil : $0 }
        prefix = values[Self.prefixField].isEmpty ? "sluice" : values[Self.prefixField]
        negotiatesVersion = values[Self.version] == "auto"
        let version: ProtocolVersion = ["v3": .v31, "v5": .v5][values[Self.version]] ?? .v311
        var connect = ConnectPacket(
            version: version, clientID: "", cleanStart: values[Self.cleanStart],
            keepAlive: UInt16(values[Self.keepAlive].components.seconds),
            username: values[Self.username].flatMap { $0.isEmpty ? nil : $0 },
            password: password.map { Array($0.revealed.utf8) }, will: MQTTWillFields.message(values))
        connect.isBridge = bridgeMode == true && version != .v5
        self.connect = connect
    }

    /// The version with which each attempt to connect begins.
    var firstVersion: ProtocolVersion { negotiatesVersion ? .v5 : connect.version }

    /// Equal for connectors that name the same broker.
    package var broker: String {
        let host = endpoint.host.lowercased()
        let path = endpoint.scheme.usesWebSocket ? endpoint.path.prefix { $0 != "?" } : ""
        return "\(["localhost", "::1"].contains(host) ? "127.0.0.1" : host):\(endpoint.port)\(path)"
    }

    /// Its broker and topic; nil without a will.
    package var willAddress: String? { connect.will.map { "\(broker) \($0.topic)" } }

    /// Names the session of a client id.
    package func session(of clientID: String) -> String { "\(broker) \(clientID)" }

    /// Whether its actions and sources can use a connection of the other.
    package func canUse(_ other: MQTTConnector) -> Bool {
        var route = endpoint
        // `broker` compares the hosts.
        route.host = other.endpoint.host
        if connect.will == nil { route.onlinePayload = other.endpoint.onlinePayload }
        return broker == other.broker && route == other.endpoint && connect.version == other.connect.version
            && connect.username == other.connect.username && connect.password == other.connect.password
            && (connect.will == nil || connect.will == other.connect.will)
    }

    /// Whether its sources can continue a session of the other's sources.
    package func canShareSession(of other: MQTTConnector) -> Bool {
        canUse(other) && connect.cleanStart == other.connect.cleanStart
    }

    /// - Parameter values: of a connector, an action or a source.
    static func clientIDNode(in values: ConfigValues) -> YAMLNode? {
        values[clientID]?.isEmpty == false ? values.node(clientID) : nil
    }

    /// The PEM file that it presents to the broker.
    package var clientCertificateFile: String? { endpoint.scheme.usesTLS ? endpoint.certificateFile : nil }

    static func shownURL(_ values: ConfigValues) -> String { MQTTTransportFields.shownURL(values) }

    /// What depends on the node.
    package func check() throws(SinkFailure) {
        guard endpoint.scheme.usesTLS, let problem = BackgroundClient.problem(with: endpoint) else { return }
        throw SinkFailure(problem)
    }

    /// - Parameter instance: tells apart the sites that run the same rules against one broker.
    func clientID(_ name: String, instance: UInt32) -> String {
        "\(prefix):\(name.replacing("~", with: "-")):\(String(instance, radix: 16))"
    }

    // MARK: Keys

    static let server = MQTTTransportFields.server
    static let username = Field("username", .mqttString, hotReload: true, doc: "The user name.").with(.prominent)
    private static let passwordField = Field(
        "password", FieldType.secret.limited("at most 65535 bytes") { $0.revealed.utf8.count <= 65_535 },
        hotReload: true,
        doc: "The user's password.")
    static let version = Field(
        "proto_ver", .choice("auto", "v3", "v4", "v5"), default: "auto", hotReload: true,
        doc:
            "auto uses v5, or v4 (MQTT 3.1.1) at a broker without it. Only with v5 can a broker refuse a single message."
    )
    private static let prefixField = Field(
        "clientid_prefix", .mqttString, default: "sluice", hotReload: true, doc: "The prefix of the client ids.")
    private static let keepAlive = Field(
        "keepalive", .durationOrSeconds(.zero...(.seconds(65_535))), default: .seconds(160), hotReload: true,
        doc: "The keep alive interval; 0 disables it.")
    private static let maxInflightField = Field(
        "max_inflight", .int(1...65_535), default: 32, hotReload: true,
        doc: "Maximum in-flight messages per connection; before v5 at most 20 with QoS 2.")
    private static let maxPacketSizeField = Field(
        "max_packet_size", .byteSize(ByteSize(bytes: 64)...(.megabytes(256))), default: .megabytes(256),
        hotReload: true,
        doc: "The broker's limit. A larger message is not sent, and becomes a dead letter."
    ).with(.hidden)
    private static let bridgeModeField = Field(
        "bridge_mode", .bool, hotReload: true,
        doc: "Announces a bridge in v3 and v4, as Mosquitto does. By default it is tried if a source needs it.")
    static let cleanStart = Field(
        "clean_start", .bool, default: false, hotReload: true,
        doc: "For sources. Defaults to false, unlike EMQX, so that the broker queues messages during a failover.")
    private static let connectTimeoutField = ConnectorFields.connectTimeout(default: 10)

    static let fields = FieldSet(
        "connectors.mqtt",
        [
            server, username, passwordField, version, prefixField, keepAlive, maxInflightField, bridgeModeField,
            cleanStart, clientID, maxPacketSizeField,
            connectTimeoutField, MQTTWillFields.will, MQTTTransportFields.proxy, MQTTTransportFields.tls,
            ServerFields.poolSize,
            IgnoredField("retry_interval", because: "messages are sent again on a new connection"),
            IgnoredField("reconnect_interval", because: "retry applies"), IgnoredField("mode", because: "it is fixed"),
            UnsupportedField("static_clientids", instead: "set clientid"),
        ] + ConnectorFields.common.filter { $0.name != MQTTTransportFields.tls.name }
    ) { values, context in
        MQTTTransportFields.check(values, &context)
        // [MQTT3-3.1.2-22]
        if values[passwordField]?.isEmpty == false, values[username] ?? "" == "", values[version] != "v5" {
            context.report(values.problem(.missingKey, "a password needs \"username\"", at: passwordField))
        }
    }

    static let clientID = Field(
        "clientid", .mqttString, hotReload: true,
        doc: "A fixed client id. Actions and sources with the same one share a connection.")
}

extension FieldType where Value == String {
    fileprivate static var mqttString: FieldType {
        FieldType.string.limited("a string of at most 1024 bytes") { $0.utf8.count <= 1024 && !$0.utf8.contains(0) }
    }
}
