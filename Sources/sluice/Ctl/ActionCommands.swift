import Access
import ArgumentParser
import Buffers
import Control
import FoundationEssentials

struct ActionCommands: ParsableCommand {
    static let configuration = group(
        "actions", "Webhooks, databases, brokers, files and archives that rules write to.",
        [
            List.self, Show.self, Deliveries.self, SinkRequests.self, Pause.self, Resume.self, Retry.self, Skip.self,
            Test.self,
        ])

    static let idHelp: ArgumentHelp =
        "The action's type:name, or the name of a webhook, an archive, an inline action or a rule."

    struct List: NodeCommand {
        static let configuration = command("list", "List actions.")
        @OptionGroup var target: ClusterTarget

        func run(on node: NodeSession) throws {
            let health = HealthLookup(.action, on: node)
            func judged(_ sinks: [SinkRecord]) throws -> [SinkRecord] { try sinks.map { try health.adding(to: $0) } }
            // Another node may have applied a change of the rules that this one has not.
            func own(_ all: Gathered<[SinkRecord]>) throws -> [SinkRecord] {
                let ids = Set(try node.client.run(SinkOperations.list, .init(includesDisabled: true)).map(\.id))
                return SinkRecord.merging(all).filter { ids.contains($0.id) }
            }
            try node.show(SinkOperations.list, .init(includesDisabled: true), completing: judged, merging: own) {
                sinks in
                let shown = ShortForm.naming(among: sinks.map(\.id))
                return sinks.listed(or: "No actions.") { $0.row(as: shown($0.id)) }
            }
        }
    }

    struct Show: NodeCommand {
        static let configuration = command("show", "Show an action, its counters and its last refusal.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: idHelp) var id: String

        func run(on node: NodeSession) throws {
            let health = HealthLookup(.action, on: node)
            func completed(_ sink: SinkRecord) throws -> SinkRecord {
                var sink = try health.adding(to: sink)
                sink.queues = try node.queues()?.queues.filter { [id = sink.id] in $0.kind == .action && $0.id == id }
                return sink
            }
            try node.show(
                SinkOperations.show, Target(id: id), completing: completed,
                merging: { SinkRecord(merging: $0.answers, missingNodes: $0.missingNodes) },
                text: { $0.details(askedAs: id) })
        }
    }

    struct Deliveries: NodeCommand {
        static let configuration = command("deliveries", "List an action's latest requests.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: idHelp) var id: String

        func run(on node: NodeSession) throws {
            try node.show(
                SinkOperations.deliveries, Target(id: id), merging: { AttemptRecord.merging($0.answers) },
                text: { $0.listed(or: "No deliveries.", row: \.row) })
        }
    }

    struct Pause: NodeCommand {
        static let configuration = command("pause", "Pause delivery; rows are buffered.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: idHelp) var id: String

        func run(on node: NodeSession) throws {
            try node.show(SinkOperations.pause, .init(id: id, paused: true)) {
                "\(ShortForm.naming($0.id)) is paused. Its rows are queued until the queue is full.\n"
            }
        }
    }

    struct Resume: NodeCommand {
        static let configuration = command("resume", "Resume delivery.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: idHelp) var id: String

        func run(on node: NodeSession) throws {
            try node.show(SinkOperations.pause, .init(id: id, paused: false)) {
                "\(ShortForm.naming($0.id)) is delivering.\n"
            }
        }
    }

    struct Retry: NodeCommand {
        static let configuration = command("retry", "Retry at once, ending every back-off.")
        @OptionGroup var target: ClusterTarget
        @Argument(help: idHelp) var id: String

        func run(on node: NodeSession) throws {
            try node.show(SinkOperations.retry, .init(id: id, isLocal: node.isClusterWide ? true : nil)) { result in
                node.warn(ofMissing: result.missingNodes)
                let name = ShortForm.naming(result.id)
                guard !result.paused else {
                    return
                        "The back-off of \(name) has ended, but it is paused.\nNext: sluice ctl actions resume '\(id)'\n"
                }
                guard result.rows > 0 else { return "No row of \(name) was waiting for a retry.\n" }
                return "Retrying \(result.rows.counting("row")) of \(name).\n"
                    + "Next: sluice ctl actions show '\(id)'\n"
            }
        }
    }

    struct Skip: NodeCommand {
        static let configuration = command("skip", "Turn rows that keep failing into dead letters.")
        @OptionGroup var target: NodeTarget
        @Argument(help: idHelp) var id: String
        @Argument(help: "The webhook-id of a failing request; by default all stuck rows.") var webhookID: String?

        func run(on node: NodeSession) throws {
            try node.show(SinkOperations.skip, .init(id: id, webhookId: webhookID)) { result in
                node.warn(ofMissing: result.missingNodes)
                return result.skipped.lines { "Skipped \($0)." }
                    + "Next: sluice ctl dlq show --action '\(id)' --cause skipped\n"
            }
        }
    }

    struct Test: NodeCommand {
        static let configuration = command("test", "Send one real request.")
        @OptionGroup var target: NodeTarget
        @Argument(help: idHelp) var id: String
        @Option(help: "The row to send, a JSON object.") var row: String?

