import ArgumentParser
import ConfigSchema
import Control
import JSONTree

struct SettingsCommands: ParsableCommand {
    static let configuration = group(
        "conf", "The configuration, and settings for all nodes: set, load [--merge | --replace].",
        [Show.self, Keys.self, Set.self, Unset.self, Load.self, Shared.self])

    struct Show: NodeCommand {
        static let configuration = command("show", "Show the active configuration, without its secrets.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "Only this key, such as mqtt.max_packet_size.") var key: String?

        func run(on node: NodeSession) throws {
            try node.show(SettingsOperations.show, .init(key: key), json: \.value, text: \.yaml)
        }
    }

    struct Keys: NodeCommand {
        static let configuration = command("show_keys", "List the configuration's top-level keys.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws { try node.show(SettingsOperations.keys, Empty()) { $0.lines { $0 } } }
    }

    struct Set: NodeCommand {
        static let configuration = command("set", "Set a key for all nodes of the cluster.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "Such as mqtt.max_packet_size.") var key: String
        @Argument(help: "In YAML.") var value: String

        func run(on node: NodeSession) throws {
            try node.show(SettingsOperations.set, .init(key: key, value: value), text: lines)
        }
    }

    struct Unset: NodeCommand {
        static let configuration = command("unset", "Remove a setting from all nodes.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "A key, or a group of keys.") var key: String

        func run(on node: NodeSession) throws { try node.show(SettingsOperations.unset, Target(id: key), text: lines) }
    }

    struct Load: NodeCommand {
        static let configuration = command("load", "Apply a file's keys to all nodes.")
        @OptionGroup var target: NodeTarget
        @Argument(help: "A configuration file.", completion: .file()) var file: String
        @Flag(help: "Keep the other settings for all nodes. This is the default.") var merge = false
        @Flag(help: "Remove the settings that are not in the file.") var replace = false

        func run(on node: NodeSession) throws {
            guard !merge || !replace else {
                throw ControlError(.invalid, "usage: sluice ctl conf load [--merge|--replace] <File>")
            }
            let source = SourceFile(name: file, bytes: try Input.file(file, failure: .notFound))
            if let problem = source.encodingProblem { throw ControlError(.rejected, problem.headline) }
            let text = String(decoding: source.bytes, as: UTF8.self)
            try node.show(SettingsOperations.load, .init(name: file, text: text, replace: replace)) {
                lines($0).isEmpty ? "\(file) has no keys: nothing was changed.\n" : lines($0)
            }
        }
    }

    struct Shared: NodeCommand {
        static let configuration = command("shared", "Show the settings for all nodes.")
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try node.show(SettingsOperations.shared, Empty(), json: \.value) {
                $0.value == [:] ? "Nothing is set for all nodes.\n" : $0.yaml
            }
        }
    }

    private static func lines(_ change: SettingsOperations.Changed) -> String {
        let groups = [
            (change.inForce, "set for all nodes, effective now"),
            (
                change.afterRestart.filter { !change.unset.contains($0) },
                "set for all nodes, effective at each node's next start"
            ),
            (
                change.unset.filter { !change.afterRestart.contains($0) },
                "reset to each node's own configuration, effective now"
            ),
            (
                change.unset.filter(change.afterRestart.contains),
                "reset to each node's own configuration, effective at its next start"
            ),
        ]
        return groups.filter { !$0.0.isEmpty }.lines { "\($0.0.joined(separator: ", ")): \($0.1)" }
    }
}
