import Access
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
        inert: [
            "swagger_support", "i18n_lang", "sample_interval", "default_user", "hwmark_expire_time",
            "show_preview_version",
        ]
            + socketKeys.map { "listeners.http.\($0)" },
        inertValues: [
            "cors": "false", "listeners.http.proxy_header": "false", "password_expired_time": "0",
            "default_mfa": "none", "password_login": "both",
            "unsuccessful_login_max_attempts": "5", "unsuccessful_login_lock_duration": "10m",
            "unsuccessful_login_interval": "5m",
        ],
        optional: ["*"])

    init(_ context: ImportContext) { self.context = context }

    /// - Parameters:
    ///   - defaults: what became of the default MQTT listeners. The API always needs credentials, so a configured
    ///     password opens it too.
    ///   - taken: the addresses of the MQTT listeners.
    func convert(defaults: ListenerConverter.Defaults, taken: [BindAddress]) throws -> Setting {
        let definesListener = context.source["dashboard"]?["listeners"]?["http"]?.isBlank == false
        let accounts = try AccountConverter(context)
        let keyFile = apiKeys(restrictedBy: accounts)
        let hasAccounts = try accounts.addSeed(without: keyFile?.keys ?? [])
        let administrator = FirstAdministrator(context: context, users: accounts.users)
        var isPasswordWithheld = false
        var dashboard =
            SectionConverter(context).section("dashboard", Self.policy) { dashboard, draft in
                Self.prepareListeners(&dashboard, taken: taken, draft)
                isPasswordWithheld = administrator.prepare(&dashboard, draft)
            }.value ?? .map()
        if isPasswordWithheld { dashboard[ImportPin.key] = .text("default_password") }
        if !definesListener, defaults != .unknown {
            let hasCredentials = dashboard["default_password"] != nil || keyFile != nil || hasAccounts
            let isOpen = defaults == .open || hasCredentials
            let address = BindAddress(host: isOpen ? context.input.defaultHost : "127.0.0.1", port: 18083)
            addDefaultListener(address, to: &dashboard, taken)
        }
        if !dashboard.isBlank { dashboard["delete_built_in_data"] = .flag(true) }
        return .map(["dashboard": dashboard.unlessBlank, "api_key": keyFile?.setting])
    }

    private func addDefaultListener(_ address: BindAddress, to dashboard: inout Setting, _ taken: [BindAddress]) {
        let https = dashboard.at("listeners.https.bind").flatMap { BindAddress($0.text) }
        guard !taken.contains(where: address.overlaps), https?.overlaps(address) != true else {
            return context.report.add(
                "dashboard.listeners.http", .changed, "It is not opened. Another listener uses its port.", at: nil)
        }
        dashboard.merge(.nested(["listeners", "http", "bind"], .text("\(address)")))
        context.report.add(
            "dashboard.listeners.http", .changed, "EMQX opens it by default. It listens on \(address).", at: nil)
    }

    private func apiKeys(restrictedBy accounts: AccountConverter) -> (setting: Setting, keys: [Account])? {
        let older = olderKeyFile()
        guard let written = context.source.take("api_key")?["bootstrap_file"]?.unlessBlank ?? older else { return nil }
        let draft = Draft("api_key", written, context)
        guard let file = context.input.files.find(written.text) else {
            draft.blockers.append(Draft.notFound(written.text, "bootstrap_file"))
            draft.reject()
            return nil
        }
        let keys: [APIKeyFile.Key]
        do { keys = try APIKeyFile.parse(file.bytes, path: file.path, now: 0) } catch {
            draft.blockers.append("\(error).")
            draft.reject()
            return nil
        }
        var lines = String(decoding: file.bytes, as: UTF8.self).split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for key in keys where accounts.restricts(key.account) {
            lines[key.line - 1] = ""
            draft.changes.append("The key of \(key.origin) is not copied, since the export restricts it.")
        }
        let bytes = draft.changes.isEmpty ? file.bytes : Array(lines.joined(separator: "\n").utf8)
        let path = draft.attach(bytes, named: "bootstrap", isSecret: true)
        draft.changes.append("The bootstrap_file is copied from \(file.path).")
        draft.accept()
        return (.map(["bootstrap_file": .text(path)]), keys.map(\.account).filter { !accounts.restricts($0) })
    }

    /// The name of `api_key.bootstrap_file` in EMQX 5.0.
    private func olderKeyFile() -> Setting? {
        guard let written = context.source["dashboard"]?.take("bootstrap_users_file")?.unlessBlank else { return nil }
        let isIgnored = context.input.version.isAtLeast(5, 1) == true
        context.report.add(
            "dashboard.bootstrap_users_file", .changed,
            isIgnored
                ? "EMQX ignores it since 5.1, and so does the import."
                : "As in EMQX 5.0, its lines are API keys unless api_key.bootstrap_file is set.", at: written.place)
        return isIgnored ? nil : written
    }

    private static func prepareListeners(_ dashboard: inout Setting, taken: [BindAddress], _ draft: Draft) {
        var taken = taken
        for (kind, port) in [("http", 18083), ("https", 0)] {
            guard var listener = dashboard["listeners"]?.take(kind), !listener.isBlank, listener.isEnabled else {
                continue
            }
            let bind = ListenerConverter.address(
                listener["bind"]?.text ?? "\(port)", portHost: draft.context.input.portHost)
            guard BindAddress(bind)?.port != 0 else { continue }
            listener["bind"] = .text(bind)
            listener["enable"] = nil
            if let address = BindAddress(bind), taken.contains(where: address.overlaps) {
                draft.omit("listeners.\(kind)", "Another listener binds \(bind).", at: listener.place)
            } else if kind == "https",
                TLSCheck(context: draft.context).lacksExample(listener["ssl_options"] ?? listener)
            {
                draft.changes.append("listeners.https is not opened. \(TLSCheck.missingExample)")
            } else if kind == "https", let reason = prepareHTTPS(&listener, draft) {
                draft.omit("listeners.https", reason, at: listener.place)
            } else {
                dashboard["listeners"]?[kind] = listener
                if let address = BindAddress(bind) { taken.append(address) }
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
        if let problem = TLSCheck(context: draft.context).problem(of: tls, .server) { return problem }
        draft.keysWithoutEffect += listener.keys.filter {
            !["bind", "ssl_options", "certfile", "keyfile"].contains($0)
        }
        .map { "listeners.https.\($0)" }
        listener = .map(["bind": listener["bind"], "ssl_options": tls])
        return nil
    }
}
