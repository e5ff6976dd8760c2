import ConfigSchema
import Foundation
import JSONTree

/// The configuration that the node runs with, and what of it is set for all nodes. [EMQX ctl: conf]
extension AdminCommands {
    static let configurationCommands: [Command] = [
        Command(
            name: "conf show", arguments: "[<Key>]", summary: "Show the configuration in force, without its secrets"
        ) { c, a throws(AdminError) in try c.configuration(a) },
        Command(name: "conf show_keys", arguments: "", summary: "List the configuration's first keys") {
            c, _ throws(AdminError) in
            let keys = c.settings.report.roots
            return Result(text: keys.map { $0 + "\n" }.joined(), data: .array(keys.map { .string($0) }))
        },
        Command(name: "conf set", arguments: "<Key> <Value>", summary: "Set a key for all nodes of the cluster") {
            c, a throws(AdminError) in
            try c.set(a)
        },
        Command(name: "conf unset", arguments: "<Key>", summary: "Take back what is set for all nodes") {
            c, a throws(AdminError) in
            try c.unset(try Self.one(a, "conf unset <Key>"))
        },
        Command(
            name: "conf load", arguments: "[--merge|--replace] <File>",
            summary: "Set the keys of a file for all nodes; with --replace, take back the others"
        ) { c, a throws(AdminError) in try c.loadSettings(a) },
        Command(name: "conf shared", arguments: "", summary: "Show what is set for all nodes") {
            c, _ throws(AdminError) in
            try c.sharedSettings()
        },
    ]

    private func configuration(_ arguments: [String]) throws(AdminError) -> Result {
        guard arguments.count <= 1 else { throw .usage("usage: sluice ctl conf show [<Key>]") }
        let report = settings.report
        guard let text = report.yaml(arguments.first), let json = report.json(arguments.first) else {
            throw .notFound("there is no key \"\(arguments[0])\"; sluice config reference lists them")
        }
        return Result(text: text, data: try data(json))
    }

    private func data(_ json: String) throws(AdminError) -> JSONValue {
        do { return try JSONDecoder().decode(JSONValue.self, from: Data(json.utf8)) } catch {
            throw .failed("the configuration can't be shown as JSON: \(error)")
        }
    }

    /// Either way as `conf load` takes it.
    private func sharedSettings() throws(AdminError) -> Result {
        let shared = settings.shared
        var values: [String: JSONValue] = [:]
        for (key, value) in shared.shown { values[key] = try data(value) }
        return Result(text: values.isEmpty ? "Nothing is set for all nodes.\n" : shared.lines, data: .object(values))
    }

    // MARK: Change

    private static func isKey(_ text: String) -> Bool {
        !text.split(separator: ".", omittingEmptySubsequences: false).contains("")
    }

    private static func noKey(_ text: String) -> String {
        "\"\(text)\" is no key; they are written like mqtt.max_packet_size"
    }

    private func set(_ arguments: [String]) throws(AdminError) -> Result {
        guard arguments.count == 2 else { throw .usage("usage: sluice ctl conf set <Key> <Value>") }
        guard Self.isKey(arguments[0]) else { throw .usage(Self.noKey(arguments[0])) }
        return try change(SharedSettings.parsed(arguments[1], for: arguments[0]).values.mapValues { $0 })
    }

    private func unset(_ key: String) throws(AdminError) -> Result {
        let keys = settings.shared.keys(under: key)
        guard !keys.isEmpty else {
            throw .notFound("\"\(key)\" is not set for all nodes; sluice ctl conf shared lists what is")
        }
        return try change(Dictionary(uniqueKeysWithValues: keys.map { ($0, nil) }))
    }

    /// Arguments: options, then the file's name and content.
    private func loadSettings(_ arguments: [String]) throws(AdminError) -> Result {
        let usage = "conf load [--merge|--replace] <File>"
        let options = try CommandOptions(
            Array(arguments.prefix { $0.hasPrefix("--") }), allowed: ["merge", "replace"], usage: usage)
        let file = arguments.drop { $0.hasPrefix("--") }
        guard file.count == 2, let name = file.first, let text = file.last,
            !options.has("merge") || !options.has("replace")
        else { throw .usage("usage: sluice ctl \(usage)") }
        let parsed = YAMLParser.parse(SourceFile(name: name, text: text))
        guard !parsed.problems.hasErrors else { throw .failed(ProblemRenderer().render(parsed.problems)) }
        guard parsed.documents.count == 1, parsed.documents[0].kind == .mapping else {
            let hint = SourceFile(name: name, text: "").formatHint.map { "\nNext: \($0)" } ?? ""
            throw .failed("\(name) is not one mapping of keys, as a configuration is\(hint)")
        }
        let shared = settings.shared
        var changes: [String: String?] = [:]
        for (key, value) in SharedSettings(parsed.documents[0]).values {
            guard Self.isKey(key) else { throw .failed("\(name): \(Self.noKey(key))") }
            guard let value = shared.restored(value, for: key) else {
                throw .failed(
                    "\(name): \(key) has ****** in place of a secret\nNext: write a reference there, such as ${env:NAME}"
                )
            }
            changes[key] = value
        }
        guard !changes.isEmpty else {
            guard !options.has("replace") || shared.values.isEmpty else {
                throw .failed(
                    "\(name) has no keys, and what is set for all nodes stays\nNext: sluice ctl conf unset <Key> takes a key back"
                )
            }
            return Result(text: "\(name) has no keys: nothing was changed.\n", data: changed([], [], []))
        }
        if options.has("replace") {
            for key in shared.values.keys where changes[key] == nil { changes.updateValue(nil, forKey: key) }
        }
        return try change(changes, from: parsed.documents[0])
    }

    private func changed(_ live: [String], _ waiting: [String], _ unset: [String]) -> JSONValue {
        .object([
            "in_force": .array(live.map { .string($0) }), "after_restart": .array(waiting.map { .string($0) }),
            "unset": .array(unset.map { .string($0) }),
        ])
    }

    /// - Parameter file: where the values stand, if somebody has written them there.
    private func change(_ changes: [String: String?], from file: YAMLNode? = nil) throws(AdminError) -> Result {
        if let key = changes.keys.sorted().first(where: SharedSettings.isOfOneNode) {
            throw .failed("\(key) belongs to one node\nNext: write it into that node's configuration file")
        }
        let waiting: [String]
        do throws(SettingsManager.Failure) { waiting = try settings.change(changes) } catch {
            switch error {
            case .wrong(let problems):
                let inFile = file.map { BrokerConfiguration.problems(in: $0) } ?? []
                throw .failed(
                    "nothing was changed:\n"
                        + ProblemRenderer().render((inFile.isEmpty ? problems : inFile).withoutSecretLines()))
            case .cluster(let failure): throw AdminError(failure)
            case .tooLong, .partly, .file: throw .failed(error.description)
            }
        }
        let unset = changes.filter { $0.value == nil }.keys.sorted()
        let live = changes.keys.filter { !waiting.contains($0) && !unset.contains($0) }.sorted()
        let later = waiting.filter { !unset.contains($0) }
        func line(_ keys: [String], _ text: String) -> String {
            keys.isEmpty ? "" : "\(keys.joined(separator: ", ")): \(text)\n"
        }
        return Result(
            text: line(live, "set for all nodes, from now on")
                + line(later, "set for all nodes, each from its next start on")
                + line(unset.filter { !waiting.contains($0) }, "as each node's own configuration says, from now on")
                + line(
                    unset.filter { waiting.contains($0) },
                    "as each node's own configuration says, from its next start on"),
            data: changed(live, waiting, unset))
    }
}
