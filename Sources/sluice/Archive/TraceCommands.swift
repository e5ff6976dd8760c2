import Archive
import ArgumentParser
import Buffers
import Control
import History

struct TraceCommands: ParsableCommand {
    static let configuration = group(
        "trace", "Show what happened to a message or a client.", [Message.self, Client.self])

    struct Message: NodeCommand {
        static let configuration = command(
            "message", "Show a message's path through rules, sinks and subscribers on all nodes.")
        @OptionGroup var target: NodeTarget
        @OptionGroup var time: TimeZoneOption
        @Argument(help: "The message's id; sluice archive query finds it.") var id: String

        func run(on node: NodeSession) throws {
            let zone = try time.tableZone()
            let trace = try node.client.run(TraceOperations.message, Target(id: id))
            let rows = trace.steps.map {
                [
                    $0.time.map(zone.text) ?? "", $0.node, $0.stage.rawValue,
                    [.rule, .sink].contains($0.stage) ? ShortForm.naming($0.subject) : $0.subject,
                    $0.outcome + ($0.until.map { " until \(zone.text($0))" } ?? "")
                        + ($0.detail.isEmpty ? "" : ": \($0.detail)"),
                ]
            }
            let notes =
                trace.notes
                + ArchiveGap.sentences(missing: trace.missingNodes, gaps: trace.gaps, time: zone.text).map { $0 + "." }
            let title =
                "Message \(trace.id)" + (trace.topic.map { " on \($0.escaped)" } ?? "") + "\n"
                + (trace.payloadDecoded.map(Self.line) ?? "")
            try node.print(
                trace,
                text: title + Text.table([["Time", "Node", "Stage", "Subject", "Outcome"]] + rows, last: .text)
                    + notes.lines { "Note: \(ShortForm.naming($0).escaped)" })
            guard trace.missingNodes.isEmpty else { throw ExitCode(1) }
        }

        private static func line(_ payload: DecodedPayload) -> String {
            let facts = [payload.message ?? payload.format, payload.redacted == true ? "redacted" : nil]
            let content =
                payload.json.map { $0 + (payload.truncated == true ? "…" : "") }
                ?? "not decoded: \(payload.error ?? "")"
            return "Payload (\(facts.compactMap(\.self).joined(separator: ", "))): \(content)".escaped + "\n"
        }
    }

    struct Client: ParsableCommand {
        static let configuration = command(
            "client", "Show a client's timeline from the archive, even after it has disconnected.")

        @Argument(help: "The client's id.") var clientID: String
        @Option(help: "The start time: a duration, or a local time such as '2026-01-02 09:00'.") var since = "24h"
        @Option(help: "The end time.") var until: String?
        @OptionGroup var time: TimeZoneOption
        @OptionGroup var source: ArchiveSource

        func run() throws {
            try source.run { search in
                var query = ArchiveQuery()
                query.client = clientID
                if source.target.json { query.distinct = true } else { query.summary = true }
                try time.setPeriod(of: &query, since: since, until: until)
                var (timeline, isEmpty) = (TimelinePrinter(zone: try time.tableZone()), true)
                defer { timeline.finish() }
                func page(_ query: ArchiveQuery) throws -> ArchiveResult {
                    let page = try search(query)
                    let delayed = (page.coverage ?? []).flatMap { $0.delayed ?? [] }
                    isEmpty = isEmpty && delayed.isEmpty
                    if !source.target.json { timeline.insert(delayed) }
                    return page
                }
                try ArchivePager(
                    search: page, limit: nil, allowsPartial: false, zone: time.zone(), isJSON: source.target.json
                ).run(query) {
                    rows in
                    isEmpty = isEmpty && rows.isEmpty
                    if source.target.json {
                        Console.write(rows.lines { $0 })
                    } else {
                        timeline.print(rows)
                    }
                }
                guard isEmpty else { return }
                throw ControlError(
                    .notFound,
                    "the archive has no rows for this client since \(since)\nNext: look further back with --since; sluice archive ls shows what is recorded"
                )
            }
        }
    }
}
