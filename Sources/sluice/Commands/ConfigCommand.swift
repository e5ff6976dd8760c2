import AccessBackends
import ArgumentParser
import NodeConfig

/// What the configuration file may say, and what it says.
struct Config: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Inspect the configuration file and its keys.",
        subcommands: [Show.self, Reference.self, Schema.self])

    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show the configuration that a node would start with, and where each value comes from.",
            discussion: "Secrets are not shown. `sluice ctl conf show` asks the running node.\n\n"
                + "Exit codes: 0 shown, 1 the configuration is invalid or has no such key.")

        @Option(name: .shortAndLong, help: Configuration.help, completion: .file())
        var config: String?
        @Flag(help: "Print JSON, without the source of each value.") var json = false
        @Argument(help: "A key, such as mqtt or listeners.tcp.default. Default: all.") var key: String?

        func run() throws {
            let report = try Configuration.load(config).report
            guard let shown = json ? report.json(key).map({ $0 + "\n" }) : report.yaml(key) else {
                Problems.print(
                    line: "the configuration has no key \"\(key ?? "")\"; sluice config reference lists the keys")
                throw ExitCode(1)
            }
            print(shown, terminator: "")
        }
    }

    struct Reference: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "reference", abstract: "Show the keys of the configuration.",
            discussion: "Exit codes: 0 shown, 1 no such key.")

        @Argument(help: "A key or key prefix, such as mqtt or listeners.tcp. Default: all.") var key: String?
        @Flag(help: "Print the reference page, docs/reference/config.md.") var markdown = false

        func run() throws {
            let reference = ConfigReference(catalogue: .full)
            if markdown { return print(ConfigPage.markdown(reference), terminator: "") }
            let rows = reference.sections.flatMap(\.rows).filter { row in
                key.map { row.path == $0 || row.path.hasPrefix($0 + ".") || row.path.hasPrefix($0 + "[") } ?? true
            }
            guard !rows.isEmpty else {
                Problems.print(line: "there is no key \"\(key ?? "")\"")
                throw ExitCode(1)
            }
            for row in rows {
                let shown = row.field.isRequired ? "required" : row.field.defaultText.map { "default \($0)" } ?? ""
                print(row.path)
                print("    \(row.field.expectation)\(shown.isEmpty ? "" : "; \(shown)")")
                if !row.field.doc.isEmpty { print("    \(row.field.doc)") }
                if let noEffect = row.field.noEffect { print("    no effect: \(noEffect)") }
            }
        }
    }
}
