package struct ListenerSettings: Sendable {
    package enum Kind: String, Sendable, CaseIterable {
        case tcp, ssl, ws, wss

        package var usesTLS: Bool { self == .ssl || self == .wss }
        package var usesWebSocket: Bool { self == .ws || self == .wss }
    }

    package enum Transport: String, Sendable, CaseIterable { case epoll, nio }

    /// Whether the authenticators are asked about a listener's clients. [EMQX enable_authn]
    package enum ListenerAuthentication: String, Sendable, CaseIterable {
        case on = "true"
        case off = "false"
        /// Clients without credentials are refused before anybody is asked.
        case quickDeny = "quick_deny_anonymous"
    }

    package var kind: Kind
    package var name: String
    package var bind: BindAddress
    package var authentication: ListenerAuthentication
    package var maximumConnections: Limit<Int>
    package var maximumConnectionsPerAddress: Limit<Int>
    package var transport: Transport
    package var proxy: ProxySettings
    package var rates: RateSettings
    /// By which clients are sent here from other nodes; `none` for nothing, nil for where it listens.
    package var serverReference: String?
    package var tcp: TCPSettings
    /// There for `ssl` and `wss`.
    package var tls: TLSSettings?
    /// There for `ws` and `wss`.
    package var webSocket: WebSocketSettings?
    /// Nil: the root's `allow_anonymous` decides.
    let allowsAnonymous: Bool?
    /// Where problems with the address are reported.
    let bindNode: YAMLNode?

    /// `tcp:default`, as in EMQX's commands.
    package var id: String { "\(kind.rawValue):\(name)" }

    private static let enable = Field("enable", .bool, default: true, aliases: ["enabled"], doc: "Whether it listens.")

    /// The enabled listeners.
    static func all(_ keys: KeySection) -> [ListenerSettings] {
        let kinds: [(Kind, String)] = [
            (.tcp, "MQTT over TCP."), (.ssl, "MQTT over TLS."), (.ws, "MQTT over WebSocket."),
            (.wss, "MQTT over WebSocket over TLS."),
        ]
        let listeners = kinds.flatMap { kind, doc in
            keys.map(kind.rawValue, doc: doc, skipping: { !$0[enable] }, of: { ListenerSettings(kind, $0, $1) })
        }
        keys.accept(UnsupportedField("quic"))
        return listeners
    }

    private init(_ kind: Kind, _ name: String, _ keys: KeySection) {
        self.kind = kind
        self.name = name
        let address = Field(
            "bind", .bindAddress, .required,
            doc: "A port (all addresses) or address:port, 0 lets the system choose; or `unix:` and a path: mode 0660.")
        bind = keys.declare(address, placeholder: BindAddress(host: "", port: 0))
        bindNode = keys.values?.node(address)
        keys.accept(Self.enable)
        maximumConnections = keys.declare(
            "max_connections", .intOrInfinity(1...Int.max), default: .infinity, doc: "More are refused.")
        maximumConnectionsPerAddress = keys.declare(
            "max_connections_per_address", .intOrInfinity(1...Int.max), default: .infinity, emqx: .absent,
            doc:
                "From one IPv4 address or one IPv6 network of 64 bits; more are closed at once. Behind a trusted proxy the address "
                + "that it names counts.")
        keys.accept(
            Field(
                "acceptors", .int(1...65535), default: 16, noEffect: "the number of shards decides",
                doc: "Read for EMQX's files."))
        tcp = TCPSettings(keys.group("tcp_options", doc: "The sockets."))
        keys.accept(UnsupportedField("mountpoint", accepts: ""), UnsupportedField("zone", accepts: "default"))
        proxy = ProxySettings(keys)
        keys.accept(UnsupportedField("access_rules", accepts: #"["allow all"]"#))
        authentication = keys.declare(
            "enable_authn", FieldType<ListenerAuthentication>.choice, default: .on,
            doc:
                "Whether the authenticators are asked; quick_deny_anonymous refuses clients without credentials at once."
        )
        allowsAnonymous = keys.declare(
            "allow_anonymous", .bool, emqx: .absent, doc: "As the root's key, for this listener.")
        rates = RateSettings(keys)
        serverReference = keys.declare(
            "server_reference", .nonEmptyString,
            doc:
                "`host:port` at which clients find this listener, told to those whom another node sends here (MQTT 5's Server "
                + "Reference); `none` tells nothing, for nodes behind a load balancer. By default where it listens, with the host of "
                + "`node.name` where that is every address; nothing with `proxy_protocol: on`.")
        transport =
            kind != .tcp
            ? .nio
            : keys.declare(
                "transport", FieldType<Transport>.choice, default: .epoll, emqx: .absent, doc: "What moves the bytes.")
        tls = kind.usesTLS ? TLSSettings(keys.group("ssl_options", doc: "Certificates.")) : nil
        webSocket = kind.usesWebSocket ? WebSocketSettings(keys.group("websocket", doc: "The upgrade.")) : nil
    }
}

/// Who may speak for a client's address.
package struct ProxySettings: Sendable {
    package enum Mode: String, Sendable { case off, on, auto }

    package var mode: Mode
    /// From the accept to the end of the header.
    package var timeout: Duration
    package var trustedAddresses: [AddressRange]

    init(_ keys: KeySection) {
        mode = keys.declare(
            "proxy_protocol",
            FieldType<Mode>.scalar("auto, on or off", show: { $0.rawValue }) { text, _ in
                switch text {
                case "true": .on
                case "false": .off
                default: ProxySettings.Mode(rawValue: text)
                }
            }, default: .off,
            doc:
                "Whether connections begin with a PROXY header, version 1 or 2: `on` (or `true`) all of them, `auto` as "
                + "they like, `off` (or `false`) none.")
        timeout = keys.declare(
            "proxy_protocol_timeout", .duration(.milliseconds(100) ... .seconds(600)), default: .seconds(3),
            doc: "For the header to arrive.")
        let loopback = ["127.0.0.0/8", "::1/128"].compactMap { AddressRange($0) }
        trustedAddresses = keys.declare(
            "proxy_trusted_addresses", .list(.addressRange), default: loopback, emqx: .absent,
            doc: "Whose PROXY headers and X-Forwarded-For count; unix sockets always do.")
    }
}

/// What a listener takes in a time: connections in all, messages and bytes of each client.
package struct RateSettings: Sendable {
    /// What is taken from clients.
    package struct Receiving: Sendable {
        package var messages: Limit<Rate>
        package var bytes: Limit<Rate>
    }

    package var connections: Limit<Rate>
    /// From each client.
    package var client: Receiving
    /// From all of a listener together.
    package var total: Receiving

    init(_ keys: KeySection) {
        connections = keys.declare(
            "max_conn_rate", .rate, default: .infinity, doc: "Connections accepted; more wait in the backlog.")
        client = Receiving(
            messages: keys.declare(
                "messages_rate", .rate, default: .infinity,
                doc: "Messages taken from each client; it isn't read from while it is ahead."),
            bytes: keys.declare(
                "bytes_rate", .byteRate, default: .infinity,
                doc: "Bytes taken from each client; it isn't read from while it is ahead."))
        total = Receiving(
            messages: keys.declare(
                "total_messages_rate", .rate, default: .infinity, emqx: .absent,
                doc: "Messages taken from all clients of the listener together; none is read from while they are ahead."
            ),
            bytes: keys.declare(
                "total_bytes_rate", .byteRate, default: .infinity, emqx: .absent,
                doc: "Bytes taken from all clients of the listener together; none is read from while they are ahead."))
    }
}
