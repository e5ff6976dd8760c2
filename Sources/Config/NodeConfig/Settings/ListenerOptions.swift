package import Access
package import ConfigSchema

/// One listener, in the units that the accept and socket code uses. [EMQX configuration: listeners]
package struct ListenerOptions: Sendable {
    package enum Kind: String, Sendable, CaseIterable {
        case tcp, ssl, ws, wss

        fileprivate var usesTLS: Bool { self == .ssl || self == .wss }
        fileprivate var usesWebSocket: Bool { self == .ws || self == .wss }
    }

    package enum ProxyMode: String, Sendable { case off, on, auto }

    /// Whether the authenticators are asked. [EMQX enable_authn]
    package enum Authentication: String, Sendable, CaseIterable {
        case on = "true"
        case off = "false"
        /// Clients without credentials are refused before any authenticator is asked.
        case quickDeny = "quick_deny_anonymous"
    }

    /// The Server Reference that another node gives to clients when it redirects them here.
    package enum Reference: Sendable, Equatable {
        /// The listener's address.
        case automatic
        case fixed(String)
        /// None: clients connect through a proxy.
        case hidden
    }

    /// The web pages that may open a WebSocket.
    package enum Origins: Sendable {
        case all
        /// Only loopback origins pass while the listener is open only because it is bound to loopback.
        case automatic
        /// The origins are in lower case.
        case listed([String], allowsMissing: Bool)
    }

    /// Seconds until the first probe, seconds between probes, and their number.
    package typealias KeepAlive = (idle: Int, interval: Int, probes: Int)

    private enum Transport: String, Sendable, CaseIterable { case epoll, nio }

    package var kind: Kind
    package var name: String
    package var bind: BindAddress
    package var isIPv6Only: Bool
    package var maxConnections: Int
    package var maxConnectionsPerAddress: Int

    package var backlog: Int
    package var noDelay: Bool
    /// Unsent bytes above which messages stay in the client's session.
    package var highWaterMark: Int
    package var receiveBuffer: Int?
    package var sendBuffer: Int?
    package var keepAlive: KeepAlive?
    /// Milliseconds; `.max` for none.
    package var sendTimeout: Int64

    package var proxyMode: ProxyMode
    /// Milliseconds.
    package var proxyTimeout: Int64
    package var trustedAddresses: [AddressRange]
    package var authentication: Authentication
    /// Asked instead of the node's, unless empty.
    let authenticators: [AuthenticatorSettings]
    package private(set) var mountpoint: Mountpoint?
    /// Nil: the root's `allow_anonymous` decides.
    let allowsAnonymous: Bool?
    package var connectionRate: TokenRate?
    /// Of each client.
    package var clientRates: ReceiveRates
    /// Of all clients together.
    package var totalRates: ReceiveRates
    package var reference: Reference
    package let publicEndpoint: PublicEndpoint
    package var tls: TLSOptions?

    package var webSocketPath: String
    package var failsWithoutSubprotocol: Bool
    package var subprotocols: [String]
    package var maxFrameSize: Int
    package var origins: Origins
    /// Milliseconds; `.max` for none.
    package var webSocketIdleTimeout: Int64
    /// Lower case, like ``portHeader``.
    package var addressHeader: String
    package var portHeader: String

    /// Where problems with the address are reported.
    let bindNode: YAMLNode?

    /// `tcp:default`, as in EMQX's commands.
    package var id: String { "\(kind.rawValue):\(name)" }
    package var host: String { bind.host }
    package var port: Int { bind.port }
    /// Of a unix socket, instead of host and port.
    package var path: String? { bind.path }

    /// A listener with every other key at its default, and without certificates.
    package init(kind: Kind, name: String, host: String, port: Int) {
        self.init(kind, name, KeySection(), .builtIn)
        bind = BindAddress(host: host, port: port)
        tls = nil
    }

    /// Whether only one of them can listen.
    func conflicts(with other: ListenerOptions) -> Bool {
        let areApart = bind.isIPv6 != other.bind.isIPv6 && (bind.isIPv6 ? isIPv6Only : other.isIPv6Only)
        return bind.overlaps(other.bind) && !areApart
    }

    private static let enable = Field("enable", .bool, default: true, aliases: ["enabled"], doc: "Whether it listens.")

    /// The enabled listeners.
    static func all(_ keys: KeySection, catalogue: AccessCatalogue) -> [ListenerOptions] {
        let kinds: [(Kind, String)] = [
            (.tcp, "MQTT over TCP."), (.ssl, "MQTT over TLS."), (.ws, "MQTT over WebSocket."),
            (.wss, "MQTT over WebSocket over TLS."),
        ]
        let listeners = kinds.flatMap { kind, doc in
            keys.map(
                kind.rawValue, doc: doc, skipping: { !$0[enable] }, of: { ListenerOptions(kind, $0, $1, catalogue) })
        }
        keys.accept(UnsupportedField("quic"))
        return listeners
    }

    private init(_ kind: Kind, _ name: String, _ keys: KeySection, _ catalogue: AccessCatalogue) {
        self.kind = kind
        self.name = name
        let address = Field(
            "bind", .bindAddress, .required,
            doc: "A port (all addresses), address:port (port 0 picks a free one), or `unix:` and a path (mode 0660).")
        bind = keys.declare(address, placeholder: BindAddress(host: "", port: 0))
        bindNode = keys.values?.node(address)
        keys.accept(Self.enable)
        isIPv6Only = keys.declare(
            "ipv6_only", .bool, default: false, emqx: .absent,
            doc: "Whether `[::]` leaves the port's IPv4 addresses to another listener.")
        maxConnections = keys.declare(
            "max_connections", .intOrInfinity(1...Int.max), default: .infinity, doc: "Further connections are refused."
        ).count(or: .max)
        maxConnectionsPerAddress = keys.declare(
            "max_connections_per_address", .intOrInfinity(1...Int.max), default: .infinity, emqx: .absent,
            doc:
                "The limit per IPv4 address or IPv6 /64 network; further connections are closed at once. Behind a trusted proxy, "
                + "the client address that the proxy reports is used."
        ).count(or: .max)
        keys.accept(
            Field(
                "acceptors", .int(1...65535), default: 16, noEffect: "it follows from the number of shards",
                doc: "Accepted for EMQX compatibility."))

        let tcp = keys.group("tcp_options", doc: "Socket options.")
        backlog = tcp.declare("backlog", .int(1...65535), default: 1024, doc: "Length of the accept queue.")
        noDelay = tcp.declare("nodelay", .bool, default: true, doc: "TCP_NODELAY.")
        highWaterMark =
            tcp.declare(
                "high_watermark", .byteSize(.kilobytes(4)...(.gigabytes(1))), default: .megabytes(1),
                doc: "A connection with more unsent bytes than this is considered slow."
            ).bytes
        receiveBuffer = tcp.declare("recbuf", .byteSize, doc: "SO_RCVBUF.")?.bytes
        sendBuffer = tcp.declare("sndbuf", .byteSize, doc: "SO_SNDBUF.")?.bytes
        keepAlive = tcp.declare(
            "keepalive", Self.keepAliveType, default: (300, 30, 4),
            doc: "TCP keepalive probes, which detect dead clients that have no MQTT keep alive.")
        sendTimeout = tcp.declare(
            "send_timeout", .durationOrInfinity, default: .at(.seconds(15)),
            doc: "A client that reads none of its pending data for this long is disconnected."
        ).milliseconds(or: .max)
        tcp.accept(
            UnsupportedField("send_timeout_close", accepts: "true"), UnsupportedField("nolinger", accepts: "false"),
            UnsupportedField("reuseaddr", accepts: "true"),
            Field(
                "active_n", .int, default: 100, noEffect: "reading is limited by bytes",
                doc: "Accepted for EMQX compatibility."),
            Field(
                "buffer", .byteSize, default: .kilobytes(4), noEffect: "buffers belong to the shard",
                doc: "Accepted for EMQX compatibility."))

        mountpoint = keys.declare(
            "mountpoint", Mountpoint.fieldType,
            doc:
                "A prefix for its clients' topics and filters; may use `${clientid}`, `${username}` and `${client_attrs.NAME}`."
        ).flatMap { $0.isEmpty ? nil : $0 }
        let allowsEmptyMountpoint = keys.declare(
            "allow_empty_mountpoint", .bool, default: false, emqx: .absent,
            doc:
                "Accepts a client that lacks a value of its `mountpoint`, or whose whole `mountpoint` is an empty attribute."
        )
        mountpoint?.allowsEmpty = allowsEmptyMountpoint
        keys.accept(UnsupportedField("zone", accepts: "default"))
        proxyMode = keys.declare(
            "proxy_protocol", Self.proxyModeType, default: .off,
            doc:
                "Whether connections begin with a PROXY header, version 1 or 2: required with `on` (or `true`), "
                + "optional with `auto`, refused with `off` (or `false`).")
        proxyTimeout =
            keys.declare(
                "proxy_protocol_timeout", .duration(.milliseconds(100) ... .seconds(600)), default: .seconds(3),
                doc: "Timeout for receiving the PROXY header."
            ).inMilliseconds
        let loopback = ["127.0.0.0/8", "::1/128"].compactMap { AddressRange($0) }
        trustedAddresses = keys.declare(
            "proxy_trusted_addresses", .list(.addressRange), default: loopback, emqx: .absent,
            doc: "Addresses whose PROXY headers and X-Forwarded-For are trusted; unix sockets always are.")
        keys.accept(UnsupportedField("access_rules", accepts: #"["allow all"]"#))
        authentication = keys.declare(
            "enable_authn", FieldType<Authentication>.choice, default: .on,
            doc:
                "Whether clients are authenticated; quick_deny_anonymous refuses clients without credentials at once."
        )
        authenticators = catalogue.authenticators.list(keys, doc: "Replaces the root key for this listener.")
        allowsAnonymous = keys.declare(
            "allow_anonymous", .bool, emqx: .absent, doc: "Overrides the root key for this listener.")
        connectionRate = TokenRate(
            keys.declare(
                "max_conn_rate", FieldType.rate.perSecondByDefault, default: .infinity,
                doc: "The rate at which connections are accepted; the rest wait in the backlog."))
        clientRates = ReceiveRates(
            messages: keys.declare(
                "messages_rate", FieldType.rate.perSecondByDefault, default: .infinity,
                doc: "Inbound message rate per client; reading pauses while it is exceeded."),
            bytes: keys.declare(
                "bytes_rate", FieldType.byteRate.perSecondByDefault, default: .infinity,
                doc: "Inbound byte rate per client; reading pauses while it is exceeded."))
        totalRates = ReceiveRates(
            messages: keys.declare(
                "total_messages_rate", .rate, default: .infinity, emqx: .absent,
                doc: "Inbound message rate of the whole listener; reading from all clients pauses while it is exceeded."
            ),
            bytes: keys.declare(
                "total_bytes_rate", .byteRate, default: .infinity, emqx: .absent,
                doc: "Inbound byte rate of the whole listener; reading from all clients pauses while it is exceeded."))
        let serverReference: String? = keys.declare(
            "server_reference", .nonEmptyString, emqx: .absent,
            doc:
                "This listener's `host:port`, sent to clients that another node redirects here (MQTT 5's Server "
                + "Reference); `none` sends nothing, for nodes behind a load balancer. The default is the bind address, with the host of "
                + "`node.name` if it binds all addresses, or none with `proxy_protocol: on`.")
        reference =
            switch serverReference {
            case "none": .hidden
            case let text?: .fixed(text)
            // Clients that come without the proxy would be refused.
            case nil: proxyMode == .on ? .hidden : .automatic
            }
        publicEndpoint = PublicEndpoint(keys)
        if kind == .tcp {
            _ = keys.declare(
                "transport", FieldType<Transport>.choice, default: .epoll, emqx: .absent, doc: "Has no effect.")
        }
        tls = kind.usesTLS ? TLSOptions(keys.group("ssl_options", doc: "Certificates.")) : nil

        // A detached section gives the other kinds the defaults, and none of these keys.
        let webSocket = kind.usesWebSocket ? keys.group("websocket", doc: "WebSocket options.") : KeySection()
        webSocketPath = webSocket.declare(
            "mqtt_path", FieldType.string.limited("a path that begins with /") { $0.hasPrefix("/") }, default: "/mqtt",
            doc: "The path of the upgrade request.")
        failsWithoutSubprotocol = webSocket.declare(
            "fail_if_no_subprotocol", .bool, default: true,
            doc: "Whether `Sec-WebSocket-Protocol` is required. [MQTT-6.0.0-3]")
        subprotocols = webSocket.declare(
            "supported_subprotocols",
            FieldType<[String]>.scalar("comma-separated names", show: { "\"\($0.joined(separator: ", "))\"" }) {
                text, _ in
                text.split(separator: ",").map { String($0.drop { $0 == " " }.prefix { $0 != " " }) }
            }, default: ["mqtt", "mqtt-v3", "mqtt-v3.1.1", "mqtt-v5", "mqttv3.1"],
            doc: "The first of these that the client offers is used.")
        maxFrameSize = webSocket.declare(
            "max_frame_size", .byteSizeOrInfinity(), default: .infinity, doc: "mqtt.max_packet_size also applies."
        ).bytes(or: .max)
        origins = Self.declareOrigins(webSocket)
        webSocketIdleTimeout = webSocket.declare(
            "idle_timeout", .durationOrInfinity, default: .at(.seconds(7200)),
            doc: "A client that sends no frame for this long is disconnected."
        ).milliseconds(or: .max)
        webSocket.accept(
            UnsupportedField("mqtt_piggyback", accepts: "multiple"), UnsupportedField("compress", accepts: "false"))
        addressHeader = webSocket.declare(
            "proxy_address_header", .nonEmptyString, default: "x-forwarded-for",
            doc: "The header in which a proxy in `proxy_trusted_addresses` reports the client's address."
        ).lowercased()
        portHeader = webSocket.declare(
            "proxy_port_header", .nonEmptyString, default: "x-forwarded-port", doc: "The header with the client's port."
        ).lowercased()
        webSocket.accept(UnsupportedField("validate_utf8", accepts: "true"), UnsupportedField("deflate_opts"))
    }

    private static func declareOrigins(_ keys: KeySection) -> Origins {
        let checkOrigin = Field<Bool?>(
            "check_origin_enable", .bool,
            doc: "Whether `Origin` is checked. By default it must be in `check_origins` if that is set; otherwise, a "
                + "loopback listener without an authenticator or `allow_anonymous` accepts only loopback origins.")
        let isChecked = keys.declare(checkOrigin)
        let allowsMissing = keys.declare(
            "allow_origin_absence", .bool, default: true, doc: "Whether a request without `Origin` passes the check.")
        let origins = Field("check_origins", .list(.string), default: [], doc: "Allowed origins.")
        let allowed = keys.declare(origins)
        keys.check { values, context in
            if values[checkOrigin] == true, values[origins].isEmpty {
                context.report(
                    values.problem(.missingKey, "check_origin_enable needs \"check_origins\"", at: checkOrigin))
            }
        }
        if isChecked == false { return .all }
        return allowed.isEmpty ? .automatic : .listed(allowed.map { $0.lowercased() }, allowsMissing: allowsMissing)
    }

    private static let proxyModeType = FieldType<ProxyMode>.scalar("auto, on or off", show: { $0.rawValue }) {
        text, _ in
        switch text {
        case "true": .on
        case "false": .off
        default: ProxyMode(rawValue: text)
        }
    }

    private static let keepAliveType = FieldType<KeepAlive?>.scalar(
        "none or \"idle,interval,probes\" in seconds",
        show: { $0.map { "\($0.idle),\($0.interval),\($0.probes)" } ?? "none" }
    ) { text, _ in
        if text == "none" { return .some(nil) }
        let parts = text.split(separator: ",").compactMap { Int($0.filter { $0 != " " }) }
        guard parts.count == 3, parts.allSatisfy({ (1...32767).contains($0) }) else { return nil }
        let keepAlive: KeepAlive = (parts[0], parts[1], parts[2])
        return keepAlive
    }
}
