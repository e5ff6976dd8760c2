import Access
import ConfigSchema
import Control
import Problems

/// Who can reach a node, and what protects it. Loopback is trusted, unless a proxy forwards clients to it.
enum AccessChecks {
    static func findings(_ evidence: Evidence) -> [Finding] {
        evidence.installations.flatMap { node, installation -> [Finding] in
            let activity = evidence.activity(of: node)
            var found = installation.listeners.flatMap { [login($0, activity), transport($0), proxies($0)] }
            found += [accessRules(installation), dashboard(installation), uncheckedProxy(installation)]
            found += [installation.links.flatMap(cookie), installation.links.flatMap(port)]
            for gap in installation.accessGaps ?? [] {
                found.append(Finding(.warning, .listeners, gap.rawValue, gap.problem, next: gap.remedy))
            }
            let all = found.compactMap { $0 } + identities(installation) + installation.openSecrets.map(secret)
            return all.map { finding in
                var finding = finding
                finding.nodes = [node]
                return finding
            }
        }
    }

    private static func login(_ listener: DoctorFacts.Listener, _ activity: DoctorFacts.Activity?) -> Finding? {
        let requireLogin =
            "Add \"authentication: [{mechanism: password_based, backend: built_in_database}]\", restart, "
            + "and add users: sluice ctl users add NAME -"
        let isNotAsked = listener.reason == .notAsked
        switch listener.login {
        case .required: return nil
        case .closed where activity == nil && listener.reason == .unreadable:
            return Finding(
                .unknown, .listeners, "login_not_checked", "The stored authenticators cannot be read.",
                next: "Run sluice doctor as the node's user. If that fails too, restore chains.json from a backup.")
        case .closed:
            return Finding(
                .problem, .listeners, Alarms.clients.listenerClosed.name, about: listener.id,
                "The listener \(listener.id) refuses every client: \(listener.reason.text).", next: requireLogin
            ).explaining(["no_authenticator:\(listener.id)"])
        case .open:
            guard listener.isExposed, !listener.requiresCertificate else { return nil }
            let place = listener.isLoopback ? "behind a proxy" : "on \(listener.address)"
            return Finding(
                listener.isLoopback ? .warning : .problem, .listeners,
                isNotAsked ? "listener_skips_login" : "listener_open", about: listener.id,
                "The listener \(listener.id) \(place) accepts every client: \(listener.reason.text).",
                next: isNotAsked
                    ? "Give its clients logins, remove \(listener.key).enable_authn, and restart." : requireLogin)
        }
    }

    private static func transport(_ listener: DoctorFacts.Listener) -> Finding? {
        guard listener.takesPasswords, !listener.isEncrypted, !listener.isLoopback else { return nil }
        guard !listener.isBehindProxy else { return leftToProxy("The listener \(listener.id)", about: listener.id) }
        return Finding(
            .warning, .listeners, "passwords_in_clear", about: listener.id,
            "The listener \(listener.id) on \(listener.address) takes passwords without TLS.",
            next: "Add a listener under listeners.ssl or listeners.wss, move the clients there, "
                + "and set \(listener.key).bind to 127.0.0.1.")
    }

    private static func leftToProxy(_ name: String, about subject: String) -> Finding {
        Finding(
            .note, .listeners, "tls_left_to_proxy", about: subject,
            "\(name) has no TLS of its own, so passwords travel in clear between the proxy and the node.",
            next: "Let the proxy terminate TLS, and keep the network behind it private.")
    }

    private static func uncheckedProxy(_ installation: DoctorFacts.Installation) -> Finding? {
        let ids = installation.listeners.filter(\.isBehindProxy).map(\.id)
        guard !ids.isEmpty else { return nil }
        return Finding(
            .note, .listeners, "proxy_not_checked",
            "The proxy in front of \(ids.listed) was not checked, nor was its certificate.",
            next:
                "Connect a client through it. For the nginx of sluice init, run on its host: systemctl status sluice-nginx"
        )
    }

    private static func proxies(_ listener: DoctorFacts.Listener) -> Finding? {
        guard listener.trustsAllProxies, !listener.isLoopback else { return nil }
        return Finding(
            .warning, .listeners, "proxy_trusts_all", about: listener.id,
            "Any client of \(listener.id) can claim any address, and so evade bans and access rules.",
            next: "List only the proxy in \(listener.key).proxy_trusted_addresses, and restart.")
    }

