import Access
import AccessBackends
import ArgumentParser
import ConfigSchema
import Control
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
        named(file)
            ?? [localFile, InstalledService.configurationFile].first { FileManager.default.fileExists(atPath: $0) }
    }

    /// The same for a command that talks to a node. The installed service comes before a file in this folder whose node
    /// is not running, such as the sample of an unpacked tarball.
    /// - Parameter isCautious: for a command that must not reach the service by accident. It skips the file in this
    ///   folder only if that has never had a node.
    /// - Returns: also the error for a change, which the user may have meant for a node that has run in this folder.
    static func locateNode(_ file: String?, isCautious: Bool = false) -> (file: String?, refusal: ControlError?) {
        guard named(file) == nil, InstalledService.exists else { return (locate(file), nil) }
        let service = InstalledService.configurationFile
        guard access(localFile, F_OK) == 0, !InstalledService.isConfigured(by: localFile) else { return (service, nil) }
        let local = BrokerConfiguration.find(file: localFile, environment: .process(), catalogue: .full).configuration
        guard let directory = local?.node.dataDirectory, !DataDirectory.isLocked(directory) else {
            return (localFile, nil)
        }
        let isUsed = access(directory + "/sluice.lock", R_OK) == 0
        // Without permission, it is unknown whether that node is running.
        guard isUsed ? !isCautious : errno != EACCES else {
            Problems.print(line: "Using ./\(localFile). For the installed service, add: --config \(service)")
            return (localFile, nil)
        }
        Problems.print(line: "Using \(service), because the node of ./\(localFile) is not running.")
        let refusal = ControlError(
            .unreachable,
            "nothing was changed, because the command may be meant for the stopped node of ./\(localFile)\n"
                + "Next: start that node, or for the installed service add: --config \(service)")
        return (service, isUsed ? refusal : nil)
    }

    private static let localFile = "sluice.yaml"

    private static func named(_ file: String?) -> String? {
        let variable = ProcessInfo.processInfo.environment[EnvironmentOverrides.configurationVariable]
        return file ?? variable.flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Where the node of that file is, and what it is called; the rest of the configuration is that of an empty file. Its relative paths
    /// begin at the file's folder.
    /// - Throws: after all problems have been printed.
    static func find(_ file: String?, isCautious: Bool = false) throws -> BrokerConfiguration {
        try inFolder(of: locateNode(file, isCautious: isCautious).file) {
            BrokerConfiguration.find(
                file: $0, environment: InstalledService.environment(ofConfiguration: $0), catalogue: .full)
        }
    }

    /// The configuration of a node in that file, with variables and what is set for all nodes.
    /// Also checks its authorizers, and prints the warnings about their rules.
    /// - Throws: after all problems have been printed.
    static func load(_ file: String?) throws -> BrokerConfiguration {
        try inFolder(of: locate(file) ?? locateNode(nil).file) {
            let environment = InstalledService.environment(ofConfiguration: $0, warns: true)
            let loaded = BrokerConfiguration.load(file: $0, environment: environment, catalogue: .full)
            for source in loaded.configuration?.access.authorization.sources ?? [] {
                do { try source.check(readFile: environment.readFile) } catch {
                    Problems.print(loaded.problems)
                    throw Failure("\(error)")
                }
            }
            Problems.print(loaded.configuration?.identityWarnings(in: environment) ?? [])
            return loaded
        }
    }

    /// The same for the node itself, which goes on in the file's folder.
    static func enter(_ file: String?) throws -> BrokerConfiguration {
        try enter(locate(file)) { BrokerConfiguration.load(file: $0, environment: .process(), catalogue: .full) }
    }

    private static func inFolder(
        of file: String?, _ body: (String?) throws -> BrokerConfiguration.Loaded
    ) throws -> BrokerConfiguration {
        if let file, access(file, R_OK) != 0, errno == EACCES {
            throw ControlError(
                .forbidden,
                "this user has no permission to read \(file)\nNext: run the command with sudo, or as the node's user")
        }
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
        _ given: String?, _ body: (String?) throws -> BrokerConfiguration.Loaded
    ) throws -> BrokerConfiguration {
        let url = given.map { URL(fileURLWithPath: $0) }
        let folder = url?.deletingLastPathComponent().path ?? "."
        // Without one there is no such file either, which is said below.
        let hasEntered = FileManager.default.changeCurrentDirectoryPath(folder)
        let file = hasEntered && given?.contains("/") == true ? url?.path : given
        let loaded = try body(file)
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
