import ConfigSchema
import EMQXSyntax
import NodeConfig

/// Converts `listeners`. One that would accept more clients than in EMQX is written with `enable: false`.
struct ListenerConverter {
    /// What becomes of the listeners that EMQX opens without being told.
    enum Defaults {
        /// On all addresses, as in EMQX.
        case open
        /// Nothing authenticates their clients.
        case loopback
        /// The input has no configuration file, which may define them otherwise.
        case unknown
    }

    let context: ImportContext
    let zones: Setting
    let rates: RateLimits
    let authenticators: AuthenticationConverter
    /// Whether the node has an enabled authenticator.
    let authenticates: Bool
    let defaults: Defaults
    let allowsAnonymous: Bool
    let ports: PublishedPorts?
    /// Why no listener may open.
    let sharedBlockers: [String]
    /// Why none may open that can see a client's certificate.
    let certificateBlockers: [String]

    private static let defaultPorts = ["tcp": 1883, "ssl": 8883, "ws": 8083, "wss": 8084]

    /// Sluice lacks these limits, and EMQX's default for each is no limit.
    private static let missingRates = ["delivery_messages", "delivery_bytes", "subscribes"].map { $0 + "_rate" }
    private static let bursts = ["max_conn", "messages", "bytes", "delivery_messages", "delivery_bytes", "subscribes"]
        .map { $0 + "_burst" }

    private static let policy: KeyPolicy = {
        var policy = KeyPolicy(
            inertValues: ["ssl_options.cacerts": "false", "ssl_options.session_tickets": "disabled"],
            optional: [
                "tcp_options", "acceptors", "proxy_protocol_timeout", "websocket.compress", "websocket.mqtt_piggyback",
                "websocket.validate_utf8", "websocket.proxy_address_header", "websocket.proxy_port_header",
                "websocket.proxy_address_allow", "ssl_options.ocsp", "ssl_options.dhfile",
                "ssl_options.session_tickets",
            ])
        policy.optional += missingRates + bursts
        for key in missingRates { policy.inertValues[key] = "infinity" }
        for key in bursts { policy.inertValues[key] = "0" }
        return policy
    }()

    /// A port alone means IPv4 in EMQX, and would add IPv6 in Sluice. EMQX needs no brackets around an IPv6 address.
    ///
    /// - Parameter portHost: see ``EMQXInput/portHost``.
    static func address(_ bind: String, portHost: String? = nil) -> String {
        let text = bind.filter { $0 != " " }
        guard let match = text.wholeMatch(of: /(?:(.*):)?([0-9]+)/) else { return bind }
        let host = match.1.flatMap { $0.isEmpty ? nil : String($0) } ?? portHost ?? "0.0.0.0"
        return host.contains(":") && !host.hasPrefix("[") ? "[\(host)]:\(match.2)" : "\(host):\(match.2)"
    }

    func convert() -> Setting? {
        let source = context.source.take("listeners")
        var result = Setting.map()
        var bound = BoundAddresses(of: source)
        for (kind, named) in context.entries(of: source, "listeners") {
            for (name, listener) in context.entries(of: named, "listeners.\(kind)") {
                let draft = Draft("listeners.\(kind).\(name)", listener, context)
                guard let value = convert(listener, kind: kind, name: name, draft, &bound) else { continue }
                result.merge(.nested([kind, name], value))
            }
        }
        for kind in defaults == .unknown ? ["tcp"] : ["tcp", "ssl", "ws", "wss"] where result[kind]?["default"] == nil {
            guard let value = defaultListener(kind, &bound) else { continue }
            result.merge(.nested([kind, "default"], value))
        }
        if !allowsAnonymous { reportAnonymous(result, source: source) }
        return result.unlessBlank
    }

    /// Begins the report with the listeners that are left out, and says if none remains.
    static func reportClosed(_ context: ImportContext) {
        var sentences = context.report.report.hasListener ? [] : ["The output has no MQTT listener."]
        if !context.closedListeners.isEmpty {
            let names = context.closedListeners.joined(separator: ", ")
            sentences.append("These listeners are left out: \(names). Fix the causes below, and import again.")
        } else if !sentences.isEmpty {
            sentences.append("Enable one in the input, or provide its certificate, and import again.")
        }
        if !sentences.isEmpty { context.report.report.notices.insert(sentences.joined(separator: " "), at: 0) }
    }

