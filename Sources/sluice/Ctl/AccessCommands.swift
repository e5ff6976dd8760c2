import Access
import ArgumentParser
import ConfigSchema
import Control
import FoundationEssentials
import Glibc
import JSONTree
import Management

struct AccessCommands: ParsableCommand {
    static let configuration = group("access", "Access control files.", [Reload.self])

    struct Reload: NodeCommand {
        static let configuration = command("reload", "Reload password files, keys, certificates and access lists.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws { try node.change(AccessOperations.reload, Empty()) }
    }
}

struct UserCommands: ParsableCommand {
    static let configuration = group(
        "users", "Built-in MQTT users: add [--scram], passwd, del, import, export.",
        [List.self, Add.self, Passwd.self, Delete.self, Import.self, Export.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List built-in users.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(AccessOperations.users, Empty()) { users in
                users.listed(or: "No users.") {
                    [Cell("User", $0.userId), Cell("Superuser", flag: $0.isSuperuser)]
                }
            }
        }
    }

    struct Add: NodeCommand {
        static let configuration = command("add", "Add a built-in user.")
        @OptionGroup var target: NodeTarget
        enum Rank: String, CaseIterable, ExpressibleByArgument { case superuser }

        @Argument(help: "The user's name, or client id.") var userID: String
        @Argument(help: "- reads it from standard input.") var password: String
        @Argument(help: "A superuser bypasses authorization.") var rank: Rank?
        @Flag(help: "Store a verifier for SCRAM.") var scram = false

        func run(on node: NodeSession) throws {
            try node.change(
                AccessOperations.addUser,
                .init(userId: userID, password: Input.password(password), isSuperuser: rank != nil, scram: scram))
        }
    }

    struct Passwd: NodeCommand {
        static let configuration = command("passwd", "Change a built-in user's password.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The user's name, or client id.") var userID: String
        @Argument(help: "- reads it from standard input.") var password: String
        @Flag(help: "Store a verifier for SCRAM.") var scram = false

        func run(on node: NodeSession) throws {
            try node.change(
                AccessOperations.updateUser, .init(userId: userID, password: Input.password(password), scram: scram))
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command("del", "Remove a built-in user and end their sessions.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The user's name, or client id.") var userID: String

        func run(on node: NodeSession) throws { try node.change(AccessOperations.removeUser, Target(id: userID)) }
    }

    struct Import: NodeCommand {
        static let configuration = command(
            "import", "Add the users of an export, a mosquitto_passwd file, or EMQX's CSV or JSON.")
        @OptionGroup var target: NodeTarget
        enum Content: String, CaseIterable, ExpressibleByArgument { case plain, hash }

        @Argument(help: "The file.", completion: .file()) var file: String
        @Argument(help: "Whether the file contains passwords or password hashes.") var content = Content.hash

        func run(on node: NodeSession) throws {
            let bytes = try Input.file(file, failure: .rejected)
            try node.show(
                AccessOperations.importUsers,
                .init(content: Data(bytes).base64EncodedString(), plain: content == .plain)
            ) {
                "\($0.added) of \($0.added + $0.skipped) users were added\($0.skipped > 0 ? "; the others already exist" : "").\n"
            }
        }
    }

    struct Export: NodeCommand {
        static let configuration = command("export", "Print built-in users with their password hashes.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(AccessOperations.exportUsers, Empty()) {
                String(decoding: $0.encoded(pretty: true), as: UTF8.self) + "\n"
            }
        }
    }
}

struct ACLCommands: ParsableCommand {
    static let configuration = group("acl", "Built-in access rules.", [List.self, Add.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List built-in access rules.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            func name(_ list: AccessOperations.RuleList) -> String {
                list.kind == "all" ? "all" : "\(list.kind) \(list.name)"
            }
            func json(_ list: AccessOperations.RuleList) -> JSONValue {
                ["for": .string(name(list)), "rules": .array(list.rules.map { .string($0.text) })]
            }
            try node.show(AccessOperations.rules, Empty(), json: { $0.map(json) }) { lists in
                lists.flatMap { list in list.rules.enumerated().map { row($1, number: $0 + 1, for: name(list)) } }
                    .listed(or: "No rules.") { $0 }
            }
        }

        private func row(_ rule: JSONValue, number: Int, for subject: String) -> [Cell] {
            var rest = rule.members ?? [:]
            func take(_ key: String) -> String? { rest.removeValue(forKey: key).map { $0.string ?? $0.text } }
            let cells = [
                Cell("For", subject), Cell("Rule", "\(number)"), Cell("Permission", take("permission")),
                Cell("Action", take("action")),
                Cell("Topic", take("topic")),
            ]
            let more = rule.members == nil ? rule.text : rest.isEmpty ? nil : JSONValue.object(rest).text
            return cells + [Cell("Conditions", more, .text)]
        }
    }

