import Glibc

/// Asks for what the options leave open. It writes nothing, so the user may stop at any question.
package struct SetupDialogue {
    private var request: SetupRequest
    private let say: (String) -> Void

    /// - Parameter say: shows text on the terminal. The answers come from standard input.
    package static func complete(_ request: SetupRequest, say: @escaping (String) -> Void) throws -> SetupRequest {
        // No answer could correct a wrong option.
        for items in [request.cores, request.replicants, request.nginx] { _ = try SetupRequest.hosts(items) }
        var dialogue = SetupDialogue(request: request, say: say)
        try dialogue.run()
        return dialogue.request
    }

    private mutating func run() throws {
        say("This writes a setup into a new folder, and changes nothing else. Enter accepts the [default].\n")
        if request.cores.isEmpty { try askForNodes() }
        try askForNames()
        if request.certificateFile == nil { try askForCertificate() }
        if !request.allowsPlainMQTT {
            request.allowsPlainMQTT = try confirm("Also accept MQTT without TLS, which exposes passwords?", false)
        }
        if !request.hasArchive {
            request.hasArchive = try confirm("Archive the devices' messages for 7 days, to trace lost ones?", false)
        }
        if !request.omitsService { request.omitsService = try !confirm("Run it as a systemd service?", true) }
        if request.folder == nil {
            request.folder = try ask("Folder to write", SetupRequest.defaultFolder) { answer in
                let folder = Self.expanded(answer)
                try SetupFolder(folder).requireUnused()
                return folder
            }
        }
        say("\n")
    }

    private mutating func askForNodes() throws {
        let hasClusterOptions = !request.replicants.isEmpty || !request.nginx.isEmpty
        guard try hasClusterOptions || confirm("Set up a cluster instead of a single node?", false) else { return }
        say(
            "Core nodes store the data; three survive the loss of one. Replicants add capacity for clients and rules.\n"
        )
        try askForHosts("Addresses or host names of the core nodes, separated by spaces", nil, \.cores)
        if request.replicants.isEmpty {
            try askForHosts("Addresses or host names of the replicants", "none", \.replicants)
        }
        if request.nginx.isEmpty {
            say("nginx gives clients one address for all nodes. It may run on a node's machine.\n")
            let first = try SetupRequest.hosts(request.cores).first { $0.address != nil }
            try askForHosts("IP address from which nginx reaches the nodes, or none", first?.description, \.nginx)
        }
    }

    /// Checks the answer together with the earlier ones.
    private mutating func askForHosts(
        _ question: String, _ standard: String?, _ list: WritableKeyPath<SetupRequest, [String]>
    ) throws {
        request[keyPath: list] = try ask(question, standard) { [request] answer in
            let hosts = answer == "none" && list != \.cores ? [] : [answer]
            var trial = SetupRequest()
            trial.names = ["localhost"]
            trial.omitsService = true
            trial.program = "/"
            trial.cores = request.cores
            trial.replicants = request.replicants
            trial[keyPath: list] = hosts
            try PlanCheck(plan: try SetupPlan(trial)).run()
            return hosts
        }
    }

    private mutating func askForNames() throws {
        let known = try SetupRequest.hosts(request.nginx.isEmpty ? request.cores + request.replicants : request.nginx)
        let standard = (known.isEmpty ? ThisMachine.hosts : known).map(\.description).joined(separator: " ")
        let question = "Host names or addresses that devices and browsers connect to"
        request.names = try ask(question, standard.isEmpty ? "localhost" : standard) { answer in
            try SetupRequest.hosts([answer]).map(\.description)
        }
    }

    private mutating func askForCertificate() throws {
        let names = try SetupRequest.hosts(request.names)
        while try confirm("Use your own certificate instead of a new private CA?", false) {
            var trial = request
            trial.certificateFile = try askForFile("Certificate with its chain, in PEM", nil)
            trial.keyFile = try askForFile("Its private key", request.keyFile)
            trial.authorityFile = try askForFile(
                "Root certificate, unless the CA is public", request.authorityFile ?? "none")
            do {
                _ = try GivenCertificate(trial, names: names)
                request = trial
                return
            } catch { complain(error) }
        }
    }

    /// - Returns: nil for `none`.
    private func askForFile(_ question: String, _ standard: String?) throws -> String? {
        try ask(question, standard) { answer in
            guard answer != "none" else { return nil }
            let path = Self.expanded(answer)
            _ = try OpenSSL.read(path)
            return path
        }
    }

    private func confirm(_ question: String, _ standard: Bool) throws -> Bool {
        try ask(question, standard ? "yes" : "no") { answer in
            switch answer.lowercased() {
            case "y", "yes": true
            case "n", "no": false
            default: throw SetupError("Answer yes or no.")
            }
        }
    }

    /// Asks until `read` accepts the answer.
    private func ask<Value>(_ question: String, _ standard: String?, read: (String) throws -> Value) throws -> Value {
        while true {
            let suffix = standard.map { " [\($0.escaped)]" } ?? ""
            say(question + suffix + ": ")
            guard let line = readLine() else {
                say("\n")
                throw SetupError("The input has ended. Nothing was written.")
            }
            let typed = String(line.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
            guard let answer = typed.isEmpty ? standard : typed else { continue }
            do { return try read(answer) } catch { complain(error) }
        }
    }

    private func complain(_ error: any Error) {
        for line in "\(error)".split(separator: "\n") { say("  \(String(line).escaped)\n") }
    }

    /// No shell has seen the answer.
    private static func expanded(_ path: String) -> String {
        guard path.hasPrefix("~/"), let home = getenv("HOME") else { return path }
        return String(cString: home) + path.dropFirst()
    }
}
