import Access
import ArgumentParser
import ConfigSchema
import Control
import Glibc

struct SecretCommands: ParsableCommand {
    static let configuration = group(
        "secrets", "The values of ${secret:NAME} in rules, which all nodes share.",
        [List.self, SetValue.self, Delete.self])

    struct List: NodeCommand {
        static let configuration = command("list", "List secrets and what uses them, without their values.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(SecretOperations.list, Empty()) { secrets in
                secrets.listed(or: "No secrets.") {
                    [
                        Cell("Name", $0.name), Cell("Changed", Text.shortTime($0.updatedAt)), Cell("By", $0.updatedBy),
                        Cell("Used by", $0.usedBy.joined(separator: ", ")),
                    ]
                }
            }
        }
    }

    struct SetValue: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create a secret or replace its value, from standard input.",
            discussion: """
                A terminal is asked for one line, which is not shown. Redirect a value of several lines from a file. \
                One final newline is dropped.
                """)
        @OptionGroup var target: NodeTarget
        @Argument(help: "The NAME in ${secret:NAME}.") var name: String
        /// Declared so that the usage error does not repeat a value.
        @Argument(parsing: .allUnrecognized, help: .private) var rest: [String] = []

        func run(on node: NodeSession) throws {
            guard rest.isEmpty, !name.contains("=") else {
                throw ControlError(
                    .invalid,
                    "there is an unknown option or a further argument; the value is read from standard input, since other users can see arguments\nNext: sluice ctl secrets set NAME < FILE"
                )
            }
            guard SecretSource.isValid(name: name) else { throw ControlError(.invalid, SecretSource.nameRule) }
            try node.change(SecretOperations.set, .init(name: name, value: readValue()))
        }

        private func readValue() throws -> String {
            var bytes: [UInt8] = []
            // The limit has room for the longest value as UTF-16, with its byte order mark and line end.
            let limit = 2 * SecretTable.maxValueBytes + 8
            if isatty(0) == 1 {
                bytes += getpass("Value of \(name): ").map { String(cString: $0) }?.utf8 ?? "".utf8
            } else {
                while bytes.count < limit, let byte = UInt8(exactly: getchar()) { bytes.append(byte) }
            }
            // The node refuses a value that is too long, which may have been cut within a character.
            guard bytes.count < limit else { return String(decoding: bytes, as: UTF8.self) }
            do { bytes = try TextDecoding.utf8(bytes) } catch {
                throw ControlError(
                    .invalid, "the value \(error.cause)\nNext: save it as UTF-8, or encode a binary value as Base64")
            }
            if bytes.last == 0x0A { bytes.removeLast(bytes.suffix(2) == [0x0D, 0x0A] ? 2 : 1) }
            guard !bytes.isEmpty else { throw ControlError(.invalid, "there is no value on standard input") }
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    struct Delete: NodeCommand {
        static let configuration = command("delete", "Delete a secret that nothing uses.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "The secret's name.") var name: String

        func run(on node: NodeSession) throws { try node.change(SecretOperations.delete, Target(id: name)) }
    }
}
