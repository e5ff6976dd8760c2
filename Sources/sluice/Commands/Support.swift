import Access
import AccessBackends
import ArgumentParser
import ConfigSchema
import FoundationEssentials
import Glibc
import NodeConfig

/// Ends the program with code 1 and one sentence that says what to do.
struct Failure: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

enum Configuration {
    static let help: ArgumentHelp =
        "The node's configuration file. Default: $SLUICE_CONFIG, ./sluice.yaml, /etc/sluice/sluice.yaml, or none."

    /// The file that was given, or else the first that is found.
    static func locate(_ file: String?) -> String? {
        let named = ProcessInfo.processInfo.environment[EnvironmentOverrides.configurationVariable]
        return file ?? named.flatMap { $0.isEmpty ? nil : $0 }
            ?? ["sluice.yaml", "/etc/sluice/sluice.yaml"].first { FileManager.default.fileExists(atPath: $0) }
    }

    /// Where the node of that file is, and what it is called; the rest of the configuration is that of an empty file. Its relative paths
    /// begin at the file's folder.
    /// - Throws: after all problems have been printed.
    static func find(_ file: String?) throws -> BrokerConfiguration {
        try inFolder(of: file) { BrokerConfiguration.find(file: $0, environment: .process(), catalogue: .full) }
    }

    /// The configuration of a node in that file, with variables and what is set for all nodes.
    /// Also prints the warnings about its access rules.
    /// - Throws: after all problems have been printed.
    static func load(_ file: String?) throws -> BrokerConfiguration {
        try inFolder(of: file) {
            let loaded = BrokerConfiguration.load(file: $0, environment: .process(), catalogue: .full)
            Problems.print(loaded.configuration?.identityWarnings(in: .process()) ?? [])
            return loaded
        }
    }

    /// The same for the node itself, which goes on in the file's folder.
    static func enter(_ file: String?) throws -> BrokerConfiguration {
        try enter(file) { BrokerConfiguration.load(file: $0, environment: .process(), catalogue: .full) }
    }

    private static func inFolder(
        of file: String?, _ body: (String?) -> BrokerConfiguration.Loaded
    ) throws -> BrokerConfiguration {
        let here = FileManager.default.currentDirectoryPath
        var configuration = try enter(file, body)
        let there = FileManager.default.currentDirectoryPath
        if there != here, !configuration.node.dataDirectory.hasPrefix("/") {
            configuration.node.dataDirectory = there + "/" + configuration.node.dataDirectory
        }
        guard FileManager.default.changeCurrentDirectoryPath(here) else { throw Failure("\(here) no longer exists") }
        return configuration
    }

    private static func enter(
        _ file: String?, _ body: (String?) -> BrokerConfiguration.Loaded
    ) throws -> BrokerConfiguration {
        let given = locate(file)
        let url = given.map { URL(fileURLWithPath: $0) }
        let folder = url?.deletingLastPathComponent().path ?? "."
        // Without one there is no such file either, which is said below.
        let hasEntered = FileManager.default.changeCurrentDirectoryPath(folder)
        let file = hasEntered && given?.contains("/") == true ? url?.path : given
        let loaded = body(file)
        Problems.print(loaded.problems)
        guard let configuration = loaded.configuration else { throw ExitCode(1) }
        return configuration
    }
}

/// Problems go to standard error, in colour on a terminal.
enum Problems {
    static func print(_ problems: [ConfigProblem]) {
        guard !problems.isEmpty else { return }
        print(line: ProblemRenderer(colours: Terminal.hasColours(2)).render(problems))
    }

    static func print(_ warnings: [IdentityWarning]) {
        for warning in warnings { print(line: "warning: \(warning)".escaped) }
    }

    static func print(line: String) {
        let line = line.hasSuffix("\n") ? line : line + "\n"
        guard LogOutput.isNode.load(ordering: .relaxed) else {
            Console.write(line, to: STDERR_FILENO)
            return
        }
        LogOutput.standardError.write(Array(line.utf8))
    }
}
