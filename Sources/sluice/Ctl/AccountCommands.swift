import Access
import ArgumentParser
import Control

extension Role: ExpressibleByArgument {}

struct AdminCommands: ParsableCommand {
    static let configuration = group(
        "admins", "Users who log in to the REST API.", [List.self, Add.self, Passwd.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List the API's users.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(AccountOperations.administrators, Empty()) { users in
                users.listed(or: "No users.") {
                    [
                        Cell("User", $0.username), Cell("Role", $0.role.rawValue),
                        Cell("Description", $0.description, .text),
                    ]
                }
            }
        }
    }

    struct Add: NodeCommand {
        static let configuration = command("add", "Add a user of the API.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The user's name.") var name: String
        @Argument(help: "At least 8 characters; - reads it from standard input.") var password = "-"
        @Argument(help: "A description of the user.") var description: String?
        @Option(help: "The user's role.") var role = Role.administrator

        func run(on node: NodeSession) throws {
            try node.show(
                AccountOperations.addAdministrator,
                .init(username: name, password: Input.password(password), role: role, description: description)
            ) { _ in "ok\n" }
        }
    }

    struct Passwd: NodeCommand {
        static let configuration = command("passwd", "Change a user's password and log the user out.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The user's name.") var name: String
        @Argument(help: "At least 8 characters; - reads it from standard input.") var password = "-"

        func run(on node: NodeSession) throws {
            try node.show(
                AccountOperations.updateAdministrator, .init(username: name, password: Input.password(password))
            ) { _ in "ok\n" }
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command("del", "Remove a user of the API.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The user's name.") var name: String

        func run(on node: NodeSession) throws {
            try node.change(AccountOperations.removeAdministrator, Target(id: name))
        }
    }
}

struct APIKeyCommands: ParsableCommand {
    static let configuration = group(
        "api-keys", "API keys for programs that use the REST API.",
        [List.self, Add.self, Enable.self, Disable.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List API keys.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(AccountOperations.keys, Empty()) { keys in
                keys.listed(or: "No API keys.") {
                    [
                        Cell("Name", $0.name), Cell("Key", $0.apiKey), Cell("Role", $0.role.rawValue),
                        Cell("Enabled", flag: $0.enable),
                        Cell("Expires", $0.expiredAt == "infinity" ? "never" : Text.shortTime($0.expiredAt)),
                    ]
                }
            }
        }
    }

    struct Add: NodeCommand {
        static let configuration = command("add", "Create an API key, and print KEY:SECRET once.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "A name for the key.") var name: String
        @Option(help: "The key's role.") var role = Role.administrator
        @Option(help: "When it expires, in RFC 3339.") var expiredAt = "infinity"
        @Option(help: "A description of the key.") var desc: String?

        func run(on node: NodeSession) throws {
            try node.show(AccountOperations.addKey, .init(name: name, role: role, desc: desc, expiredAt: expiredAt)) {
                "\($0.apiKey):\($0.apiSecret ?? "")\n"
            }
        }
    }

    struct Enable: NodeCommand {
        static let configuration = command("enable", "Enable a disabled key.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The key's name.") var name: String

        func run(on node: NodeSession) throws {
            try node.show(AccountOperations.updateKey, .init(name: name, enable: true)) { _ in "ok\n" }
        }
    }

    struct Disable: NodeCommand {
        static let configuration = command("disable", "Disable a key without deleting it.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The key's name.") var name: String

        func run(on node: NodeSession) throws {
            try node.show(AccountOperations.updateKey, .init(name: name, enable: false)) { _ in "ok\n" }
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command("del", "Delete an API key.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The key's name.") var name: String

        func run(on node: NodeSession) throws { try node.change(AccountOperations.removeKey, Target(id: name)) }
    }
}