        func run(on node: NodeSession) throws {
            let result = try node.client.run(SinkOperations.test, .init(id: id, row: row))
            let text = "Request:\n\(result.request?.details ?? "")Response:\n\(result.response.details)"
            guard result.response.outcome == "delivered" else {
                throw ControlError(.rejected, "the test request failed\n" + text.dropLast())
            }
            try node.print(result, text: text)
        }
    }
}

extension SinkRecord {
    /// Without the connection's state unless that is the problem: an unused action has none, and a receiver that refuses
    /// rows is reachable.
    private var shortProblems: [String] {
        let isDown = status == "stopped" || status == "disconnected" && !flags.contains("refusing rows")
        return (isDown ? [status] : []) + (paused ? ["paused"] : []) + (draining ? ["draining"] : []) + flags
    }

    fileprivate func row(as id: String) -> [Cell] {
        [
            Cell("Action", id), Cell("Type", type, .minor), Cell("Health", health.word),
            Cell("Queued", count: clusterQueued), Cell("Delivered", count: metrics["success"]),
            Cell("Failed", count: metrics["failed"]), Cell("Dropped", count: metrics["dropped"]),
            Cell("Unaffected", count: metrics["unaffected"].flatMap { $0 > 0 ? $0 : nil }, .minor),
            Cell("Sender", senderField?.value, .minor), Cell("Problems", shortProblems.joined(separator: ", "), .text),
        ]
    }

    private var senderField: (name: String, value: String)? {
        guard let senders, senders.count > 1 else { return sender.map { ("sender", $0) } }
        return ("senders", senders.joined(separator: " "))
    }

    private static let limits = [
        "order":
            "rows are waiting for earlier rows with their order key; another `order` or a `batch` sends more at once",
        "receiver": "the receiver responds no faster, or requests are waiting for a retry",
        "batch_size": "one batch is sent at a time, and each has the size that the action sets",
        "conflicts": "its transactions conflict with others, so they are small and some are repeated",
        "rate_limit": "the action's rate limit is reached",
        "breaker": "requests have failed, so only probes are sent; `sluice ctl actions retry` tries again at once",
        "pause": "an operator has paused it",
    ]

    fileprivate func details(askedAs name: String) -> String {
        var text = "Id:\n  \(ShortForm.naming(id))\nStatus:\n  \(status)" + (statusReason.map { " (\($0))" } ?? "")
        if draining { text += ", removed: delivering its remaining rows" }
        if paused { text += "\n  paused; to continue: sluice ctl actions resume \(name)" }
        text += "\n" + problems.lines { "  \(ShortForm.naming($0))" }
        if let (label, cores) = senderField {
            text += "Cluster:\n" + Text.fields(width: 24, [(label, cores), ("queued rows", clusterQueued)])
        }
        if let queues, !queues.isEmpty {
            text += "Queue:\n" + queues.lines { "  \($0.node ?? "replicated"): \($0.figures)" }
        }
        if let limitedBy { text += "Limited by:\n  \(limitedBy): \(Self.limits[limitedBy] ?? "")\n" }
        text += "Metrics:\n" + Text.fields(width: 24, Self.metricNames.map { ($0, metrics[$0]) })
        if requests != nil { text += "Concurrency limit:\n  \(concurrencyLimit)\n" }
        if let lastError { text += "Last error:\n  \(lastError)\n" }
        if let lastRefusal { text += "Last refusal:\n" + lastRefusal.details }
        return text + health.section
    }
}

extension AttemptRecord {
    fileprivate var row: [Cell] {
        let details = [error == "HTTP status \(status ?? 0)" ? nil : error, location, String(response.prefix(200))]
        return [
            Cell("Time", Text.shortTime(Text.time(at))), Cell("Outcome", outcome), Cell("Status", count: status),
            Cell("Id", id), Cell("Attempt", count: attempt, .minor), Cell("Rows", count: rows, .minor),
            Cell("Duration", timingsMs["total"].map { "\($0.fixedPoint(1)) ms" }, .minor), Cell("Node", node, .minor),
            Cell("Message", messageId, .minor),
            Cell("Detail", details.compactMap(\.self).filter { !$0.isEmpty }.joined(separator: "; "), .text),
        ]
    }

    fileprivate var details: String {
        Text.fields(
            width: 12,
            [
                ("time", Text.time(at)), ("webhook-id", id), ("message id", messageId), ("attempt", attempt),
                ("status", status), ("error", error),
                ("duration", "\(timingsMs["total"] ?? 0) ms"), ("location", location), ("response", response),
            ])
    }
}

extension RequestRecord {
    var details: String {
        let bytes = body.flatMap { bodyEncoding == "base64" ? Data(base64Encoded: $0) : Data($0.utf8) }
        let shown = bytes.map { String(decoding: $0.prefix(4096), as: UTF8.self) + ($0.count > 4096 ? "…" : "") }
        return "  \(method) \(url.escaped)\n"
            + Text.fields(width: 12, headers.sorted(by: <).map { ($0.key, $0.value) } + [("body", shown)])
    }
}
