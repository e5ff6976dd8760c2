import ArgumentParser
import CCrypto
import Control

/// The version that `--version`, `$SYS` and the start-up line show.
let sluiceVersion = "0.6.0"

@main
struct Sluice: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sluice", abstract: "An MQTT broker with an SQL rule engine.",
        version: sluiceVersion,
        subcommands: [
            InitCommand.self,
            Start.self, StatusCommand.self, Stop.self, Ctl.self, Rules.self, ArchiveCommands.self, TraceCommands.self,
            Config.self, BenchCommands.self,
            Import.self, Doctor.self,
        ])

    /// As the library does it, but for the exit code of wrong usage, which is 2 with all commands.
    static func main() async {
        // libcrypto's cleanup at exit races with threads that are ending. Only its first user can turn that off, which
        // would otherwise be libcurl or a database's library.
        OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
        do {
            if let problem = Terminal.problem { throw ControlError(.invalid, problem) }
            var arguments = arguments
            if arguments.first == "ctl" {
                guard let ordered = try Ctl.ordered(Array(arguments.dropFirst())) else {
                    return print(Ctl.table, terminator: "")
                }
                arguments = ["ctl"] + ordered
            }
            var command = try parseAsRoot(arguments)
            if var command = command as? any AsyncParsableCommand { try await command.run() } else { try command.run() }
        } catch {
            let wantsJSON =
                ["init", "ctl", "status", "stop", "doctor"].contains(arguments.first) && arguments.contains("--json")
            if let error = error as? ControlError { exit(withError: error.reported(json: wantsJSON)) }
            guard exitCode(for: error) == .validationFailure else { exit(withError: error) }
            exit(withError: ControlError(.invalid, fullMessage(for: error)).reported(json: wantsJSON))
        }
    }

    private static var arguments: [String] {
        var arguments = Array(CommandLine.arguments.dropFirst())
        // A statement that begins with a comment looks like an option.
        if arguments.count > 2, arguments[..<2] == ["rules", "try"], arguments[2].hasPrefix("--"),
            arguments[2].dropFirst(2).first?.isWhitespace == true
        {
            arguments[2] = " " + arguments[2]
        }
        return arguments
    }
}
