import Access
import Broker
import ConfigSchema
import Foundation
import JSONTree
import Sinks

/// `sluice ctl dlq …`: the dead letters of this node.
struct DeadLetterCommands {
    typealias Command = AdminCommands.Command
    typealias Result = AdminCommands.Result

    private let runtime: SinkRuntime
    private let filter: DeadLetterFilter
    private let isDryRun: Bool
    private let limit: Int

    static let all = [
        command("list", "Count dead letters by sink and cause") { c throws(SinkFailure) in try c.list() },
        command("show", "Show the latest dead letters with request and response", option: ("limit", " N")) {
            c throws(SinkFailure) in try c.show()
        },
        command("replay", "Queue dead letters for their sinks again", option: ("dry-run", "")) {
            c throws(SinkFailure) in try c.replay()
        },
        command("purge", "Delete dead letters", option: ("dry-run", "")) { c throws(SinkFailure) in try c.purge() },
    ]

    private static func command(
        _ word: String, _ summary: String, option: (name: String, value: String)? = nil,
        _ run: @escaping @Sendable (DeadLetterCommands) throws(SinkFailure) -> Result
    ) -> Command {
        let arguments = "[<Id>] [--sink|--cause|--since|--until X]" + (option.map { " [--\($0)\($1)]" } ?? "")
        return Command(name: "dlq \(word)", arguments: arguments, summary: summary) { c, words throws(AdminError) in
            let usage = "dlq \(word) \(arguments)"
            let allowed = Set(["sink", "cause", "since", "until"] + (option.map { [$0.name] } ?? []))
            let commands = try DeadLetterCommands(
                c.rules.runtime, CommandOptions(words, allowed: allowed, usage: usage), usage)
            do throws(SinkFailure) {
                let isFound = if commands.filter.id == nil { true } else { try commands.matchesAny() }
                if isFound { return try run(commands) }
            } catch { throw .failed(error.reason) }
            throw .notFound("there is no such dead letter\nNext: sluice ctl dlq list")
        }
    }

    private init(_ runtime: SinkRuntime, _ options: CommandOptions, _ usage: String) throws(AdminError) {
        var filter = DeadLetterFilter()
        if !options.words.isEmpty { filter.id = try AdminCommands.one(options.words, usage) }
        // An unset shell variable must not turn a filter into "all".
        if let empty = ["sink", "cause"].first(where: { options.text($0) == "" }) {
            throw .usage("--\(empty) is empty")
        }
        filter.sink = options.text("sink")
        filter.cause = options.text("cause")
        filter.since = try Self.time(options, "since") ?? .min
        filter.until = try Self.time(options, "until") ?? .max
        self.runtime = runtime
        self.filter = filter
        isDryRun = options.has("dry-run")
        limit = try options.number("limit", 1...1000) ?? 10
    }

    private struct Group {
        var count: Int
        let first: Int64
        var latest: DeadLetter
    }

    private func list() throws(SinkFailure) -> Result {
        var groups: [[String]: Group] = [:]
        try runtime.deadLetters.forEachPage(matching: filter) { page in
            for letter in page {
                let known = groups[[letter.sink, letter.cause]]
                groups[[letter.sink, letter.cause]] = Group(
                    count: (known?.count ?? 0) + 1, first: known?.first ?? letter.time, latest: letter)
            }
            return true
        }
        let sorted = groups.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value)
        let lines = sorted.map { group in
            let letter = group.latest
            let example = letter.response.isEmpty ? letter.reason : String(letter.response.prefix(200))
            return
                "\(letter.sink)  \(letter.cause) × \(group.count), first \(Timestamp.rfc3339(milliseconds: group.first)), "
                + "last \(Timestamp.rfc3339(milliseconds: letter.time))\n  \(example.escaped)\n"
        }
        let next = "Next: sluice ctl dlq show, dlq replay or dlq purge, with --sink and --cause\n"
        return Result(
            text: lines.isEmpty ? "No dead letters.\n" : lines.joined() + next,
            data: .array(
                sorted.map { group in
                    .object([
                        "sink": .string(group.latest.sink), "cause": .string(group.latest.cause),
                        "count": .integer(group.count), "first_at": .integer(Int(group.first)),
                        "last_at": .integer(Int(group.latest.time)), "error": .string(group.latest.reason),
                        "response": .string(group.latest.response),
                    ])
                }))
    }

    private func show() throws(SinkFailure) -> Result {
        var latest: [DeadLetter] = []
        var (count, bytes) = (0, 0)
        try runtime.deadLetters.forEachPage(matching: filter) { page in
            count += page.count
            latest = (latest + page).suffix(limit)
            // The answer stays bounded however large the bodies are.
            bytes = latest.reduce(0) { $0 + ($1.request.body?.count ?? 0) }
            while latest.count > 1, bytes > 16 << 20 { bytes -= latest.removeFirst().request.body?.count ?? 0 }
            return true
        }
        let more =
            count > latest.count ? "\nThese are the latest \(latest.count) of \(count); --limit shows more.\n" : ""
        return Result(
            text: latest.isEmpty ? "No dead letters.\n" : latest.map(\.details).joined(separator: "\n") + more,
            data: .array(latest.map(\.data)))
    }

    private func replay() throws(SinkFailure) -> Result {
        let replay = try runtime.replay(filter, isDryRun: isDryRun)
        let text = "\(isDryRun ? "Would replay" : "Replayed") \(Self.letters(replay.replayed))."
        let skipped = replay.skipped.sorted { $0.key < $1.key }.map { "\n\($0.value) left: \($0.key.escaped)" }.joined()
        guard skipped.isEmpty || isDryRun else { throw SinkFailure(text + skipped) }
        return Result(
            text: text + skipped + "\n",
            data: .object([
                "replayed": .integer(replay.replayed), "skipped": .integer(replay.skipped.values.reduce(0, +)),
                "dry_run": .boolean(isDryRun),
            ]))
    }

    private func purge() throws(SinkFailure) -> Result {
        var count = 0
        try runtime.deadLetters.forEachPage(matching: filter) { page throws(SinkFailure) in
            if !isDryRun { try runtime.deadLetters.remove(page.map(\.number)) }
            count += page.count
            return true
        }
        return Result(
            text: "\(isDryRun ? "Would delete" : "Deleted") \(Self.letters(count)).\n",
            data: .object(["purged": .integer(count), "dry_run": .boolean(isDryRun)]))
    }

    private func matchesAny() throws(SinkFailure) -> Bool {
        var isFound = false
        try runtime.deadLetters.forEachPage(matching: filter) { _ in
            isFound = true
            return false
        }
        return isFound
    }

    private static func letters(_ count: Int) -> String { "\(count) dead letter\(count == 1 ? "" : "s")" }

    /// A duration before the present, or an RFC 3339 time; in milliseconds since 1970.
    private static func time(_ options: CommandOptions, _ name: String) throws(AdminError) -> Int64? {
        guard let text = options.text(name) else { return nil }
        let date =
            Units.duration(text).map { Date(timeIntervalSinceNow: -($0 / .seconds(1))) }
            ?? (try? Date(text, strategy: .iso8601))
        guard let milliseconds = date.flatMap({ Int64(exactly: ($0.timeIntervalSince1970 * 1000).rounded()) }) else {
            throw .usage("--\(name) is a duration such as 2h, or a time such as 2026-01-02T03:04:05Z, not \"\(text)\"")
        }
        return milliseconds
    }
}