    struct Add: NodeCommand {
        static let configuration = command("add", "Add a built-in access rule.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "clientid, username or all.", completion: .list(["clientid", "username", "all"])) var kind:
            String
        @Argument(
            help:
                "The name (omit it for all), then the rule in YAML: '{permission: allow, action: publish, topic: a/#}'."
        ) var nameAndRule: [String]
        @Flag(help: "Put it before the list's other rules. The first matching rule decides.") var first = false

        func run(on node: NodeSession) throws {
            let usage = "usage: sluice ctl acl add clientid|username <Name> <Rule>, or: acl add all <Rule>"
            guard nameAndRule.count <= 2, let text = nameAndRule.last else { throw ControlError(.invalid, usage) }
            let parsed = YAMLParser.parse(SourceFile(name: "rule", text: text))
            guard let document = parsed.documents.first, !parsed.problems.hasErrors,
                let rule = AccessFile.json(ofRule: document).map(SubmittedRule.expandingOmissions)
            else {
                throw ControlError(.invalid, "the rule is not valid YAML; \(usage)")
            }
            let list = AccessOperations.RuleList(kind: kind, name: nameAndRule.dropLast().first ?? "", rules: [rule])
            guard first else { return try change(.append, list, on: node) }
            try report(node.client.run(AccessOperations.prependRules, list), on: node)
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command(
            "del", "Remove the rules for a client, for a user or for all, or one of them.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "clientid, username or all.", completion: .list(["clientid", "username", "all"])) var kind:
            String
        @Argument(help: "The name (omit it for all).") var name: String?
        @Option(help: ArgumentHelp("Remove only this rule of the list, counted from 1.", valueName: "number")) var rule:
            Int?

        func run(on node: NodeSession) throws {
            guard (kind == "all") == (name == nil) else {
                throw ControlError(.invalid, "usage: sluice ctl acl del clientid|username <Name>, or: acl del all")
            }
            guard let rule else { return try change(.remove, .init(kind: kind, name: name ?? ""), on: node) }
            try node.change(AccessOperations.removeRule, .init(kind: kind, name: name ?? "", number: rule))
        }
    }

    private static func change(
        _ mode: AccessOperations.RuleMode, _ list: AccessOperations.RuleList, on node: NodeSession
    ) throws {
        try report(node.client.run(AccessOperations.changeRules, .init(mode: mode, lists: [list])), on: node)
    }

    /// Warnings go to standard error, also with `--json`.
    private static func report(_ changed: AccessOperations.RulesChanged, on node: NodeSession) throws {
        var changed = changed
        let (warnings, overlaps) = (changed.warnings.take() ?? [], changed.overlaps.take() ?? [])
        try node.print(changed, text: Text.done(note: changed.note))
        Problems.print(warnings)
        for overlap in overlaps { Problems.print(line: "warning: \(overlap)".escaped) }
    }
}

extension Ban.Kind: ExpressibleByArgument {}

struct BanCommands: ParsableCommand {
    static let configuration = group("banned", "Bans.", [List.self, Add.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List the active bans.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            func until(_ ban: AccessOperations.BanRecord) -> String {
                ban.until.map { Text.time($0 * 1000) } ?? "infinity"
            }
            func json(_ ban: AccessOperations.BanRecord) -> JSONValue {
                [
                    "as": .string(ban.kind.rawValue), "who": .string(ban.who), "by": JSONValue(text: ban.by),
                    "reason": JSONValue(text: ban.reason),
                    "at": .integer(Int(ban.at ?? 0)), "until": .string(until(ban)),
                ]
            }
            try node.show(AccessOperations.bans, Empty(), json: { $0.map(json) }) { bans in
                bans.listed(or: "No bans.") {
                    [
                        Cell("Kind", $0.kind.rawValue), Cell("Who", $0.who),
                        Cell("Until", $0.until == nil ? "no end" : Text.shortTime(until($0))),
                        Cell("By", $0.by, .minor),
                        Cell("Reason", $0.reason, .text),
                    ]
                }
            }
        }
    }

    struct Add: NodeCommand {
        static let configuration = command("add", "Ban clients and end their sessions.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "What the ban matches on.") var kind: Ban.Kind
        @Argument(help: "The name, address, pattern or network.") var who: String
        @Argument(help: "Such as 10m or 2h.") var duration = "infinity"
        @Argument(help: "Why.") var reason: [String] = []

        func run(on node: NodeSession) throws {
            var ban = AccessOperations.BanRecord(kind: kind, who: who, reason: reason.joined(separator: " "))
            var seconds: Int64?
            if duration != "infinity" {
                guard let length = Units.duration(duration), length > .zero else {
                    throw ControlError(.invalid, "\"\(duration)\" is not a duration such as 10m or 2h, or infinity")
                }
                seconds = max(1, length.components.seconds)
            }
            ban.until = seconds.map { Int64(time(nil)) + $0 }
            try node.show(
                AccessOperations.addBan, .init(ban: ban, replace: true, seconds: seconds),
                json: { _ in ["result": "ok"] }
            ) {
                _ in "ok\n"
            }
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command("del", "Lift a ban.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "What the ban matches on.") var kind: Ban.Kind
        @Argument(help: "The name, address, pattern or network.") var who: String

        func run(on node: NodeSession) throws {
            try node.change(AccessOperations.removeBans, [.init(kind: kind, who: who)])
        }
    }
}
