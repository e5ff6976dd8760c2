import ArgumentParser
import ConfigSchema
import Control
import FoundationEssentials
import Glibc
import JSONTree
import Management
import NodeConfig

/// A command that asks a node.
protocol NodeCommand: ParsableCommand {
    associatedtype Selection: NodeSelection

    var target: Selection { get }
    func run(on node: NodeSession) throws
}

extension NodeCommand {
    func run() throws {
        let node = target.node
        do {
            try run(on: NodeSession(client: node.client(), isJSON: node.json, isClusterWide: target.allNodes))
        } catch let error as ControlError {
            throw error.reported(json: node.json)
        }
    }
}

protocol NodeSelection: ParsableArguments {
    var node: NodeTarget { get }
    var allNodes: Bool { get }
}

/// Which node is asked, and how its answer is printed.
struct NodeTarget: NodeSelection {
    @Option(name: .shortAndLong, help: Configuration.help, completion: .file())
    var config: String?

    @Option(help: "Use the REST API at this address instead of the local node, such as https://mqtt.example.com:18084.")
    var url: String?

    @Option(
        help: ArgumentHelp(
            "For --url. Other users can see it in the process list; \(EnvironmentOverrides.apiKeyVariable) avoids that.",
            valueName: "key:secret"))
    var apiKey: String?

    @Option(help: "For --url: the certificate authorities to trust instead of the system's.", completion: .file())
    var cacert: String?

    @Flag(help: "Print JSON.")
    var json = false

    var node: NodeTarget { self }
    var allNodes: Bool { false }

    func client() throws -> ControlClient {
        guard let url else {
            guard apiKey == nil, cacert == nil else {
                throw ControlError(.invalid, "--api-key and --cacert need --url")
            }
            let (file, refusal) = Configuration.locateNode(config)
            let socket = AdminSocket.path(dataDirectory: try Configuration.find(file).node.dataDirectory)
            return ControlClient(.socket(path: socket), refusingChanges: refusal)
        }
        let parts = (apiKey ?? ProcessInfo.processInfo.environment[EnvironmentOverrides.apiKeyVariable] ?? "").split(
            separator: ":", maxSplits: 1)
        guard parts.count == 2 else {
            throw ControlError(
                .invalid,
                "--url needs KEY:SECRET in \(EnvironmentOverrides.apiKeyVariable) or --api-key\nNext: sluice ctl api-keys add NAME, on the node"
            )
        }
        return ControlClient(.url(url, key: String(parts[0]), secret: String(parts[1]), caFile: cacert))
    }
}

/// For commands about what each node has for itself.
struct ClusterTarget: NodeSelection {
    @OptionGroup var node: NodeTarget

    @Flag(help: "Run on all nodes of the cluster, and show each result. Exits with 1 if one does not answer.")
    var allNodes = false
}

extension ControlError {
    var exitCode: Int32 {
        switch kind {
        case .invalid: 2
        case .unreachable: 3
        case .notFound: 4
        case .alreadyExists, .conflict, .readOnly: 5
        case .rejected, .unauthenticated, .forbidden, .tooLarge, .busy, .unavailable, .failed: 1
        }
    }

    /// Prints it on standard error, and if wanted as JSON on standard output.
    func reported(json: Bool) -> ExitCode {
        if json {
            Console.write(
                JSONValue.object(["error": .string(message), "code": .integer(Int(exitCode))]).encoded(pretty: true)
                    + "\n".utf8)
        }
        Problems.print(line: message)
        return ExitCode(exitCode)
    }
}

/// Input of commands besides their arguments.
enum Input {
    /// `-` reads a line from standard input, so that no list of processes shows the password.
    static func password(_ argument: String) throws(ControlError) -> String {
        guard argument == "-" else { return argument }
        var line: [UInt8] = []
        if isatty(0) == 1 {
            line += getpass("Password: ").map { String(cString: $0) }?.utf8 ?? "".utf8
        } else {
            while let byte = UInt8(exactly: getchar()), byte != 0x0A { line.append(byte) }
        }
        do { line = try TextDecoding.utf8(line) } catch {
            throw ControlError(.invalid, "the password \(error.cause)\nNext: give it as UTF-8")
        }
        if line.last == 0x0D { line.removeLast() }
        guard !line.isEmpty else { throw ControlError(.invalid, "there is no password on standard input") }
        return String(decoding: line, as: UTF8.self)
    }

    /// Everything up to the end of standard input, which may also be a socket: `/dev/stdin` cannot open one.
    static func standardInput() throws(Failure) -> [UInt8] {
        do { return try FileReading.contents(of: STDIN_FILENO, limit: .max) } catch {
            throw Failure("standard input cannot be read: \(error)")
        }
    }

    static func file(_ path: String, failure: ControlError.Kind) throws(ControlError) -> [UInt8] {
        do throws(FileReading.Failure) { return try FileReading.contents(ofFile: path) } catch {
            throw ControlError(failure, "cannot read \(path): \(error)")
        }
    }
}
