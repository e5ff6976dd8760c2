import ArgumentParser
import ConfigSchema
import Control

/// `sluice ctl`: administers a running node.
struct Ctl: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ctl", abstract: "Administer a running node.",
        discussion: """
            `sluice ctl help` lists all commands, and each has its own --help.

            Lists are tables; scripts use --json. In a pipe, the lists that EMQX also has take EMQX's forms. \
            SLUICE_OUTPUT=plain prints those on a terminal too, as under `ssh -t`; SLUICE_OUTPUT=terminal prints \
            tables into a pipe.

            Exit codes: 0 done, 1 failed, 2 usage, 3 node not reachable, 4 not found, 5 conflict.
            """,
        subcommands: [
            StatusCommand.self, BrokerCommands.self, ListenerCommands.self, AlarmCommands.self, LogCommands.self,
            AuditCommand.self,
            ClientCommands.self, SubscriptionCommands.self, TopicCommands.self, PublishCommand.self,
            RetainerCommands.self,
            DelayedCommands.self, ExclusiveCommands.self, RuleCommands.self, ActionCommands.self,
            SourceCommands.self, SecretCommands.self,
            PayloadCommands.self, DeadLetterCommands.self, QueueCommands.self,
            ArchiveControlCommands.self, SettingsCommands.self, EvacuationCommands.self, ClusterCommands.self,
            AccessCommands.self,
            UserCommands.self,
            ACLCommands.self, BanCommands.self, AdminCommands.self, APIKeyCommands.self,
        ])

    @OptionGroup var target: NodeTarget

    func run() throws {
        print(Self.table, terminator: "")
        throw ExitCode(2)
    }

    /// The words of all commands, with what they do.
    private static var commands: [(words: String, abstract: String)] {
        configuration.subcommands.flatMap { command -> [(String, String)] in
            let members = command.configuration.subcommands.filter { $0.configuration.shouldDisplay }
            guard !members.isEmpty else { return [(command._commandName, command.configuration.abstract)] }
            return members.map { ("\(command._commandName) \($0._commandName)", $0.configuration.abstract) }
        }
    }

    static var table: String {
        let width = commands.map(\.words.count).max() ?? 0
        return commands.map { "\($0.words.padded(to: width))  # \($0.abstract)\n" }.joined()
    }

    /// Options without a value; all others take one.
    private static let flags: Set<String> = [
        "--json", "--all-nodes", "--scram", "--discard", "--live", "--inspect", "--merge", "--replace",
        "--close-listeners", "--dry-run", "--now", "--stop", "--yes",
        "--ready", "--wait", "--retain", "--help", "-h", "--help-hidden", "--version", "--experimental-dump-help",
    ]

    /// Moves the command's words to the front, because options may come before or between them.
    /// - Parameter arguments: those after `ctl`.
    /// - Returns: nil for `ctl help`.
    static func ordered(_ arguments: [String]) throws(ControlError) -> [String]? {
        var (words, rest, unread) = ([String](), [String](), arguments[...])
        var command: any ParsableCommand.Type = Self.self
        while !command.configuration.subcommands.isEmpty, let argument = unread.popFirst() {
            if argument.hasPrefix("-"), !rest.contains("--") {
                rest.append(argument)
                if argument != "--", !flags.contains(argument), !argument.contains("="), let value = unread.popFirst() {
                    rest.append(value)
                }
            } else if argument == "help" {
                guard !words.isEmpty || !unread.allSatisfy({ $0 == "--json" }) else { return nil }
                rest.insert("--help", at: 0)
            } else if let next = command.configuration.subcommands.first(where: { $0._commandName == argument }) {
                words.append(argument)
                command = next
            } else {
                throw unknown(
                    (words + [argument] + (words.isEmpty ? unread.prefix(1).filter { !$0.hasPrefix("-") } : [])).joined(
                        separator: " "))
            }
        }
        guard !words.isEmpty, !command.configuration.subcommands.isEmpty,
            !rest.contains(where: { $0 == "-h" || $0.hasPrefix("--help") })
        else {
            return words + rest + unread
        }
        guard let fallback = command.configuration.defaultSubcommand else {
            let group = words.joined(separator: " ")
            let members = command.configuration.subcommands.filter { $0.configuration.shouldDisplay }
            let names = members.map { $0._commandName }.joined(separator: ", ")
            throw ControlError(.invalid, "\"\(group)\" needs a subcommand: \(names)\nNext: sluice ctl \(group) --help")
        }
        return words + [fallback._commandName] + rest
    }

    private static func unknown(_ name: String) -> ControlError {
        let names = commands.map(\.words)
        let group = names.filter { $0.hasPrefix(name.prefix { $0 != " " } + " ") }
        let meant =
            name.hasPrefix("sinks")
            ? "actions" + name.dropFirst("sinks".count)
            : didYouMean(name, names + configuration.subcommands.map { $0._commandName })
        let hint =
            meant.map { "; did you mean \"\($0)\"?" }
            ?? (group.isEmpty ? "" : "; the commands are \(group.joined(separator: ", "))")
        return ControlError(.invalid, "there is no command \"\(name)\"\(hint)\nNext: sluice ctl help")
    }
}

extension ParsableCommand {
    static func command(_ name: String, _ abstract: String) -> CommandConfiguration {
        CommandConfiguration(commandName: name, abstract: abstract)
    }

    static func group(
        _ name: String, _ abstract: String, _ members: [any ParsableCommand.Type],
        default fallback: (any ParsableCommand.Type)? = nil
    ) -> CommandConfiguration {
        CommandConfiguration(commandName: name, abstract: abstract, subcommands: members, defaultSubcommand: fallback)
    }
}
