import Access
import Broker
import ConfigSchema
import NodeConfig

/// The commands with which a newcomer tries a listener that has just started.
struct FirstCommands {
    private var options: [String] = []
    /// What the words in capitals stand for.
    private var placeholders: [String] = []
    /// The first levels of the topic.
    private var prefix = "demo"

    /// The lines for the first listener that Mosquitto's clients can use, plain TCP before TLS; or why there is none.
    static func lines(for running: [ListenerStatus], configured: [ListenerOptions], chain: AuthorizationChain?)
        -> [String]
    {
        for listener in configured {
            let status = running.first { $0.id == listener.id }
            if let commands = status.flatMap({ FirstCommands(listener, $0, chain) }) { return commands.lines }
        }
        return configured.filter { $0.proxyMode == .on }.map { listener in
            let place = listener.publicEndpoint.urls.first.map { ", at \($0)" } ?? ""
            return
                "Clients reach \(listener.id) only through a proxy that sends the PROXY header (proxy_protocol: on)\(place)."
        }
    }

    private init?(_ listener: ListenerOptions, _ status: ListenerStatus, _ chain: AuthorizationChain?) {
        guard listener.kind == .tcp || listener.kind == .ssl, listener.proxyMode != .on,
            let address = BindAddress(status.address), let login = status.login, login.state != .closed
        else { return nil }
        if let path = address.path {
            guard listener.tls == nil else { return nil }
            let isPlain = path.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) }
            options = ["--unix", isPlain ? path : "'\(path.replacing("'", with: #"'\''"#))'"]
        } else if listener.tls != nil {
            options = ["-h HOST -p \(address.port) --cafile CA"]
            placeholders = ["HOST is a name in the listener's certificate", "CA the file of its issuer"]
        } else {
            let isDefaultHost = address.isEverywhere || address.host == "127.0.0.1"
            options = (isDefaultHost ? [] : ["-h", address.host]) + ["-p", "\(address.port)"]
        }
        guard addCredentials(for: login, tls: listener.tls) else { return nil }
        if let chain { chooseTopic(chain, listener: listener.id) }
    }

    /// The demo's topic, or else a device's own as `sluice init` and the manual have it, unless the access rules deny it.
    private mutating func chooseTopic(_ chain: AuthorizationChain, listener: String) {
        let user = options.contains { $0.hasPrefix("-u USER") } ? "USER" : nil
        let client = ClientAccess(clientID: "auto", username: user, peerHost: "127.0.0.1", listenerID: listener)
        func isDenied(_ action: AccessAction, _ topic: String) -> Bool {
            let step = Array(topic.utf8).withUnsafeBytes {
                chain.decide(client, AccessRequest(action, topic: $0), isCounted: false)
            }
            return if case .decided(let decision) = step { !decision.isAllowed } else { false }
        }
        let usable = ["demo", "devices/USER"].first {
            !isDenied(.publish, $0 + "/hello") && !isDenied(.subscribe, $0 + "/#")
        }
        prefix = usable ?? "PREFIX"
        if usable == nil { placeholders.append("PREFIX begins topics that the access rules allow") }
    }

    /// - Returns: false if these clients cannot log in, as with SCRAM.
    private mutating func addCredentials(for login: ListenerLogin, tls: TLSOptions?) -> Bool {
        let asksForCertificate = tls?.verifiesPeer == true
        var needsCertificate = tls?.failsWithoutPeerCertificate == true || login.reliesOnCertificate
        let mechanisms = Set(login.authenticators.map { $0.id.prefix { $0 != ":" } })
        if mechanisms.contains("password_based") {
            options.append("-u USER -P PASSWORD")
            let hasOwnUsers = login.authenticators.contains { $0.id == "password_based:built_in_database" }
            if hasOwnUsers { placeholders.append(#""sluice ctl users add USER -" creates a user"#) }
        } else if mechanisms.contains("jwt") {
            options.append(login.takesTokenAsUsername ? "-u TOKEN" : "-u USER -P TOKEN")
        } else if mechanisms.contains("client_certificate"), asksForCertificate {
            needsCertificate = true
        } else if login.state == .required {
            return false
        }
        if needsCertificate {
            options.append("--cert CERT --key KEY")
            placeholders.append("CERT and KEY are the files of a client certificate")
        }
        return true
    }

    private var lines: [String] {
        let options = options.joined(separator: " ")
        return [
            "Next: mosquitto_sub \(options) -t '\(prefix)/#' -v     and     mosquitto_pub \(options) -t \(prefix)/hello -m hello"
        ]
            + (placeholders.isEmpty ? [] : ["  (\(placeholders.joined(separator: "; ")))"])
    }
}
