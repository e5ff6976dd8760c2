import ArgumentParser
import ConfigSchema
import Foundation
import JSONTree
import Management
import RuleFiles

/// The node that is asked, and how its answer is shown.
struct NodeArguments: ParsableArguments {
    @Option(name: .shortAndLong, help: "The configuration file of the node that is asked.")
    var config: String?

    @Flag(help: "Print JSON.")
    var json = false

    /// Asks, prints, and ends with the code that `sluice ctl` would end with.
    func ask(_ command: String, _ arguments: [String] = []) throws {
        let path = AdminServer.path(dataDirectory: try Configuration.find(config).node.dataDirectory)
        do throws(AdminError) {
            let answer = try AdminClient.run(path: path, command: command, arguments: arguments, seconds: 60)
            if json {
                Console.write(answer.data.encoded(pretty: true) + "\n".utf8)
            } else {
                print(answer.text, terminator: "")
            }
        } catch {
            throw error.reported(json: json)
        }
    }
}

extension AdminError {
    /// Says it on standard error, and as JSON on standard output where that is wanted.
    /// - Returns: what the command ends with.
    func reported(json: Bool) -> ExitCode {
        if json {
            let data = JSONValue.object(["error": .string(description), "code": .integer(Int(exitCode))])
            Console.write(data.encoded(pretty: true) + "\n".utf8)
        }
        Problems.print(line: description)
        return ExitCode(exitCode)
    }
}

extension Rules {
    private static let codes = "Exit codes: 0 committed, 1 refused, 3 node not reachable, 5 conflict."

    /// Names and contents, as the admin socket takes them. A file is known to the cluster by its name alone, or by its path below the
    /// directory that was given: from wherever it is applied, it is the same.
    private static func contents(_ files: RuleFileArguments) throws -> [String] {
        let sources = try files.sources()
        // With --prune a wrong directory would take all rules away.
        guard !sources.isEmpty else {
            Problems.print(
                line: "there are no rule files in \(files.paths.joined(separator: ", ")); folders below don't count\n"
                    + "Next: name the folder that has them; to remove all rules, a file with `version: 1` alone")
            throw ExitCode(1)
        }
        // What is no text would arrive as another one.
        let problems = sources.filter { String(validating: $0.bytes, as: UTF8.self) == nil }
            .flatMap { YAMLParser.parse($0).problems }
        guard problems.isEmpty else {
            Problems.print(problems)
            throw ExitCode(1)
        }
        let names = sources.map { shortName($0.name, files.paths) }
        let isUnique = Set(names).count == names.count
        return ["--"]
            + zip(sources, names).flatMap { [isUnique ? $1 : $0.name, String(decoding: $0.bytes, as: UTF8.self)] }
    }

    private static func shortName(_ name: String, _ paths: [String]) -> String {
        for path in paths where name != path {
            let folder = path.hasSuffix("/") ? path : path + "/"
            if name.hasPrefix(folder) { return String(name.dropFirst(folder.count)) }
        }
        return URL(fileURLWithPath: name).lastPathComponent
    }

    struct Apply: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Put rule files in force on all nodes of the cluster.", discussion: Rules.codes)

        @OptionGroup var files: RuleFileArguments
        @OptionGroup var node: NodeArguments
        @Flag(help: "Only say what would change.") var dryRun = false
        @Flag(help: "Remove what was applied before and is not in these files.") var prune = false
        @Flag(help: "Also objects that come from a node's own files.") var takeOver = false

        func run() throws {
            let options = [(dryRun, "--dry-run"), (prune, "--prune"), (takeOver, "--take-over")]
            try node.ask("rules apply", options.filter(\.0).map(\.1) + Rules.contents(files))
        }
    }

    struct Diff: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show what applying rule files would change.", discussion: Rules.codes)

        @OptionGroup var files: RuleFileArguments
        @OptionGroup var node: NodeArguments

        func run() throws { try node.ask("rules apply", ["--dry-run"] + Rules.contents(files)) }
    }

    struct Export: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Print the rules of the cluster.")

        @OptionGroup var node: NodeArguments

        func run() throws { try node.ask("rules export") }
    }

    struct History: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the generations of the rules.")

        @OptionGroup var node: NodeArguments

        func run() throws { try node.ask("rules history") }
    }

    struct Rollback: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Go back to an earlier generation of the rules.", discussion: Rules.codes)

        @Argument(help: "The generation's number; see rules history.") var generation: Int
        @OptionGroup var node: NodeArguments

        func run() throws { try node.ask("rules rollback", ["\(generation)"]) }
    }
}
