import Archive
import Broker
import Buffers
import Control
import RuleEngine

/// Reads a message's rows and records from the archives of all nodes, and notes in its trace what may be missing. Blocks.
enum TraceSearch {
    static let maxRows = 10_000

    struct Rows {
        var messages: [ArchivedMessage] = []
        /// The line of its arrival, with the payload for which an old message's rules are evaluated.
        var arrivalJSON: String?
        /// The line of its arrival; for a message that was refused, the first with its payload.
        var contentJSON: String?
        /// False if the search has stopped at a limit.
        var isComplete = true

        var arrival: ArchivedMessage? { messages.first(where: \.isArrival) }
    }

    static func rows(_ trace: inout MessageTrace, _ plane: ControlPlane) throws -> Rows {
        let (lines, isComplete) = try archived(.rows, &trace, plane)
        let messages = try lines.map(ArchivedMessage.init(json:))
        let arrival = messages.firstIndex(where: \.isArrival)
        let content = arrival ?? messages.firstIndex { !$0.payload.isEmpty || $0.isRedacted }
        return Rows(
            messages: messages, arrivalJSON: arrival.map { lines[$0] }, contentJSON: content.map { lines[$0] },
            isComplete: isComplete)
    }

    static func hasRows(of id: String, _ plane: ControlPlane) throws -> Bool {
        var scratch = MessageTrace(id: id)
        return try !archived(.rows, &scratch, plane).lines.isEmpty
    }

    static func records(_ trace: inout MessageTrace, _ plane: ControlPlane) throws -> [ArchivedRecord] {
        try archived(.trace, &trace, plane).lines.map {
            try ControlJSON.decode(ArchivedRecord.self, from: Array($0.utf8))
        }
    }

    private static func archived(_ series: ArchiveSeries, _ trace: inout MessageTrace, _ plane: ControlPlane) throws
        -> (lines: [String], isComplete: Bool)
    {
        var query = ArchiveQuery()
        (query.id, query.limit) = (trace.id, maxRows)
        var lines: [String] = []
        let deadline = ContinuousClock.now + .seconds(20)
        repeat {
            let result = try query.run(now: plane.node.runtime.read().wall) { request in
                var request = request
                request.filter.series = series
                return try ClusterSearch(plane: plane, caller: .local("trace")).page(request)
            }
            lines += result.rows
            trace.missingNodes += result.missingNodes
            trace.gaps += result.gaps.filter { gap in
                !trace.gaps.contains { $0.node == gap.node && $0.cause == gap.cause }
            }
            // ``TraceCoverage`` adds these.
            let known = trace.notes + (result.coverage ?? []).map(\.message)
            trace.notes += (result.damage + result.warnings).filter { !known.contains($0) }
            query.cursor = result.cursor
        } while query.cursor != nil && lines.count < maxRows && .now < deadline
        let more = "The archive may have more: sluice archive query --id \(trace.id)"
        if query.cursor != nil, !trace.notes.contains(more) { trace.notes.append(more) }
        return (lines, query.cursor == nil)
    }
}

extension ArchivedMessage {
    /// Whether it records a publish or a source's message, and not what became of one.
    var isArrival: Bool { event == "message.publish" || event.hasPrefix(RuleTopic.sourcePrefix) }
}