    private func reportAnonymous(_ result: Setting, source: Setting?) {
        var (open, local): ([String], [String]) = ([], [])
        for (kind, named) in result.entries {
            for (name, listener) in named.entries where listener.isEnabled && !Self.requiresCertificate(listener) {
                guard let bind = listener["bind"]?.text else { continue }
                let written = source?[kind]?[name]?["bind"].map {
                    Self.address($0.text, portHost: context.input.portHost)
                }
                if listener["allow_anonymous"]?.isTrue == true, BindAddress(bind)?.isLoopback != true {
                    open.append(bind)
                } else if bind != written, BindAddress(bind)?.isLoopback == true, defaults != .unknown,
                    context.input.defaultHost != "127.0.0.1"
                {
                    local.append(bind)
                }
            }
        }
        if !local.isEmpty {
            context.report.report.notices.append(
                "These listeners have no authentication, so they stay on loopback: \(local.joined(separator: ", ")). "
                    + "To accept every client from the network as EMQX does, import with --allow-anonymous.")
        }
        guard !open.isEmpty else { return }
        context.report.report.notices.append(
            "These listeners accept every client from the network, as in the input: \(open.joined(separator: ", ")).")
    }

    private static func requiresCertificate(_ listener: Setting) -> Bool {
        listener.at("ssl_options.verify")?.text == "verify_peer"
            && listener.at("ssl_options.fail_if_no_peer_cert")?.isTrue == true
    }

    private var defaultHost: String { defaults == .open ? context.input.defaultHost : "127.0.0.1" }

    /// The listener `default` of a kind, which the input does not define.
    private func defaultListener(_ kind: String, _ bound: inout BoundAddresses) -> Setting? {
        let draft = Draft("listeners.\(kind).default", nil, context)
        let address = BindAddress(host: defaultHost, port: Self.defaultPorts[kind] ?? 0)
        var absence: String?
        if bound.isTaken(address) {
            absence = "Another listener uses its port."
        } else if kind == "ssl" || kind == "wss",
            context.input.files.findOriginal("${EMQX_ETC_DIR}/certs/key.pem") == nil
        {
            absence = TLSCheck.missingExample
        }
        if let absence {
            context.report.add(draft.object, .changed, "It is not opened. \(absence)", at: nil)
            return nil
        }
        draft.changes.append(
            defaults == .unknown
                ? "The input does not define it, so it listens on \(address) only."
                : "EMQX opens it by default. It listens on \(address).")
        return convert(.map(["bind": .text("\(address)")]), kind: kind, name: "default", draft, &bound)
    }

