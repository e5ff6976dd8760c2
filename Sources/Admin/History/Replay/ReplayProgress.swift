import Archive
import Control
import RuleFiles

/// All that a replay needs to continue. It is stored as JSON, so members can only be added. [ADR-0053]
struct ReplayProgress: ControlMessage {
    struct Ending: ControlMessage {
        var state: JobRecord.State
        var error: String?
        var notes: [String] = []
    }

    private static let maxNotes = 20

    var request: ReplayRequest
    /// With a fixed end, so that the replay does not chase the messages that arrive meanwhile.
    var filter: ArchiveFilter
    /// Random. The job's id and the rows' delivery ids derive from it.
    var number: UInt64
    /// Without the ending.
    var record: JobRecord
    /// The last row that is done with.
    var after: ArchivePosition?
    var backfill: BackfillProgress?
    /// Nil while it runs, and after its node has stopped.
    var ending: Ending?
    /// How often a node's start has resumed it since it last advanced.
    var restarts = 0
    /// Milliseconds since 1970.
    var savedAt: Int64

    init(_ request: ReplayRequest, _ plane: ControlPlane) throws(ControlError) {
        guard request.query.select == nil, request.query.follow != true,
            request.query.events.map({ $0 == ["message.publish"] }) ?? true
        else {
            throw ControlError(
                .invalid, "a replay sends whole published messages, so it does not accept select, follow or events")
        }
        try Self.checkPace(of: request)
        let now = plane.node.runtime.read().wall
        filter = try request.query.filter(now: now, resources: plane.rules.definitions.resources)
        let cursor = try request.query.cursor.map { text throws(ControlError) in try ArchiveQuery.Cursor(text) }
        guard request.query.order != .newest, cursor?.order != .newest else {
            throw ControlError(.invalid, "a replay sends the oldest message first")
        }
        filter.events = ["message.publish"]
        if let cursor { (filter.since, filter.until, after) = (cursor.since, cursor.until, cursor.after) }
        filter.until = min(filter.until ?? .max, now + 1)
        try ArchiveInventory.require(filter.archive, plane, .local("replay"))
        self.request = request
        number = .random(in: 1 << 60 ... .max)
        savedAt = now
        record = JobRecord(
            id: String(number, radix: 16), node: plane.nodeName, dryRun: request.dryRun == true,
            cursor: request.query.cursor, startedAt: now)
        record.hasGaps = false
        record.target =
            request.toTopic.map { "topic \($0)" } ?? request.toAction.map { "action \($0)" }
            ?? request.toRule.map { "rule \($0)" }
        if let rule = try ReplayTarget(request, plane).statefulRule { try Backfill.prepare(&self, for: rule) }
    }

    static func checkPace(of request: ReplayRequest) throws(ControlError) {
        guard [request.speed, request.rate].allSatisfy({ (0.001...1e9).contains($0 ?? 1) }), request.limit ?? 1 > 0
        else {
            throw ControlError(.invalid, "speed, rate and limit must be greater than 0")
        }
    }

    /// What operators see.
    var shown: JobRecord {
        var shown = record
        shown.state = ending?.state ?? .running
        shown.error = ending?.error
        shown.notes += ending?.notes ?? []
        shown.resumable = !record.dryRun && (shown.state == .cancelled || shown.state == .failed)
        return shown
    }

    mutating func advance(to position: ArchivePosition) throws(ControlError) {
        (after, record.reached, restarts) = (position, position.time, 0)
        record.cursor = try ArchiveQuery.Cursor(since: filter.since, until: filter.until, after: position).text()
    }

    mutating func add(problemsOf page: ReplayReader.Page) {
        add(notes: page.notes)
        if page.hasGaps { record.hasGaps = true }
        if page.failedRows > 0 { record.failedRows = (record.failedRows ?? 0) + page.failedRows }
    }

    mutating func add(notes: [String]) {
        for note in notes where record.notes.count < Self.maxNotes && !record.notes.contains(note) {
            record.notes.append(note)
        }
    }
}