    private static func accessRules(_ installation: DoctorFacts.Installation) -> Finding? {
        // An open listener has its own finding.
        let exposed = installation.listeners.filter {
            $0.isExposed && ($0.login == .required || $0.requiresCertificate)
        }
        guard !exposed.isEmpty, installation.restrictsAccess != true else { return nil }
        guard installation.restrictsAccess == false else {
            return Finding(
                .unknown, .listeners, "access_rules_not_checked",
                "Only the running node knows its stored access rules.",
                next: "Run sluice doctor while the node is running.")
        }
        return Finding(
            .warning, .listeners, "no_access_rules",
            "There are no access rules, so each client of \(exposed.map(\.id).listed) may use every topic.",
            next: "Add a source under authorization.sources with rules for the clients' topics, such as "
                + "devices/${username}/#; what no rule allows is then denied.")
    }

    private static func identities(_ installation: DoctorFacts.Installation) -> [Finding] {
        let withLogin = installation.listeners.filter { $0.login == .required }.map(\.id)
        return installation.identityWarnings.map { warning in
            let parts = warning.message.split(separator: "; ")
            return Finding(
                warning.listeners.contains(where: withLogin.contains) ? .warning : .note, .listeners,
                "access_rule_trusts_name", about: "\(warning.source):\(warning.name.rawValue)",
                parts.dropLast().joined(separator: "; ").capitalised, next: String(parts.last ?? ""))
        }
    }

    private static func dashboard(_ installation: DoctorFacts.Installation) -> Finding? {
        guard let address = installation.plainDashboard, BindAddress(address)?.isLoopback != true else { return nil }
        guard !installation.isDashboardBehindProxy else { return leftToProxy("The dashboard", about: "dashboard") }
        return Finding(
            .warning, .listeners, "dashboard_in_clear", about: "dashboard",
            "The dashboard and the API on \(address) take passwords and keys without TLS.",
            next: "Configure dashboard.listeners.https, and set dashboard.listeners.http.bind to 127.0.0.1.")
    }

    private static func cookie(_ links: DoctorFacts.Links) -> Finding? {
        let replace =
            "Put the output of \"openssl rand -hex 32\" into a file with mode 600, and name it in node.cookie on all "
            + "nodes. Nodes with different cookies cannot link, so plan to restart them together."
        if let error = links.cookieError {
            return Finding(
                .problem, .secrets, "cookie_weak",
                "The node does not start with its cookie: \(error.prefix { $0 != ";" })",
                next: replace)
        }
        guard links.isCookieGuessable, BindAddress(links.address)?.isLoopback != true else { return nil }
        return Finding(.warning, .secrets, "cookie_weak", "The cluster's cookie is not random.", next: replace)
    }

    /// Links are always encrypted. Without an authority, the cookie alone keeps other hosts out.
    private static func port(_ links: DoctorFacts.Links) -> Finding? {
        guard let address = BindAddress(links.address), !address.isLoopback, !links.hasAuthority else { return nil }
        let isPrivate = NetworkAddress(address.host).map { host in privateNetworks.contains { $0.contains(host) } }
        return Finding(
            isPrivate == false && !address.isEverywhere ? .warning : .note, .listeners, "links_unprotected",
            "The cluster port \(links.address) is encrypted, but anyone who reaches it with the cookie can join.",
            next: "Set cluster.listen to a private address that only the nodes reach, or configure cluster.tls.")
    }

    private static let privateNetworks = [
        "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16", "fc00::/7", "fe80::/10",
    ].compactMap { AddressRange($0) }

    private static func secret(_ file: DoctorFacts.OpenSecret) -> Finding {
        // A node may be reading it as one of the others.
        let first = file.belongsToNode ? "Run" : "Make sure that the node's user or group owns it, and run"
        return Finding(
            .warning, .secrets, "secret_readable", about: file.path,
            "\(file.path) holds a secret, and is open to all users (mode \(String(file.mode, radix: 8))).",
            next: "\(first): chmod o= \(file.path.asShellWord)")
    }
}

extension DoctorFacts.Listener {
    var isExposed: Bool { !isLoopback || isBehindProxy }

    /// In the configuration.
    var key: String { "listeners." + id.replacing(":", with: ".", maxReplacements: 1) }
}