    private func convert(_ listener: Setting, kind: String, name: String, _ draft: Draft, _ bound: inout BoundAddresses)
        -> Setting?
    {
        guard let port = Self.defaultPorts[kind] else {
            guard listener.isEnabled, listener.text != "marked_for_deletion" else {
                context.report.add(draft.object, .imported, "It is disabled in EMQX.", at: listener.place)
                return nil
            }
            draft.blockers.append("Sluice has no \(kind) listeners. Use tcp, ssl, ws or wss.")
            draft.reject()
            context.closedListeners.append(draft.object)
            return nil
        }
        var source = listener
        var bind = Self.address(
            source["bind"]?.text ?? "\(context.input.defaultHost):\(port)", portHost: context.input.portHost)
        var address = BindAddress(bind)
        var disabled = Setting.map(["enable": .flag(false), "bind": address.map { _ in .text(bind) }])
        // A variable must not open it without its options.
        if source.keys.contains(where: { !["enable", "enabled", "bind"].contains($0) }) || !sharedBlockers.isEmpty {
            disabled[ImportPin.key] = .text("enable")
        }
        guard source.isEnabled, source.text != "marked_for_deletion" else {
            draft.changes.append("It is disabled in EMQX, so only its address is written.")
            draft.accept()
            return disabled
        }
        let usesTLS = kind == "ssl" || kind == "wss"
        if usesTLS, TLSCheck(context: context).lacksExample(source["ssl_options"] ?? .map()) {
            draft.changes.append("It is not opened. \(TLSCheck.missingExample)")
            draft.accept()
            return disabled
        }
        prepare(&source, kind: kind, draft)
        let requiresCertificate = usesTLS && Self.requiresCertificate(source)
        let chain = authenticators.convert(source.take("authentication"), of: (kind, name))
        let isAnonymous =
            !authenticates && !chain.contains(where: \.isEnabled) || source["enable_authn"]?.text == "false"
        let isDefault = defaults == .loopback && source["bind"] == nil
        // A `bind` has a source position only if the input wrote it.
        let wasLocal =
            address?.isLoopback == true && (source["bind"]?.place != nil || context.input.portHost == address?.host)
            || address.map { ports?.publishesOnLoopback($0.port) == true } == true
        if isAnonymous, !requiresCertificate, !allowsAnonymous, let open = address, !open.isLoopback,
            let host = isDefault ? "127.0.0.1" : ports?.onlyHost(of: open.port)
        {
            let limited = BindAddress(host: host, port: open.port)
            address = limited
            bind = limited.description
        }
        if source.kind == .map { source["bind"] = .text(bind) }
        var value = draft.convert(source, by: ConfigurationFields.below("listeners.\(kind)"), Self.policy)
        value["authentication"] = Setting.list(chain).unlessBlank
        if address?.isLoopback == false, isAnonymous {
            value["allow_anonymous"] = .flag(true)
            draft.changes.append(
                "It accepts every client \(requiresCertificate ? "with a valid certificate" : "without authentication"), "
                    + "as the input does; allow_anonymous is set. "
                    + "If another file has your authentication, import that file too.")
            if !requiresCertificate { draft.risks.append(.anonymousClients) }
        } else if isAnonymous, wasLocal, kind == "ws" || kind == "wss" || source["proxy_protocol"]?.isTrue == true {
            value["allow_anonymous"] = .flag(true)
            if !requiresCertificate { draft.risks.append(.anonymousThroughProxy) }
        }
        if isAnonymous, !requiresCertificate, usesTLS, source.at("ssl_options.verify")?.text == "verify_peer" {
            draft.risks.append(.optionalCertificate)
        }
        var alone = value
        alone["allow_anonymous"] = .flag(true)
        draft.validate(in: .nested(["listeners", kind, "checked"], alone))
        draft.blockers += sharedBlockers
        if usesTLS && source.at("ssl_options.verify")?.text == "verify_peer" || source["proxy_protocol"]?.isTrue == true
        {
            draft.blockers += certificateBlockers
        }
        if let address, bound.isTaken(address) {
            draft.blockers.append("Another listener binds \(bind).")
        }
        guard draft.blockers.isEmpty, let address else {
            draft.reject("It is written with enable: false and without its options.")
            context.usesInput = true
            context.closedListeners.append(draft.object)
            return disabled
        }
        bound.all.append(address)
        if bound.isIPv6Only(address) { value["ipv6_only"] = .flag(true) }
        draft.accept()
        return value
    }

