import Access
import ArgumentParser
import Control
import History

struct SinkRequests: NodeCommand {
    static let configuration = command("requests", "Search the archived outcomes of an action's rows, newest first.")

    @OptionGroup var target: NodeTarget
    @Argument(help: ActionCommands.idHelp) var id: String
    @Option(help: "The start time: a duration, or a local time such as '2026-01-02 09:00'.") var since = "24h"
    @Option(help: "The end time (exclusive).") var until: String?
    @OptionGroup var time: TimeZoneOption
    @Option(help: "Only this outcome: delivered, dead_letter, failed or dropped.") var outcome: String?
    @Option(help: "Only this HTTP status, such as 503 or 5xx.") var status: String?
    @Option(help: "Stop after this many requests.") var limit = 100
    @Option(help: "Continue from where a previous command stopped.") var cursor: String?

    func run(on node: NodeSession) throws {
        guard limit > 0 else { throw ControlError(.invalid, "--limit must be at least 1") }
        var query = try query()
        var requests: [PastRequests.Request] = []
        var report = SearchReport(zone: try time.zone())
        var page: PastRequests.Found
        repeat {
            query.limit = min(PastRequests.maxLimit, limit - requests.count)
            page = try node.client.run(PastRequests.search, query)
            requests += page.requests
            query.cursor = page.search.cursor
            report.add(
                missing: page.search.missingNodes, gaps: page.search.gaps, damage: page.search.damage,
                warnings: page.search.warnings, coverage: page.search.coverage)
        } while query.cursor != nil && requests.count < limit
        try node.print(requests, text: try table(requests))
        report.print(since: page.search.since, until: page.search.until)
        if let note = note(page.recording) { Problems.print(line: note) }
        if let cursor = query.cursor { Problems.print(line: "To continue, add: --cursor \(cursor)") }
        try report.requireComplete()
    }

    private func query() throws -> PastRequests.Query {
        var period = ArchiveQuery()
        period.cursor = cursor
        try time.setPeriod(of: &period, since: since, until: until)
        var query = PastRequests.Query(id: id)
        (query.since, query.until, query.timezone) = (period.since, period.until, period.timezone)
        (query.outcome, query.status, query.cursor) = (outcome, status, cursor)
        return query
    }

    private func table(_ requests: [PastRequests.Request]) throws -> String {
        guard !requests.isEmpty else { return "No requests are recorded.\n" }
        let zone = try time.tableZone()
        let rows = requests.map {
            [
                zone.text($0.at), $0.node, $0.outcome, $0.status.map(String.init) ?? "", "\($0.attempts)", $0.messageId,
                $0.detail,
            ]
        }
        return Text.table([["Time", "Node", "Outcome", "Status", "Attempts", "Message", "Detail"]] + rows, last: .text)
    }

    private func note(_ recording: PastRequests.Recording) -> String? {
        guard recording.extent != .all else { return nil }
        let extent = recording.extent == .none ? "Nothing is recorded for this action" : "Not all requests are recorded"
        let topics = recording.topics.joined(separator: ", ").escaped
        return "\(extent): \(topics.isEmpty ? "no archive is running" : "no archive has all messages of \(topics)")."
    }
}
