import ArgumentParser
import ConfigSchema
import Foundation
import JSONTree
import Management

/// `sluice ctl`: asks the running node of a configuration file.
struct Control: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ctl", abstract: "Administrate a running node.",
        discussion: "Exit codes: 0 done, 1 failed, 2 usage, 3 node not reachable, 4 not found, 5 conflict.\n\n" + usage)

    @Option(name: .shortAndLong, help: "The node's configuration file.")
    var config: String?

    @Flag(help: "Print JSON.")
    var json = false

    @Flag(help: "With users add and users passwd: keep a verifier for SCRAM.")
    var scram = false

    @Flag(help: "With cluster join: give up what only this node has.")
    var discard = false

    @Flag(help: "With cluster force-leave: also a node that is alive. With cluster recover: though other cores answer.")
    var live = false

    @Flag(help: "With cluster recover: show what the stopped node's log knows.")
    var inspect = false

    @Flag(help: "With conf load: add to what is set for all nodes, as it does without this.")
    var merge = false

    @Flag(help: "With conf load: take back what is set for all nodes and does not stand in the file.")
    var replace = false

    @Option(help: "With cluster recover: this node, the only core that is kept.")
    var keep: String?

    @OptionGroup var moving: MovingOptions

    @OptionGroup var delivery: DeliveryOptions

    @Argument(help: "The command and its arguments.")
    var words: [String] = []

    static var usage: String {
        let width = AdminCommands.all.map { $0.name.count + $0.arguments.count + 1 }.max() ?? 0
        return AdminCommands.all.map { command in
            let left = "\(command.name) \(command.arguments)"
            return left + String(repeating: " ", count: max(0, width - left.count)) + " # \(command.summary)"
        }.joined(separator: "\n")
    }

    func run() throws {
        guard !words.isEmpty, words != ["help"] else {
            print(Self.usage)
            if words.isEmpty { throw ExitCode(2) }
            return
        }
        let configuration = try Configuration.find(config)
        do throws(AdminError) {
            let (command, words) = try split()
            if command == "cluster recover" { return try Recovery(configuration, json: json).run(inspect, keep, live) }
            let arguments = try prepared(words, for: command)
            let path = AdminServer.path(dataDirectory: configuration.node.dataDirectory)
            var answer = try AdminClient.run(
                path: path, command: command, arguments: arguments,
                seconds: Self.timeout(for: command))
            if moving.wait { answer = try MovingProgress(path: path, command: command).wait() }
            if json {
                Console.write(answer.data.encoded(pretty: true) + "\n".utf8)
            } else {
                print(answer.text, terminator: "")
            }
        } catch {
            throw error.reported(json: json)
        }
    }

    /// In seconds. A cluster is slow to agree when nodes are down, and `dlq` reads up to its whole queue from disk.
    private static func timeout(for command: String) -> Int {
        if command.hasPrefix("dlq ") || command == "sinks test" { return 600 }
        return command.hasPrefix("cluster ") || command == "rules reload" ? 90 : 10
    }

    /// Secrets come from standard input, so that no list of processes shows them; the node's folder is not ours.
    private func prepared(_ arguments: [String], for command: String) throws(AdminError) -> [String] {
        var arguments = arguments
        if ["users add", "users passwd"].contains(command), arguments.count > 1, arguments[1] == "-" {
            guard let line = readLine(strippingNewline: true), !line.isEmpty else {
                throw .usage("there is no password on standard input")
            }
            arguments[1] = line
        }
        if command == "users import", let path = arguments.first {
            arguments[0] = URL(fileURLWithPath: path).path
        }
        if command == "conf load" {
            guard arguments.count == 1 else { throw .usage("usage: sluice ctl conf load [--merge|--replace] <File>") }
            do throws(FileReading.Failure) {
                arguments.append(String(decoding: try FileReading.contents(ofFile: arguments[0]), as: UTF8.self))
            } catch { throw .notFound("\(arguments[0]) can't be read: \(error)") }
            arguments = [(merge, "--merge"), (replace, "--replace")].filter(\.0).map(\.1) + arguments
        } else if merge || replace {
            throw .usage("--merge and --replace are for conf load")
        }
        for (isSet, option) in [(scram, "--scram"), (discard, "--discard"), (live, "--live")] where isSet {
            arguments.append(option)
        }
        if moving.wait, !["node drain", "cluster rebalance"].contains(command) {
            throw .usage("--wait is for node drain and cluster rebalance")
        }
        return arguments + moving.arguments + delivery.arguments
    }

    /// The longest command that the words begin with, and the rest.
    private func split() throws(AdminError) -> (String, [String]) {
        for count in [2, 1] where words.count >= count {
            let name = words.prefix(count).joined(separator: " ")
            if AdminCommands.all.contains(where: { $0.name == name }) { return (name, Array(words.dropFirst(count))) }
        }
        let name = words.prefix(2).joined(separator: " ")
        let group = AdminCommands.all.map(\.name).filter { $0.hasPrefix(words[0] + " ") }
        let near = didYouMean(name, AdminCommands.all.map(\.name))
        let hint =
            near.map { "; did you mean \"\($0)\"?" }
            ?? (group.isEmpty ? "" : "; there are \(group.joined(separator: ", "))")
        throw .usage("there is no command \"\(name)\"\(hint)\nNext: sluice ctl help")
    }
}
