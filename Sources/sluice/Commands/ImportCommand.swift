import ArgumentParser
import EMQXImport
import EMQXSyntax
import JSONTree

/// `sluice import …`: works without a node.
struct Import: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Convert another broker's configuration.", subcommands: [EMQX.self])

    struct EMQX: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "emqx", abstract: "Convert an EMQX 5 or 6 configuration to sluice.yaml and rule files.",
            discussion: "The report names every object as imported, changed, left out or unknown. Access control that "
                + "cannot be read or converted denies access. EMQX's unsafe settings are kept, and the report lists them.\n\n"
                + "Exit codes: 0 written; 1 bad input, a file exists, or --strict and something was left out or is unknown; 2 usage; "
                + "3 written, but without an MQTT listener."
        )

        @Argument(
            help: ArgumentHelp(
                "emqx.conf, cluster.hocon, base.hocon, acl.conf, a Compose or .env file, JSON from the REST API, or the .tar.gz of `data export`.",
                valueName: "file"), completion: .file())
        var files: [String]
        @Option(help: ArgumentHelp("The folder to write to.", valueName: "dir"), completion: .directory)
        var out: String
        @Flag(help: "Fail, and write nothing, if anything is left out or unknown.") var strict = false
        @Flag(help: "Open EMQX's default listeners to the network even without authentication.") var allowAnonymous =
            false
        @Option(
            help: ArgumentHelp(
                "The version whose defaults apply, such as 5.8.6. By default that of the image or the export.",
                valueName: "version"))
        var emqxVersion: String?
        @Flag(
            help: "Declare that the volumes, images and scripts that the import cannot read have no further settings.")
        var complete = false
        @Flag(help: "Keep rules, actions, authenticators and the like editable in the dashboard and the API.")
        var editable = false
        @Flag(help: "Overwrite existing files.") var force = false
        @Flag(help: "Print the report as JSON.") var json = false

        func validate() throws {
            if out.isEmpty { throw ValidationError("--out needs a folder.") }
            if let emqxVersion, EMQXVersion(emqxVersion)?.isSupported != true {
                throw ValidationError("--emqx-version needs a version from 5.0 on, such as 5.8.6.")
            }
        }

        func run() throws {
            do { try convert() } catch let failure as ImportFailure {
                if json {
                    print(try ProblemReport.json.rendered([failure.problem]))
                } else {
                    Problems.print([failure.problem])
                }
                throw ExitCode(1)
            }
        }

        private func convert() throws {
            let folder = try OutputFolder(out)
            var options = ImportOptions()
            options.allowsAnonymous = allowAnonymous
            options.version = emqxVersion.flatMap { EMQXVersion($0) }
            options.isComplete = complete
            options.isEditable = editable
            let result = try EMQXConversion(
                files.map { try InputFile(reading: $0) }, into: folder.path, options: options)
            guard !strict || result.report.leftOutCount == 0 else {
                print(json ? Self.json(result.report, written: [], others: []) : result.report.text)
                Problems.print(line: "Nothing was written, because --strict allows nothing to be left out or unknown.")
                throw ExitCode(1)
            }
            let others = try folder.write(result.files, overwrites: force)
            if json {
                print(Self.json(result.report, written: result.files.map(\.path), others: others))
            } else {
                printSummary(result, others: others)
            }
            if !result.report.hasListener { throw ExitCode(3) }
        }

        private func printSummary(_ result: EMQXConversion, others: [String]) {
            print(result.report.text)
            for path in others { print("\(path) is not from this import, and its rules run too.") }
            let count = result.files.count
            let config = "\(out)\(out.hasSuffix("/") ? "" : "/")sluice.yaml"
            let wrote = "Wrote \(count) file\(count == 1 ? "" : "s")"
            guard result.report.hasListener else {
                return print(
                    "\(wrote), without an MQTT listener. Fix that in the input, and import again with --force.")
            }
            print("\(wrote). Next: sluice start --config \(config)")
            print("For a service or a cluster: sluice init --import \(out)")
        }

        private static func json(_ report: ImportReport, written: [String], others: [String]) -> String {
            func texts(_ texts: [String]) -> JSONValue { .array(texts.map(JSONValue.string)) }
            let objects = report.items.map { item -> JSONValue in
                // Scripts know three states, and must not take an unknown object for an imported one.
                let status = item.status.isLeftOut ? .leftOut : item.status
                return .object([
                    "object": .string(item.object), "status": .string(status.rawValue),
                    "unknown": .boolean(item.status == .unknown),
                    "unsafe": .boolean(!item.risks.isEmpty),
                    "notes": texts(item.notes + item.risks.map(\.description)), "source": JSONValue(text: item.source),
                ])
            }
            var result = JSONValue.object([
                "notices": texts(report.notices), "objects": .array(objects), "warnings": texts(report.warnings),
                "files": texts(written),
                "other_rule_files": texts(others),
            ])
            for status in ImportReport.Status.allCases { result[status.rawValue] = .integer(report.count(status)) }
            result[ImportReport.Status.leftOut.rawValue] = .integer(report.leftOutCount)
            return String(decoding: result.encoded(pretty: true), as: UTF8.self)
        }
    }
}
