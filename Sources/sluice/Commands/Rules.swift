import ArgumentParser
import Buffers
import ConfigSchema
import FoundationEssentials
import RuleFiles

/// `sluice rules …`: works without a node, but for what is about the rules of a cluster.
struct Rules: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rules",
        abstract:
            "Check, test, explain, try and upgrade rules; show the language's functions and events; change the rules of a cluster.",
        subcommands: [
            Check.self, Test.self, Explain.self, Try.self, Upgrade.self, Functions.self, Events.self, Schema.self,
            Apply.self,
            Diff.self,
            Export.self, RuleCommands.History.self, RuleCommands.Rollback.self,
        ])
}

/// The files that a command works on.
struct RuleFileArguments: ParsableArguments {
    @Argument(help: "Rule files and directories.")
    var paths: [String] = ["rules"]

    /// - Throws: 1 after the problems have been printed, when a path can't be read.
    func sources() throws -> [SourceFile] {
        let (sources, problems) = RuleFileFinder.sources(paths)
        Problems.print(problems)
        if problems.hasErrors { throw ExitCode(1) }
        return sources
    }
}

extension Rules {
    struct Check: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check", abstract: "Check rule files and report all problems.",
            discussion: "Exit codes: 0 clean, 1 problems.")

        @OptionGroup var files: RuleFileArguments
        @Flag(help: "Treat warnings as errors.") var strict = false
        @Option(help: "text, json, github (workflow annotations) or sarif (2.1.0, for code scanning).")
        var format = ProblemReport.text
        @Flag(help: "The same as --format json.") var json = false

        func run() throws {
            let (sources, unreadable) = RuleFileFinder.sources(files.paths)
            let environment = InstalledService.environment(ofRules: files.paths)
            let loaded = RuleFileLoader.load(sources, RuleFileLoader.LoadOptions(environment: environment))
            let certificates = CertificateCheck.problems(in: loaded.definition, now: WallClock.microseconds / 1_000_000)
            let problems = unreadable + loaded.problems + certificates
            let warnings = problems.count { $0.severity == .warning }
            let format = json ? .json : format
            if format != .text {
                let report = try format.rendered(problems)
                if !report.isEmpty { print(report) }
            } else {
                Problems.print(problems)
                func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }
                let (rules, files) = (loaded.definition.rules.count, loaded.files.count)
                if !problems.hasErrors {
                    let also = warnings == 0 ? "" : ", \(count(warnings, "warning"))"
                    let hint = files == 0 ? "; subfolders are not searched" : ""
                    let payloads = loaded.definition.payloads
                    let others = [
                        (payloads.schemas.count, "schema"), (payloads.declarations.count, "payload declaration"),
                        (loaded.definition.validations.count, "validation"),
                        (loaded.definition.transformationDefinitions.count, "transformation"),
                    ].filter { $0.0 > 0 }.map { ", " + count($0.0, $0.1) }.joined()
                    print("\(count(rules, "rule"))\(others) in \(count(files, "file")): no errors\(also)\(hint)")
                }
            }
            if problems.hasErrors || strict && warnings > 0 { throw ExitCode(1) }
        }
    }
}

/// Pretty-printed JSON with sorted keys.
func prettyJSON(_ value: some Encodable) throws -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
    return String(decoding: try encoder.encode(value), as: UTF8.self)
}
