package import ConfigSchema
internal import NIOCore
import Storage

extension NodeOptions {
    /// The node that a configuration file describes.
    package init(_ configuration: BrokerConfiguration, version: String, environment: [String: String]) {
        self.init(version: version, shards: configuration.node.shards ?? Self.cores)
        name = configuration.node.name
        listeners = configuration.listeners.map { ListenerOptions($0) }
        mqtt = configuration.mqtt
        ignoresSystemTopics = configuration.rules.ignoresSysMessages
        heartbeatInterval = configuration.sysTopics.heartbeatInterval
        systemMessageInterval = configuration.sysTopics.messageInterval
        ruleEnvironment = Self.ruleEnvironment(environment)
        alarm = configuration.alarm
        if let durability = Durability(rawValue: configuration.durability.rawValue), durability != .none {
            var storage = StorageOptions(directory: configuration.node.dataDirectory + "/store")
            storage.durability = durability
            self.storage = storage
        }
    }

    /// Processors that this process may run on, or as much time of theirs as its container gets.
    private static var cores: Int { min(32, max(1, System.coreCount)) }

    /// What `getenv('X')` finds: `EMQXVAR_X`, then `SLUICEVAR_X`.
    package static func ruleEnvironment(_ environment: [String: String]) -> [String: String] {
        var visible: [String: String] = [:]
        for prefix in ["SLUICEVAR_", "EMQXVAR_"] {
            for (name, value) in environment where name.hasPrefix(prefix) {
                visible[String(name.dropFirst(prefix.count))] = value
            }
        }
        return visible
    }
}

extension ListenerOptions {
    fileprivate init(_ settings: ListenerSettings) {
        self.init(
            kind: Kind(rawValue: settings.kind.rawValue) ?? .tcp, name: settings.name, host: settings.bind.host,
            port: settings.bind.port)
        path = settings.bind.path
        reference =
            switch settings.serverReference {
            case "none": .hidden
            case let text?: .fixed(text)
            // Clients that come without the proxy would be refused.
            case nil: settings.proxy.mode == .on ? .hidden : .automatic
            }
        transport = settings.transport == .nio ? .nio : .epoll
        proxyMode =
            switch settings.proxy.mode {
            case .off: .off
            case .on: .on
            case .auto: .auto
            }
        proxyTimeout = settings.proxy.timeout.milliseconds
        trustedAddresses = settings.proxy.trustedAddresses
        connectionRate = settings.rates.connections.finite.map { TokenBucket.Rate($0) }
        clientRates = ReceiveRates(settings.rates.client)
        totalRates = ReceiveRates(settings.rates.total)
        switch settings.authentication {
        case .on: authentication = .on
        case .off: authentication = .off
        case .quickDeny: authentication = .quickDeny
        }
        maxConnections = settings.maximumConnections.finite ?? .max
        maxConnectionsPerAddress = settings.maximumConnectionsPerAddress.finite ?? .max
        backlog = settings.tcp.backlog
        noDelay = settings.tcp.noDelay
        highWaterMark = settings.tcp.highWatermark.bytes
        sendTimeout = settings.tcp.sendTimeout.finite?.milliseconds ?? .max
        receiveBuffer = settings.tcp.receiveBuffer?.bytes
        sendBuffer = settings.tcp.sendBuffer?.bytes
        keepAlive = settings.tcp.keepAlive.map { ($0.idleSeconds, $0.intervalSeconds, $0.probes) }
        if let webSocket = settings.webSocket {
            webSocketPath = webSocket.path
            failsWithoutSubprotocol = webSocket.failsWithoutSubprotocol
            subprotocols = webSocket.subprotocols
            origins = webSocket.origins
            allowsMissingOrigin = webSocket.allowsMissingOrigin
            webSocketIdleTimeout = webSocket.idleTimeout.finite?.milliseconds ?? .max
            maxFrameSize = webSocket.maximumFrameSize.finite?.bytes ?? .max
            addressHeader = webSocket.addressHeader
            portHeader = webSocket.portHeader
        }
        if let tls = settings.tls {
            var options = TLSOptions(certificateFile: tls.certificateFile, keyFile: tls.keyFile)
            options.keyPassword = tls.keyPassword?.revealed
            options.authorityFile = tls.caCertificateFile
            options.verifiesPeer = tls.verify == .peer
            options.failsWithoutPeerCertificate = tls.failsWithoutPeerCertificate
            options.allowsTLS12 = tls.versions.contains(.v12)
            options.allowsTLS13 = tls.versions.contains(.v13)
            options.handshakeTimeout = tls.handshakeTimeout.finite?.milliseconds ?? .max
            options.revocationListFile = tls.revocationListFile
            options.serverNames = tls.serverNames.map {
                TLSOptions.ServerName(
                    pattern: $0.pattern, certificateFile: $0.certificateFile, keyFile: $0.keyFile,
                    keyPassword: $0.keyPassword?.revealed)
            }
            self.tls = options
        }
    }
}

extension ReceiveRates {
    fileprivate init(_ settings: RateSettings.Receiving) {
        messages = settings.messages.finite.map { TokenBucket.Rate($0) }
        bytes = settings.bytes.finite.map { TokenBucket.Rate($0) }
    }
}

extension TokenBucket.Rate {
    fileprivate init(_ rate: Rate) {
        self.init(burst: Double(rate.count), perMillisecond: rate.perSecond / 1000)
    }
}

extension Duration {
    /// Whole milliseconds.
    var milliseconds: Int64 { components.seconds * 1000 + components.attoseconds / 1_000_000_000_000_000 }
}
