import ConfigSchema
import EMQXSyntax
import NodeConfig

/// Converts `dashboard` and `api_key`.
struct APIConverter {
    private let context: ImportContext

    private static let socketKeys = [
        "backlog", "num_acceptors", "max_connections", "send_timeout", "inet6", "ipv6_v6only",
    ]
    private static let policy = KeyPolicy(
        inert: ["swagger_support", "i18n_lang", "sample_interval", "default_user"]
            + socketKeys.map { "listeners.http.\($0)" },
        inertValues: ["cors": "false", "listeners.http.proxy_header": "false", "password_expired_time": "0"],
        optional: ["*"])

    init(_ context: ImportContext) { self.context = context }

    /// - Parameter defaults: what became of the default MQTT listeners. The API always needs credentials, so a configured
    ///   password opens it too.
    func convert(defaults: ListenerConverter.Defaults) -> Setting {
        let definesListener = context.source["dashboard"]?["listeners"]?["http"]?.isBlank == false
        let sections = SectionConverter(context)
        var dashboard =
            sections.section("dashboard", Self.policy) { dashboard, draft in
                Self.prepareListeners(&dashboard, draft)
                guard [APISettings.publicPassword, Setting.mask].contains(dashboard["default_password"]?.text) else {
                    return
                }
                dashboard["default_password"] = nil
                draft.changes.append(
                    "default_password is EMQX's public one or masked, and creates no administrator. Choose your own, or use the link that the node prints at startup."
                )
            }.value ?? .map()
        let keys = apiKeys()
        if !definesListener, defaults != .unknown {
            let isOpen = defaults == .open || dashboard["default_password"] != nil || keys != nil
            let bind = (isOpen ? "0.0.0.0" : "127.0.0.1") + ":18083"
            dashboard.merge(.nested(["listeners", "http", "bind"], .text(bind)))
            context.report.add(
                "dashboard.listeners.http", .changed, "EMQX opens it by default. It listens on \(bind).", at: nil)
        }
        return .map(["dashboard": dashboard.unlessBlank, "api_key": keys])
    }

    private func apiKeys() -> Setting? {
        guard let written = context.source.take("api_key")?["bootstrap_file"], !written.isBlank else { return nil }
        let draft = Draft("api_key", written, context)
        guard let file = context.locator.find(written.text) else {
            draft.blockers.append(Draft.notFound(written.text, "bootstrap_file"))
            draft.reject()
            return nil
        }
        let path = draft.attach(file.bytes, named: "bootstrap", isSecret: true)
        draft.changes.append("The bootstrap_file is copied from \(file.path).")
        draft.accept()
        return .map(["bootstrap_file": .text(path)])
    }

    private static func prepareListeners(_ dashboard: inout Setting, _ draft: Draft) {
        for (kind, port) in [("http", 18083), ("https", 0)] {
            guard var listener = dashboard["listeners"]?.take(kind), !listener.isBlank, listener.isEnabled else {
                continue
            }
            let bind = ListenerConverter.address(listener["bind"]?.text ?? "\(port)")
            guard BindAddress(bind)?.port != 0 else { continue }
            listener["bind"] = .text(bind)
            listener["enable"] = nil
            if kind == "https", let reason = prepareHTTPS(&listener, draft) {
                draft.omit("listeners.https", reason, at: listener.place)
            } else {
                dashboard["listeners"]?[kind] = listener
            }
        }
    }

    /// - Returns: why the listener cannot be imported.
    private static func prepareHTTPS(_ listener: inout Setting, _ draft: Draft) -> String? {
        // Before EMQX 5.2, the options are in the listener itself.
        var tls = listener["ssl_options"] ?? listener
        let versions = tls["versions"]?.elements.map(\.text) ?? ["tlsv1.2"]
        guard tls["verify"]?.text != "verify_peer", tls["ciphers"]?.isBlank != false, versions.contains("tlsv1.2")
        else {
            return
                "Sluice's API does not verify client certificates or restrict TLS. Serve it behind a proxy that does."
        }
        tls = .map(["certfile": tls["certfile"], "keyfile": tls["keyfile"]])
        let check = Draft(draft.object, nil, draft.context)
        let names = draft.context.fileNames
        _ = check.convert(tls, by: ConfigurationFields.below("dashboard.listeners.https.ssl_options"), KeyPolicy())
        draft.context.fileNames = names
        guard check.files.count == 2 else { return check.blockers.first ?? "It has no certfile and keyfile." }
        draft.keysWithoutEffect += listener.keys.filter {
            !["bind", "ssl_options", "certfile", "keyfile"].contains($0)
        }
        .map { "listeners.https.\($0)" }
        listener = .map(["bind": listener["bind"], "ssl_options": tls])
        return nil
    }
}
