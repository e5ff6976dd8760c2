import AccessBackends
import ArgumentParser
import ConfigSchema
import RuleFiles

extension Rules {
    struct Schema: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "schema", abstract: "Print the JSON Schema of rule files, for editors.",
            discussion: "`sluice rules check` checks more: SQL, templates, references and required keys.")

        @Flag(help: "The output is JSON with or without this flag.") var json = false

        func run() { print(RuleFileSchema.text) }
    }
}

extension Config {
    struct Schema: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "schema", abstract: "Print the JSON Schema of the configuration file, for editors.",
            discussion: "`sluice config show` checks more: units, addresses, files and required keys.")

        @Flag(help: "The output is JSON with or without this flag.") var json = false

        func run() { print(JSONSchema.configuration(catalogue: .full)) }
    }
}
