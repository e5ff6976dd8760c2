import ArgumentParser
import Control
import Glibc
import Management

/// `sluice stop`: has the local node shut down as on SIGTERM, and waits for that.
struct Stop: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop", abstract: "Stop the node on this machine, and wait until it has stopped.",
        discussion: "Exit codes: 0 stopped, 1 still stopping after the timeout, 3 the node is not running.")

    @Option(name: .shortAndLong, help: Configuration.help, completion: .file())
    var config: String?

    @Option(help: "How many seconds to wait.")
    var timeout: UInt16 = 120

    @Flag(help: "Print JSON.")
    var json = false

    func run() throws {
        let directory = try Configuration.find(config, isCautious: true).node.dataDirectory
        let client = ControlClient(.socket(path: AdminSocket.path(dataDirectory: directory)))
        do {
            let name = try client.run(NodeOperations.stop, Empty()).id
            let deadline = ContinuousClock.now + .seconds(timeout)
            while DataDirectory.isLocked(directory) {
                guard ContinuousClock.now < deadline else {
                    throw ControlError(
                        .failed, "\(name) is still stopping after \(timeout) s\nNext: see its log output")
                }
                usleep(20_000)
            }
            try NodeSession(client: client, isJSON: json, isClusterWide: false).print(
                ["node": name, "status": "stopped"], text: "Node '\(name)' is stopped\n")
        } catch let error as ControlError {
            throw error.reported(json: json)
        }
    }
}
