import ArgumentParser
import ConfigSchema
import RuleFiles
import RuleTools

extension RuleTestReport.Format: ExpressibleByArgument {}

extension Rules {
    struct Test: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "test", abstract: "Run the inline tests in rule files.",
            discussion: """
                Exit codes: 0 all passed, 1 a test failed, a file has problems, there is no rule file, --filter \
                matches no test, or branch coverage is below the minimum.

                The branches are the true and the false outcome of each WHERE and INCASE, each WHEN, each ELSE (even \
                an implicit one), and the rule itself.

                --update replaces the expected values in the files with the actual ones, and preserves comments and \
                layout. Review the diff before you keep it.
                """)

        @OptionGroup var files: RuleFileArguments
        @Option(help: "Only tests whose rule or name contains this.") var filter: String?
        @Option(help: "text, tap (version 14), junit (XML) or json.") var format = RuleTestReport.Format.text
        @Flag(help: "The same as --format json.") var json = false
        @Option(help: "Write the report to this file; standard output gets the summary.") var output: String?
        @Flag(help: "Show which branches of WHERE, INCASE and CASE no test covers.") var coverage = false
        @Option(help: "The minimum percentage of branches that tests must cover; implies --coverage.")
        var coverageMinimum: Int?
        @Flag(help: "Rewrite expected values that differ.") var update = false

        func validate() throws {
            if let minimum = coverageMinimum, !(0...100).contains(minimum) {
                throw ValidationError("--coverage-minimum must be a percentage")
            }
            if update, coverage || coverageMinimum != nil || output != nil || json || format != .text {
                throw ValidationError("--update can be combined only with --filter")
            }
        }

        func run() throws {
            let (sources, found) = findSources()
            Problems.print(found.filter { update || $0.severity != .error })
            if update {
                if found.hasErrors { throw ExitCode(1) }
                return try rewrite(sources)
            }
            var report = RuleTestReport(results: [], problems: found + load(sources).problems)
            if coverage || coverageMinimum != nil {
                let run = RuleTestRunner.runWithCoverage(sources, filter: filter)
                (report.results, report.coverage) = (run.results, run.coverage)
            } else {
                report.results = RuleTestRunner.run(sources, filter: filter)
            }
            Problems.print(report.problems)
            try write(report)
            if let filter, report.results.isEmpty {
                throw Failure("no test has \"\(filter)\" in its name or its rule's name")
            }
            let isCovered = try meetsMinimum(report)
            if !report.isSuccess || !isCovered { throw ExitCode(1) }
        }

        /// Finding no file is an error: a wrong path must not pass in CI.
        private func findSources() -> ([SourceFile], [ConfigProblem]) {
            let (sources, problems) = RuleFileFinder.sources(files.paths)
            guard sources.isEmpty, !problems.hasErrors else { return (sources, problems) }
            let none = ConfigProblem(
                .noRuleFiles, "there is no rule file to test",
                hint: "specify the folder that contains the .yaml, .yml or .json files",
                in: SourceFile(name: files.paths.joined(separator: ", "), bytes: []),
                at: SourcePosition(line: 1, column: 1))
            return (sources, problems + [none])
        }

        private func load(_ sources: [SourceFile]) -> LoadedRules {
            let environment = RuleTestRunner.environment(
                InstalledService.environment(ofRules: files.paths), withTestsOf: sources)
            return RuleFileLoader.load(sources, RuleFileLoader.LoadOptions(environment: environment))
        }

        private func write(_ report: RuleTestReport) throws {
            let format = json ? .json : self.format
            guard let output else {
                var report = report
                report.colours = Terminal.hasColours(1)
                return print(report.rendered(as: format), terminator: "")
            }
            do throws(FileReplacement.Failure) {
                try FileReplacement.write(Array(report.rendered(as: format).utf8), to: output)
            } catch {
                throw Failure(error.description)
            }
            print(report.summary)
        }

        private func meetsMinimum(_ report: RuleTestReport) throws -> Bool {
            guard let minimum = coverageMinimum, let coverage = report.coverage, coverage.percent < minimum else {
                return true
            }
            Problems.print(line: "branch coverage is \(coverage.percent) %, below the minimum of \(minimum) %")
            return false
        }

        private func rewrite(_ sources: [SourceFile]) throws {
            let loaded = load(sources)
            Problems.print(loaded.problems.filter { $0.severity == .error })
            guard loaded.isValid else { throw Failure("nothing was changed: the files have problems") }
            let update = RuleTestUpdate(sources, filter: filter)
            Problems.print(update.refusals)
            for file in update.files {
                do throws(FileReplacement.Failure) {
                    try FileReplacement.write(file.bytes, to: file.source.name, replacing: file.source.bytes)
                } catch {
                    throw Failure(error.description)
                }
                for change in file.changes { print(change) }
            }
            let count = update.files.reduce(0) { $0 + $1.changes.count }
            let files = update.files.count
            print("\(count) \(count == 1 ? "change" : "changes") in \(files) \(files == 1 ? "file" : "files")")
            if !update.refusals.isEmpty { throw ExitCode(1) }
        }
    }
}
