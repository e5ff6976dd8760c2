import Access
import ArgumentParser
import Buffers
import Control

/// A command that also says which dead letters of other nodes it has left out.
protocol DeadLetterCommand: NodeCommand where Selection == ClusterTarget {
    var filter: DeadLetterCommands.Filter { get }
    func perform(on node: NodeSession) throws
}

extension DeadLetterCommand {
    func run(on node: NodeSession) throws {
        guard !target.allNodes else { return try perform(on: node) }
        let others = try node.client.run(DeadLetterOperations.elsewhere, filter.query(target))
        defer {
            let counts = others.answers.filter { !$0.value.isEmpty }.map { answer in
                "\(answer.value.reduce(0) { $0 + $1.count }.counting("dead letter")) on \(answer.node)"
            }
            if !counts.isEmpty {
                Problems.print(line: "Not included: \(counts.joined(separator: ", ")). Add --all-nodes.")
            }
            // The command itself reports an invalid filter.
            node.warn(ofMissing: others.failures.filter { ![.notFound, .invalid].contains($0.error.kind) }.map(\.node))
        }
        try perform(on: node)
    }
}

struct DeadLetterCommands: ParsableCommand {
    static let configuration = group(
        "dlq", "Dead letters: rows that failed or whose action was removed, and messages on which a rule failed.",
        [List.self, Show.self, Replay.self, Purge.self])

    struct Filter: ParsableArguments {
        @Argument(help: "A dead letter's number, a webhook-id or a message id.") var id: String?
        @Option(help: .init("Only the dead letters of this action or rule.", valueName: "name")) var action: String?
        @Option(help: "Only dead letters whose cause contains this text.") var cause: String?
        @Option(help: "The start time: a duration such as 2h, or an RFC 3339 time.") var since: String?
        @Option(help: "The end time.") var until: String?

        func query(_ target: ClusterTarget, limit: Int? = nil, dryRun: Bool? = nil) -> DeadLetterQuery {
            var query = DeadLetterQuery(
                id: id, sink: action, cause: cause, since: since, until: until, limit: limit, dryRun: dryRun)
            if !target.allNodes { query.replicated = .included }
            return query
        }
    }

    struct List: DeadLetterCommand {
        static let configuration = command("list", "Count dead letters by action and cause.")
        @OptionGroup var target: ClusterTarget
        @OptionGroup var filter: Filter
        @Flag(help: "With --json, include the dead letters of all rules.") var withRules = false

        func perform(on node: NodeSession) throws {
            // Scripts take the unfiltered JSON for the list of undelivered rows.
            let listsRules = !node.isJSON || withRules || filter.action != nil || filter.id != nil
            var unlisted = 0
            try node.show(DeadLetterOperations.groups, filter.query(target)) { groups in
                guard !listsRules else { return groups }
                unlisted += groups.filter(\.isOfRule).reduce(0) { $0 + $1.count }
                return groups.filter { !$0.isOfRule }
            } json: {
                $0
            } text: { groups in
                let lines = groups.listed(or: "No dead letters.") {
                    [
                        Cell("Action or rule", ShortForm.naming($0.sink)), Cell("Cause", $0.cause),
                        Cell("Count", count: $0.count), Cell("First", Text.shortTime(Text.time($0.firstAt)), .minor),
                        Cell("Last", Text.shortTime(Text.time($0.lastAt))), Cell("Example", $0.example, .text),
                    ]
                }
                return lines
                    + (groups.isEmpty
                        ? "" : "Next: sluice ctl dlq show, dlq replay or dlq purge, with --action and --cause\n")
            }
            if unlisted > 0 { Problems.print(line: "Not listed: \(letters(unlisted)) of rules. Add --with-rules.") }
        }
    }

    struct Show: DeadLetterCommand {
        static let configuration = command("show", "Show the latest dead letters with request and response.")
        @OptionGroup var target: ClusterTarget
        @OptionGroup var filter: Filter
        @Option(help: "How many to show, up to 1000.") var limit = 10

        func perform(on node: NodeSession) throws {
            try node.show(DeadLetterOperations.show, filter.query(target, limit: limit), json: \.data) { page in
                let more =
                    page.count > page.data.count
                    ? "\nThese are the latest \(page.data.count) of \(page.count); --limit shows more.\n" : ""
                return page.data.isEmpty ? "No dead letters.\n" : page.data.map(details).joined(separator: "\n") + more
            }
        }
    }

    struct Replay: DeadLetterCommand {
        static let configuration = command(
            "replay", "Requeue dead letters for their actions, or evaluate them again for their rules.")
        @OptionGroup var target: ClusterTarget
        @OptionGroup var filter: Filter
        @Option(help: "Send them to this action instead of the original one.") var to: String?
        @Flag(help: "Only show what would be done.") var dryRun = false

        func perform(on node: NodeSession) throws {
            var isIncomplete = false
            var query = filter.query(target, dryRun: dryRun)
            query.to = to
            try node.show(DeadLetterOperations.replay, query) { result in
                let text =
                    "\(dryRun ? "Would replay" : "Replayed") \(letters(result.replayed))."
                    + result.reasons.sorted(by: <).map { "\n\($0.value) left: \(ShortForm.naming($0.key).escaped)" }
                    .joined()
                isIncomplete = isIncomplete || result.skipped > 0 && !dryRun
                if isIncomplete, !target.allNodes { throw ControlError(.rejected, text) }
                return text + "\n"
            }
            if isIncomplete { throw ExitCode(1) }
        }
    }

    struct Purge: DeadLetterCommand {
        static let configuration = command("purge", "Delete dead letters.")
        @OptionGroup var target: ClusterTarget
        @OptionGroup var filter: Filter
        @Flag(help: "Only show what would be done.") var dryRun = false

        func perform(on node: NodeSession) throws {
            try node.show(DeadLetterOperations.purge, filter.query(target, dryRun: dryRun)) {
                "\(dryRun ? "Would delete" : "Deleted") \(letters($0.purged)).\n"
            }
        }
    }

    private static func letters(_ count: Int) -> String { count.counting("dead letter") }

    private static func details(_ letter: DeadLetterRecord) -> String {
        let fields = Text.fields(
            width: 12,
            [
                ("time", Text.time(letter.at)), ("sink", ShortForm.naming(letter.sink)),
                ("rule", ShortForm.naming(letter.rule)), ("cause", letter.cause),
                ("error", letter.error),
                ("attempts", letter.attempts), ("webhook-id", letter.id), ("message id", letter.messageId),
                ("location", letter.location), ("response", letter.response),
            ])
        return "Dead letter \(letter.number):\n\(fields)Request:\n\(letter.request.details)"
    }
}

extension DeadLetterOperations.Group {
    fileprivate var example: String { response.isEmpty ? error : String(response.prefix(200)) }
}