    private func prepare(_ source: inout Setting, kind: String, _ draft: Draft) {
        if let zone = source.take("zone")?.text, zone != "default",
            zones[zone]?.unlessBlank?.node.canonicalJSON != zones["default"]?.unlessBlank?.node.canonicalJSON
        {
            draft.blockers.append("Its zone \(zone) has its own settings. Move them to mqtt and import again.")
        }
        if source["proxy_protocol"]?.isTrue == true {
            draft.changes.append(
                "PROXY headers are accepted only from loopback. Add your proxies to proxy_trusted_addresses.")
            let timeout =
                Draft.asDuration(source["proxy_protocol_timeout"], unit: "ms") ?? source["proxy_protocol_timeout"]
            if let duration = timeout.flatMap({ Units.duration($0.text) }), duration < .milliseconds(100) {
                source["proxy_protocol_timeout"] = .text("100ms")
                draft.changes.append("proxy_protocol_timeout is 100ms, the shortest that Sluice takes.")
            }
        } else {
            source["proxy_protocol_timeout"] = nil
        }
        if source.kind == .map { rates.apply(to: &source, draft) }
        if source["mountpoint"]?.text.contains(/\$\{(client_attrs\.|username)/) == true {
            source["allow_empty_mountpoint"] = .flag(true)
            draft.risks.append(.sharedMountpoint)
        }
        // EMQX's default; Sluice's own finds clients that have vanished.
        if source["tcp_options"]?["keepalive"]?.text == "none" { source["tcp_options"]?["keepalive"] = nil }
        if let origins = source["websocket"]?.take("check_origins"),
            source["websocket"]?["check_origin_enable"]?.isTrue == true
        {
            let names = origins.elements.flatMap { $0.text.split { $0 == "," || $0 == " " } }
            source["websocket"]?["check_origins"] = .list(names.map { .text(String($0)) })
        }
        if source.kind == .map, kind == "ws" || kind == "wss", source["proxy_protocol"]?.isTrue != true {
            prepareForwardedAddresses(&source, draft)
        }
        guard source.kind == .map, kind == "ssl" || kind == "wss" else { return }
        var tls = source["ssl_options"] ?? .map()
        if tls.kind == .map { prepareTLS(&tls, draft) }
        source["ssl_options"] = tls
    }

    /// From EMQX 6.3 on, a listener reads a proxy's header only if the header is named, and may limit who sends it.
    private func prepareForwardedAddresses(_ source: inout Setting, _ draft: Draft) {
        let proxies = source["websocket"]?.take("proxy_address_allow")?.elements
        if source.at("websocket.proxy_address_header")?.isBlank ?? (context.input.version.isAtLeast(6, 3) == true) {
            source["proxy_trusted_addresses"] = .list([])
        } else if let proxies, !proxies.contains(where: { $0.text.hasSuffix("/0") }) {
            source["proxy_trusted_addresses"] = .list(proxies)
            draft.changes.append("websocket.proxy_address_allow is proxy_trusted_addresses.")
        }
    }

    private func prepareTLS(_ tls: inout Setting, _ draft: Draft) {
        for (key, name) in [("certfile", "cert"), ("keyfile", "key")] where tls[key] == nil {
            tls[key] = .text("${EMQX_ETC_DIR}/certs/\(name).pem")
        }
        if tls["signature_algs"]?.elements.map(\.text) == ["default"] { tls["signature_algs"] = nil }
        if tls["ocsp"]?["enable_ocsp_stapling"]?.isTrue != true { tls["ocsp"] = nil }
        if let versions = tls["versions"]?.elements {
            let current = versions.filter { !["tlsv1", "tlsv1.1"].contains($0.text) }
            if current.count < versions.count { draft.changes.append("TLS 1.0 and 1.1 are not offered.") }
            tls["versions"] = .list(current.sorted { $0.text > $1.text })
        }
        if let depth = tls["depth"], (Int(depth.text) ?? 0) > 10 {
            draft.omit("ssl_options.depth", "Sluice's limit for certificate chains is fixed.", at: depth.place)
            tls["depth"] = nil
        }
        guard tls["verify"]?.text ?? "verify_none" == "verify_none" else {
            if tls["cacertfile"] == nil { tls["cacertfile"] = .text("${EMQX_ETC_DIR}/certs/cacert.pem") }
            // EMQX's default. Sluice's own trusts the intermediates of a file without a root.
            if tls["partial_chain"] == nil { tls["partial_chain"] = .flag(false) }
            if tls["fail_if_no_peer_cert"] == nil { tls["fail_if_no_peer_cert"] = .flag(false) }
            return
        }
        // Without verify_peer the file only completes the server's chain, so its absence does not close the listener.
        if let file = tls["cacertfile"], !TLSCheck(context: context).hasCertificates(file) {
            tls["cacertfile"] = nil
            if !file.isBlank {
                draft.changes.append(
                    "The file of ssl_options.cacertfile is missing or has no certificate, so certfile must hold the server's whole chain."
                )
            }
        }
        let peerKeys = [
            "fail_if_no_peer_cert", "depth", "partial_chain", "enable_crl_check", "verify_peer_ext_key_usage",
        ]
        for key in peerKeys {
            guard let value = tls.take(key), !value.isBlank, !["false", "10"].contains(value.text) else { continue }
            draft.keysWithoutEffect.append("ssl_options.\(key) (without verify_peer)")
        }
    }
}

/// The addresses of the listeners so far. As in EMQX, IPv4 and IPv6 may each have a listener on one port.
private struct BoundAddresses {
    var all: [BindAddress] = []
    /// Those that the input's enabled listeners bind with IPv4.
    private let ipv4Ports: Set<Int>

    init(of listeners: Setting?) {
        let enabled = (listeners?.entries ?? []).filter { $0.key != "quic" }.flatMap(\.value.entries).filter(
            \.value.isEnabled)
        let addresses = enabled.compactMap {
            $0.value["bind"].flatMap { BindAddress(ListenerConverter.address($0.text)) }
        }
        ipv4Ports = Set(addresses.filter { !$0.isIPv6 }.map(\.port))
    }

    func isIPv6Only(_ address: BindAddress) -> Bool { address.host == "::" && ipv4Ports.contains(address.port) }

    func isTaken(_ address: BindAddress) -> Bool {
        all.contains { $0.overlaps(address) && ($0.isIPv6 == address.isIPv6 || !isIPv6Only($0.isIPv6 ? $0 : address)) }
    }
}
