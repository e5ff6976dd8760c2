import ArgumentParser
import Control
import Glibc
import Setup

/// `sluice init`: works without a node.
struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Write a secured setup for one node or a cluster.",
        usage: """
            sluice init
            sluice init --name <host> [--core <host> ...] [--replicant <host> ...] [--nginx <address>] [<options>]
            sluice init --import <dir> [--core <host> ...] [--replicant <host> ...] [<options>]
            sluice init add [--core <host> ...] [--replicant <host> ...] [--dir <dir>]
            sluice init remove [--core <name or host> ...] [--replicant <name or host> ...] [--dir <dir>]
            sluice init renew [--name <host> ...] [--drop-name <host> ...] [--cert <file> --key <file>] [--dir <dir>]
            """,
        discussion: """
            It writes a folder with each machine's configuration, certificates and systemd unit, and prints the next \
            commands. Clients need TLS and a login. On a terminal it asks questions, unless --name is given. \
            Hosts may be repeated, or separated by commas.

            Exit codes: 0 written; 1 a file is unusable or in the way, and nothing was written; 2 usage.
            """)

    enum Action: String, CaseIterable, ExpressibleByArgument { case add, remove, renew }

    @Argument(help: "Add nodes to an existing setup, remove nodes, or renew the certificate that its clients see.")
    var action: Action?
    @Option(help: host("A host name or IP address that devices and browsers connect to. renew adds it to the others."))
    var name: [String] = []
    @Option(help: host("For renew: a name that no client uses any more.")) var dropName: [String] = []
    @Option(help: host("A core node's address or host name. Name three; without any, the setup is a single node."))
    var core: [String] = []
    @Option(help: host("A replicant's address or host name.")) var replicant: [String] = []
    @Option(help: ArgumentHelp("The IP address from which nginx reaches the nodes.", valueName: "address"))
    var nginx: [String] = []
    @Option(
        help: file("Your certificate with its chain, in PEM. Default: one from a new private CA."), completion: .file())
    var cert: String?
    @Option(help: file("Its private key."), completion: .file()) var key: String?
    @Option(help: file("Its root certificate, unless the CA is public."), completion: .file()) var ca: String?
    @Option(help: "The setup's folder. Default: \(SetupRequest.defaultFolder).", completion: .directory)
    var dir: String?
    @Option(
        name: .customLong("import"),
        help: ArgumentHelp(
            "Take the listeners, access control and rules from the output of `sluice import emqx`.", valueName: "dir"),
        completion: .directory)
    var importedFolder: String?
    @Flag(help: "Also accept MQTT without TLS from the network, which exposes passwords.") var plainMqtt = false
    @Flag(help: "Run each part in its folder, without systemd or root.") var noService = false
    @Flag(help: "Archive the devices' messages for 7 days, up to 5GB, to trace lost ones.") var archive = false
    @Option(
        help: ArgumentHelp(
            "The absolute path of the nodes' data. Default: /var/lib/sluice, or with --no-service the node's folder.",
            valueName: "dir"),
        completion: .directory)
    var dataDir: String?
    @Option(help: file("The path of sluice on the nodes. Default: this program's."), completion: .file())
    var program: String?
    @Option(help: ArgumentHelp("The only IP address on which clients are accepted.", valueName: "address"))
    var bind: String?
    @Option(help: port("MQTT over TLS", .mqtts)) var mqttsPort: Int?
    @Option(help: port("MQTT over WebSocket with TLS", .wss)) var wssPort: Int?
    @Option(help: port("The dashboard and the REST API", .dashboard)) var dashboardPort: Int?
    @Option(help: port("MQTT without TLS", .mqtt)) var mqttPort: Int?
    @Option(help: port("The first of four ports that other nodes and nginx connect to", .node)) var nodePort: Int?
    @Flag(help: "Print the files and the next steps as JSON, and ask nothing.") var json = false

    func run() throws {
        let report: SetupReport
        do { report = try write() } catch let error as ControlError { throw error } catch {
            let message = "\(error)".split(separator: "\n").map { String($0).escaped }.joined(separator: "\n")
            throw ControlError((error as? SetupError)?.isUsage == true ? .invalid : .rejected, message)
        }
        Console.write(json ? try prettyJSON(report) + "\n" : report.text)
    }

    private func write() throws -> SetupReport {
        switch action {
        case .add: return try SetupRun.add(request)
        case .remove: return try SetupRun.remove(request)
        case .renew: return try SetupRun.renew(request)
        case nil:
            guard dropName.isEmpty else {
                throw ControlError(.invalid, "--drop-name applies only to sluice init renew.")
            }
            guard name.isEmpty, importedFolder == nil, !json, isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1
            else {
                return try SetupRun.create(request)
            }
            return try SetupRun.create(try SetupDialogue.complete(request) { Console.write($0, to: STDERR_FILENO) })
        }
    }

    private var request: SetupRequest {
        var request = SetupRequest()
        request.folder = dir
        request.names = name
        request.droppedNames = dropName
        request.cores = core
        request.replicants = replicant
        request.nginx = nginx
        request.certificateFile = cert
        request.keyFile = key
        request.authorityFile = ca
        request.allowsPlainMQTT = plainMqtt
        request.omitsService = noService
        request.hasArchive = archive
        request.dataDirectory = dataDir
        request.importedFolder = importedFolder
        request.program = program
        request.bind = bind
        let ports: [SetupPort: Int?] = [
            .mqtts: mqttsPort, .wss: wssPort, .dashboard: dashboardPort, .mqtt: mqttPort, .node: nodePort,
        ]
        request.ports = ports.compactMapValues { $0 }
        return request
    }

    private static func host(_ text: String) -> ArgumentHelp { ArgumentHelp(text, valueName: "host") }
    private static func file(_ text: String) -> ArgumentHelp { ArgumentHelp(text, valueName: "file") }

    private static func port(_ text: String, _ port: SetupPort) -> ArgumentHelp {
        ArgumentHelp("\(text). Default: \(port.standard).", valueName: "port")
    }
}
