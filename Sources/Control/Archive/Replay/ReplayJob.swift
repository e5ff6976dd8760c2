import Archive
import Buffers
import Glibc
import Synchronization

/// Reads a query's messages from all nodes in the order of their times, and gives them to a ``ReplayTarget`` at the wanted pace.
final class ReplayJob: Sendable {
    private struct Cancelled: Error {}

    private static let batchSize = 100

    private let request: ReplayRequest
    private let target: ReplayTarget
    private let filter: ArchiveFilter
    private let start: ArchivePosition?
    private let search: ClusterSearch
    private let state: Mutex<JobRecord>
    private let isCancelled = Atomic(false)

    init(_ request: ReplayRequest, _ plane: ControlPlane, _ caller: Caller) throws(ControlError) {
        guard request.query.select == nil, request.query.follow != true,
            request.query.events.map({ $0 == ["message.publish"] }) ?? true
        else {
            throw ControlError(
                .invalid, "a replay sends whole published messages, so it does not accept select, follow or events")
        }
        guard [request.speed, request.rate].allSatisfy({ (0.001...1e9).contains($0 ?? 1) }), request.limit ?? 1 > 0
        else {
            throw ControlError(.invalid, "speed, rate and limit must be greater than 0")
        }
        let now = plane.node.runtime.read().wall
        var filter = try request.query.filter(now: now)
        let cursor = try request.query.cursor.map { text throws(ControlError) in try ArchiveQuery.Cursor(text) }
        guard request.query.order != .newest, cursor?.order != .newest else {
            throw ControlError(.invalid, "a replay sends the oldest message first")
        }
        filter.events = ["message.publish"]
        // With an end, so that it does not chase the messages that arrive meanwhile.
        (filter.since, filter.until) =
            cursor.map { ($0.since, $0.until) } ?? (filter.since, filter.until ?? now + 1)
        (self.request, self.filter, start, target) = (request, filter, cursor?.after, try ReplayTarget(request, plane))
        search = ClusterSearch(plane: plane, caller: caller)
        state = Mutex(
            JobRecord(
                id: String(UInt64.random(in: 1 << 60 ... .max), radix: 16), node: plane.nodeName,
                dryRun: request.dryRun == true, cursor: request.query.cursor))
    }

    var record: JobRecord { state.withLock { $0 } }

    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    func run() {
        var pacer = SubscriberPacer(search.plane)
        let result = Result { try replay(&pacer) }
        if request.toTopic != nil, request.dryRun != true {
            // The last messages are on their way to the queues.
            usleep(200_000)
            do { try pacer.finish() } catch {
                add(notes: ["cannot tell whether the last messages were dropped: \(error)"])
            }
        }
        state.withLock { record in
            record.dropped = pacer.dropped.values.reduce(0, +)
            record.notes += Self.notes(dropped: pacer.dropped, redacted: record.redacted ?? 0)
            switch result {
            case .success: record.state = .done
            case .failure(is Cancelled): record.state = .cancelled
            case .failure(let error):
                record.state = .failed
                record.error = "\(error)"
            }
        }
    }

    private static func notes(dropped: [String: Int], redacted: Int) -> [String] {
        let drops = dropped.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(10).map {
            "the queue of \($0.key) was full and dropped \($0.value) messages; it is offline, or was not reading"
        }
        let warning = "warning: \(redacted) messages were redacted when they were archived, and lack the removed parts"
        return drops + (redacted > 0 ? [warning] : [])
    }

    private func replay(_ pacer: inout SubscriberPacer) throws {
        var (after, count) = (start, 0)
        var (pace, duplicates) = (Pace(speed: request.speed, rate: request.rate), DuplicateFilter())
        let isDryRun = request.dryRun == true
        repeat {
            try wait { true }
            let page = try read(after: after, limit: min(1000, (request.limit ?? .max) - count))
            var rest = page.matches.filter { duplicates.isFirst($0) }[...]
            while let first = rest.first {
                if !isDryRun {
                    try wait { pace.isDue(first.position.time, number: count) && target.room > 0 && target.isAdmitted }
                }
                let batch = isDryRun ? Array(rest) : due(of: rest, firstNumber: count, &pace)
                let outcome = try target.send(batch.map(\.json), isDryRun: isDryRun, pacer: &pacer)
                if case let count = pacer.dropped.values.reduce(0, +), count > 0 {
                    state.withLock { $0.dropped = count }
                }
                if outcome.handled > 0 { try note(outcome, last: batch[outcome.handled - 1].position) }
                if let failure = outcome.failure {
                    throw ControlError(.unavailable, "the next message failed: \(failure)")
                }
                if outcome.handled == 0 { try wait(atLeast: 20_000) { true } }
                (rest, count) = (rest.dropFirst(outcome.handled), count + outcome.handled)
            }
            after = page.next
        } while after != nil && count < request.limit ?? .max
    }

