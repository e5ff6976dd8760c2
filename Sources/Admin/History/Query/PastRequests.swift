import Archive
import Broker
package import Control
import Dispatcher
import RuleEngine
import RuleSets
import Sinks
import Topics

/// Searches the archives' trace records for the final outcomes of an action's rows. [ADR-0038]
package enum PastRequests {
    package struct Query: ControlMessage {
        /// As ``SinkNames`` takes it.
        package var id: String
        /// As in ``ArchiveQuery``, like the next four.
        package var since: String?
        package var until: String?
        package var timezone: String?
        package var limit: Int?
        package var cursor: String?
        /// `delivered`, `dead_letter`, `failed` or `dropped`.
        package var outcome: String?
        /// An HTTP status, or its first digits: `503`, `5xx` or `5`.
        package var status: String?

        package init(id: String) { self.id = id }
    }

    /// The end of one row, after all its attempts. The rows of a batch have one each.
    package struct Request: ControlMessage {
        /// Milliseconds since 1970.
        package var at: Int64
        package var node: String
        package var messageId: String
        package var deliveryId: String
        package var rule: String
        /// As in a trace: `delivered`, `dead letter`, `failed` or `dropped`.
        package var outcome: String
        package var attempts: Int
        @Nullable package var status: Int?
        /// The cause of a failure or a drop.
        package var detail: String
    }

    /// For which of an action's rows the running archives record outcomes.
    package struct Recording: ControlMessage {
        package enum Extent: String, ControlMessage, CaseIterable { case all, some, none }

        package var extent: Extent
        /// The filters and events in its rules' FROM that are not archived, or only in part.
        package var topics: [String]
    }

    package struct Found: ControlMessage {
        /// The newest first. A page may be empty and still have a cursor.
        package var requests: [Request]
        package var recording: Recording
        /// The cursor and what is missing; it has no rows.
        package var search: ArchiveResult
    }

    private static let outcomes = [TraceResult.delivered, .deadLetter, .failed, .dropped].map(\.rawValue)
    package static let maxLimit = 1000

    /// A record has neither a payload nor a secret, so viewers may search too.
    package static let search = ControlOperation<Query, Found>.query("archive.requests") { plane, caller, wanted in
        guard (1...maxLimit).contains(wanted.limit ?? 1) else {
            throw ControlError(.invalid, "limit must be from 1 to \(maxLimit)")
        }
        let sink = try SinkNames.one(wanted.id, among: plane.rules.active.sinkDescriptions)
        guard sink.type != ArchiveSink.typeName else {
            throw ControlError(.rejected, "an archive sends no requests\nNext: sluice archive query")
        }
        let filter = OutcomeFilter(
            action: sink.id, results: try results(wanted.outcome), statuses: try wanted.status.map(statuses))
        var query = ArchiveQuery()
        (query.since, query.until, query.timezone) = (wanted.since, wanted.until, wanted.timezone)
        (query.limit, query.cursor, query.order) = (wanted.limit, wanted.cursor, .newest)
        let (recording, sources) = recording(of: sink, plane)
        var result = try query.run(now: plane.node.runtime.read().wall) { request in
            var request = request
            // They select no records; they are what the answer's coverage is about.
            request.filter.sources = sources
            return try page(request, filter, plane, caller)
        }
        let requests = try exchange(&result.rows, with: []).compactMap(request)
        return Found(requests: requests, recording: recording, search: result)
    }.slow

    private static func page(
        _ request: ArchiveOperations.Search, _ filter: OutcomeFilter, _ plane: ControlPlane, _ caller: Caller
    ) throws -> ArchivePages {
        var request = request
        request.filter.series = .trace
        request.filter.outcomes = filter
        // After a retried write, one archive may have a record twice. Its delivery id makes it unique.
        var seen: Set<String> = []
        return try DistinctSearch(search: ClusterSearch(plane: plane, caller: caller).page).page(request) {
            seen.insert($0.json).inserted
        }
    }

    private static func results(_ outcome: String?) throws(ControlError) -> [String] {
        guard let outcome else { return outcomes }
        guard let known = outcomes.first(where: { $0 == outcome.replacing("_", with: " ") }) else {
            throw ControlError(
                .invalid, "outcome must be delivered, dead_letter, failed or dropped, not \"\(outcome)\"")
        }
        return [known]
    }

    private static func statuses(_ text: String) throws(ControlError) -> [Int] {
        guard text.utf8.count <= 3, let digits = text.wholeMatch(of: #/([1-9][0-9]*)[xX]*/#)?.1 else {
            throw ControlError(.invalid, "status must be an HTTP status such as 503 or 5xx, not \"\(text)\"")
        }
        return (100...999).filter { String($0).hasPrefix(digits) }
    }

    private static func request(_ json: String) throws(ControlError) -> Request? {
        struct Record: Decodable {
            let timestamp: Int64
            let id: String
            let node: String
            let steps: [ArchivedRecord.Step]
        }
        let record = try ControlJSON.decode(Record.self, from: Array(json.utf8))
        return record.steps.first.map {
            Request(
                at: record.timestamp, node: record.node, messageId: record.id, deliveryId: $0.ref, rule: $0.rule,
                outcome: $0.result, attempts: $0.attempts, status: $0.status > 0 ? $0.status : nil, detail: $0.detail)
        }
    }

    // MARK: What is recorded

    /// - Returns: also the part of the action's topics that is archived, which may not have been so for the whole period.
    private static func recording(of sink: SinkDescription, _ plane: ControlPlane) -> (
        Recording, ArchiveFilter.Sources?
    ) {
        let archived = plane.rules.active.sinkDescriptions
            .filter { $0.type == ArchiveSink.typeName && $0.isEnabled && !$0.isInDisabledRule }
            .flatMap(\.topics).filter { !$0.hasPrefix("$events/") }
        let lacking = sink.topics.filter { !FilterRelation.cover(archived, $0) }
        let common = Set(
            sink.topics.flatMap { topic in archived.compactMap { FilterRelation.intersection($0, topic) } })
        let sources = common.filter { $0.hasPrefix(RuleTopic.sourcePrefix) }
        // The topics of a statement with variables are not known.
        let isNone = archived.isEmpty || common.isEmpty && !sink.topics.isEmpty
        return (
            Recording(extent: isNone ? .none : lacking.isEmpty ? .all : .some, topics: lacking),
            common.isEmpty ? nil : .init(filters: common.subtracting(sources).sorted(), events: sources.sorted())
        )
    }
}
