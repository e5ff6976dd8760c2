import ArgumentParser
import ConfigSchema
import Control
import FoundationEssentials
import RuleFiles

extension Rules {
    private static let codes = "Exit codes: 0 committed, 1 refused, 3 node not reachable, 5 conflict."

    /// A file is known to the cluster by its name alone, or by its path below the
    /// directory that was given: from wherever it is applied, it is the same.
    private static func contents(_ files: RuleFileArguments) throws -> [RuleOperations.File] {
        let sources = try files.sources()
        // With --prune a wrong directory would take all rules away.
        guard !sources.isEmpty else {
            Problems.print(
                line: "there are no rule files in \(files.paths.joined(separator: ", ")); subfolders are not searched\n"
                    + "Next: specify their folder; to remove all rules, apply a file with only `version: 1`")
            throw ExitCode(1)
        }
        // The request carries strings, which would replace invalid bytes.
        let problems = sources.compactMap(\.encodingProblem)
        guard problems.isEmpty else {
            Problems.print(problems)
            throw ExitCode(1)
        }
        let names = sources.map { shortName($0.name, files.paths) }
        let isUnique = Set(names).count == names.count
        return zip(sources, names).map {
            .init(path: isUnique ? $1 : $0.name, text: String(decoding: $0.bytes, as: UTF8.self))
        }
    }

    private static func apply(_ request: RuleOperations.ApplyRequest, isDryRun: Bool, on node: NodeSession) throws {
        try node.show(isDryRun ? RuleOperations.diff : RuleOperations.apply, request) { change in
            let sentence =
                switch (isDryRun, change.lines.isEmpty) {
                case (true, true): "Nothing would change."
                case (true, false): "Nothing was changed; the changes would be:"
                case (false, true): "Nothing has changed: generation \(change.generation) is active."
                case (false, false): "Generation \(change.generation) is committed and active."
                }
            return ((change.warnings ?? []) + [sentence]).lines { $0 } + change.lines
                + ((change.notes ?? []) + (change.queuedRows ?? []).map(\.message)).lines { $0 }
        }
    }

    private static func shortName(_ name: String, _ paths: [String]) -> String {
        for path in paths where name != path {
            let folder = path.hasSuffix("/") ? path : path + "/"
            if name.hasPrefix(folder) { return String(name.dropFirst(folder.count)) }
        }
        return URL(fileURLWithPath: name).lastPathComponent
    }

    struct Apply: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "apply", abstract: "Activate rule files on the node, and on all nodes of its cluster.",
            discussion: Rules.codes)

        @OptionGroup var files: RuleFileArguments
        @OptionGroup var target: NodeTarget
        @Flag(help: "Only show what would change.") var dryRun = false
        @Flag(help: "Remove applied objects that are not in these files.") var prune = false
        @Flag(help: "Also take over objects that come from a node's own files.") var takeOver = false

        func run(on node: NodeSession) throws {
            try Rules.apply(
                .init(files: Rules.contents(files), prune: prune, takeOver: takeOver), isDryRun: dryRun, on: node)
        }
    }

    struct Diff: NodeCommand {
        static let configuration = CommandConfiguration(
            commandName: "diff", abstract: "Show what applying rule files would change.", discussion: Rules.codes)

        @OptionGroup var files: RuleFileArguments
        @OptionGroup var target: NodeTarget

        func run(on node: NodeSession) throws {
            try Rules.apply(.init(files: Rules.contents(files)), isDryRun: true, on: node)
        }
    }
}