    /// The first message, and those after it that are due and fit into the target.
    private func due(of matches: ArraySlice<ArchivePage.Match>, firstNumber: Int, _ pace: inout Pace) -> [ArchivePage
        .Match]
    {
        var (room, batch) = (target.room, [ArchivePage.Match]())
        for match in matches.prefix(Self.batchSize) {
            // A record holds its body, a copy of its row, and headers.
            room -= 3 * match.json.utf8.count + 1024
            guard batch.isEmpty || room > 0 && pace.isDue(match.position.time, number: firstNumber + batch.count) else {
                break
            }
            batch.append(match)
        }
        return batch
    }

    private func read(after: ArchivePosition?, limit: Int) throws -> ArchivePage {
        let found = try search.page(.init(filter: filter, limit: limit, after: after))
        let page = ArchivePage(merging: found.pages, limit: limit)
        let gaps = found.absences + page.damage
        guard found.missing.isEmpty && page.damage.isEmpty || request.allowPartial == true else {
            throw ControlError(
                .unavailable,
                gaps.joined(separator: "\n") + "\nNext: continue from the cursor later, or allow a partial replay")
        }
        add(notes: gaps + page.warnings)
        return page
    }

    private func note(_ outcome: ReplayTarget.Outcome, last: ArchivePosition) throws {
        let cursor = try ArchiveQuery.Cursor(since: filter.since, until: filter.until, after: last).text()
        state.withLock {
            $0.replayed += outcome.handled - outcome.refusals.count
            $0.skipped += outcome.refusals.count
            $0.redacted = ($0.redacted ?? 0) + outcome.redacted
            $0.cursor = cursor
        }
        add(notes: outcome.refusals)
    }

    private func add(notes: [String]) {
        state.withLock { record in
            for note in notes where record.notes.count < 20 && !record.notes.contains(note) {
                record.notes.append(note)
            }
        }
    }

    private func wait(atLeast microseconds: UInt32 = 0, until condition: () -> Bool) throws(Cancelled) {
        if microseconds > 0 { usleep(microseconds) }
        while !isCancelled.load(ordering: .relaxed) {
            if condition() { return }
            usleep(2000)
        }
        throw Cancelled()
    }
}

/// Recognises a message that several archives hold: its rows have the same time and id.
private struct DuplicateFilter {
    private var time: Int64?
    private var archives: [Substring: String] = [:]

    mutating func isFirst(_ match: ArchivePage.Match) -> Bool {
        if time != match.position.time { (time, archives) = (match.position.time, [:]) }
        let timeAndID = match.json[..<(match.json.firstRange(of: #","event":"#)?.lowerBound ?? match.json.endIndex)]
        let first = archives[timeAndID] ?? match.position.archive
        archives[timeAndID] = first
        return first == match.position.archive
    }
}

/// When each message is due. Time that is lost to a full target is not made up beyond a tenth of a second.
private struct Pace {
    let speed: Double?
    let rate: Double?
    private var origin: (instant: ContinuousClock.Instant, time: Int64)?

    init(speed: Double?, rate: Double?) { (self.speed, self.rate) = (speed, rate) }

    mutating func isDue(_ time: Int64, number: Int) -> Bool {
        guard speed != nil || rate != nil else { return true }
        let start = origin ?? (.now, time)
        let due = max(
            speed.map { (Double(time) - Double(start.time)) / 1000 / $0 } ?? 0, rate.map { Double(number) / $0 } ?? 0)
        let lateness = (.now - start.instant) / .seconds(1) - due
        origin = (start.instant + .seconds(max(0, lateness - 0.1)), start.time)
        return lateness >= 0
    }
}
