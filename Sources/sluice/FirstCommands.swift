import Access
import Broker
import ConfigSchema
import NodeConfig

/// The commands with which a newcomer tries a listener that has just started.
struct FirstCommands {
    private var options: [String] = []
    /// What the words in capitals stand for.
    private var placeholders: [String] = []

    /// The lines for the first listener that Mosquitto's clients can use, plain TCP before TLS; or why there is none.
    static func lines(for running: [ListenerStatus], configured: [ListenerOptions]) -> [String] {
        for listener in configured {
            let status = running.first { $0.id == listener.id }
            if let commands = status.flatMap({ FirstCommands(listener, $0) }) { return commands.lines }
        }
        return configured.filter { $0.proxyMode == .on }.map {
            "Clients reach \($0.id) only through a proxy that sends the PROXY header (proxy_protocol: on)."
        }
    }

    private init?(_ listener: ListenerOptions, _ status: ListenerStatus) {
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
    }

    /// - Returns: false if these clients cannot log in, as with SCRAM.
    private mutating func addCredentials(for login: ListenerLogin, tls: TLSOptions?) -> Bool {
        let asksForCertificate = tls?.verifiesPeer == true
        var needsCertificate = asksForCertificate && tls?.failsWithoutPeerCertificate == true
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
            "Next: mosquitto_sub \(options) -t 'demo/#' -v     and     mosquitto_pub \(options) -t demo/hello -m hello"
        ]
            + (placeholders.isEmpty ? [] : ["  (\(placeholders.joined(separator: "; ")))"])
    }
}
