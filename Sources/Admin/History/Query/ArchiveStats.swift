package import Archive
import Buffers
import ConfigSchema
package import Control
package import JSONTree
package import RuleEngine

/// Counts the rows that a query finds, and their payloads' bytes.
package struct ArchiveStatsRequest: ControlMessage {
    /// Without `events`, it counts published messages, unless it groups by event or reason.
    package var query: ArchiveQuery
    package var by: ArchiveTally.Dimension?
    /// The length of a period, such as `1h`. Periods begin at multiples of it in the query's time zone.
    package var every: String?
    /// After this duration, the files that have not been read are reported as missing. At most 5 minutes.
    package var timeout: String?
    /// Of a zone with summer time; nil for the query's fixed offset.
    private var offsets: [ArchiveTally.ZoneOffset]?

    private static let maxTimeout = Duration.seconds(300)

    package init(query: ArchiveQuery, by: ArchiveTally.Dimension?, every: String?, timeout: String? = nil) {
        self.query = query
        self.by = by
        self.every = every
        self.timeout = timeout
    }

    /// Has the periods follow the zone's changes of offset in the last twenty years.
    package mutating func follow(_ zone: LocalZone) {
        let day: Int64 = 86_400_000
        let now = WallClock.microseconds / 1000
        var found = [ArchiveTally.ZoneOffset(since: 0, seconds: zone.offset(at: now - 7305 * day))]
        for end in stride(from: now - 7305 * day, through: now + day, by: Int(day))
        where zone.offset(at: end) != found[found.count - 1].seconds {
            let seconds = zone.offset(at: end)
            // Offsets change at a full quarter of an hour.
            let quarters = stride(from: (end - day) / 900_000 * 900_000, to: end, by: 900_000)
            found.append(.init(since: quarters.first { zone.offset(at: $0) == seconds } ?? end, seconds: seconds))
        }
        offsets = found
    }

    /// - Parameter count: returns all groups of the nodes, and their problems.
    package func run(
        now: Int64, resources: RuleResources,
        _ count: (ArchiveStatsOperations.Count, _ deadline: ContinuousClock.Instant) throws -> (
            [ArchiveTally.Group], ArchivePages
        )
    ) throws -> ArchiveStats {
        guard query.select == nil, query.follow != true, query.cursor == nil, query.order == nil, query.limit == nil,
            query.distinct != true, query.summary != true
        else {
            throw ControlError(
                .invalid,
                "statistics accept only a query's filters, not select, follow, cursor, order, limit, distinct or summary"
            )
        }
        var filter = try query.filter(now: now, resources: resources)
        if by != .event, by != .reason { filter.events = filter.events ?? ["message.publish"] }
        let offset = try query.zone().offset(at: filter.until ?? now)
        let grouping = ArchiveTally.Grouping(
            by: by, every: try Self.duration(every, of: "every").map { Int64($0 / .milliseconds(1)) },
            offsets: offsets ?? [.init(since: 0, seconds: offset)])
        let limit = min(try Self.duration(timeout, of: "timeout") ?? Self.maxTimeout, Self.maxTimeout)
        let (groups, found) = try count(.init(filter: filter, grouping: grouping), .now + limit)
        let page = ArchivePage(merging: found.pages, limit: .max)
        return ArchiveStats(
            groups: groups, since: filter.since, until: filter.until, statistics: page.statistics, damage: page.damage,
            warnings: found.coverage.adding(to: page.warnings, isEmpty: groups.isEmpty), missingNodes: found.missing,
            gaps: found.gaps, coverage: found.coverage.gaps(isEmpty: groups.isEmpty))
    }

    private static func duration(_ text: String?, of name: String) throws(ControlError) -> Duration? {
        guard let text else { return nil }
        guard let duration = Units.duration(text), (.seconds(1) ... .seconds(366 * 86_400)).contains(duration) else {
            throw ControlError(.invalid, "\(name) must be a duration from 1s to 366d, such as 1h, not \"\(text)\"")
        }
        return duration
    }

    /// The members of a group's row, in order.
    package var columns: [String] {
        (every == nil ? [] : ["timestamp"]) + (by.map { [$0.rawValue] } ?? []) + ["messages", "bytes"]
    }

    package func row(_ group: ArchiveTally.Group) -> JSONValue {
        var row: JSONValue = ["messages": .integer(group.messages), "bytes": .integer(group.bytes)]
        row["timestamp"] = group.time.map { .integer(Int($0)) }
        if let by { row[by.rawValue] = .string(group.key) }
        return row
    }
}

package struct ArchiveStats: ControlMessage {
    /// By time, and then the most messages first. A period without rows has no group.
    package var groups: [ArchiveTally.Group]
    /// As in ``ArchiveResult``, like all that follow.
    package var since: Int64?
    package var until: Int64?
    package var statistics: ArchivePage.Statistics
    package var damage: [String]
    package var warnings: [String]
    package var missingNodes: [String]
    package var gaps: [ArchiveGap]
    package var coverage: [CoverageGap]?
}

package enum ArchiveStatsOperations {
    package struct Count: ControlMessage {
        var filter: ArchiveFilter
        var grouping: ArchiveTally.Grouping
        /// By node.
        var scopes: [String: SearchScope] = [:]

        /// For a folder without a node.
        package func run(in store: ArchiveStore, resources: RuleResources) throws -> (
            [ArchiveTally.Group], ArchivePages
        ) {
            try ArchiveOperations.check(filter.archive, in: store)
            let sources = SearchSources(store, resources: resources)
            let tally = try ArchiveSearch(sources, filter, budget: .seconds(86_400)).tally(grouping)
            let archives =
                filter.archive == nil ? try store.own.files().map(\.file.name).filter { $0.series == .rows } : []
            let warning = RepeatedEvents.warning(archives: archives.map(\.archive), "counted")
            return try (merged(tally.groups), ArchivePages(tally.page, in: store, filter).adding(warning: warning))
        }
    }

    static let all: [any AnyControlOperation] = [stats, countHere]

    package static let stats = ControlOperation<ArchiveStatsRequest, ArchiveStats>.query("archive.stats") {
        plane, caller, request in
        try request.run(now: plane.node.runtime.read().wall, resources: plane.resources(for: caller)) {
            count, deadline in
            try ArchiveOperations.checkAccess(to: count.filter, caller)
            let (groups, found) = try ClusterSearch(plane: plane, caller: caller).run(
                .init(filter: count.filter, settles: true)
            ) {
                plan, _ in try countAll(count, plan, until: deadline, plane, caller)
            }
            return (groups, found)
        }
    }.unredacted.slow

    private static let countHere = ControlOperation<Count, ArchiveTally>.query("archive.count-here") {
        plane, caller, count in
        try ArchiveOperations.checkAccess(to: count.filter, caller)
        guard (1000...1 << 36).contains(count.grouping.every ?? 1000), count.grouping.offsets.count <= 1000,
            count.grouping.offsets.allSatisfy({ (-86_400...86_400).contains($0.seconds) })
        else {
            throw ControlError(.invalid, "the period or the offset is out of range")
        }
        return try plane.archive.search(count.scopes[plane.nodeName] ?? SearchScope()) { sources in
            try ArchiveSearch(sources, count.filter, hidesPayloads: !caller.seesPayloads).tally(count.grouping)
        }
    }.unredacted.slow

    /// Each node counts for about a second at a time, so that queries get their turn.
    private static func countAll(
        _ first: Count, _ plan: QueryPlan, until deadline: ContinuousClock.Instant, _ plane: ControlPlane,
        _ caller: Caller
    ) throws -> ClusterSearch.Attempt<[ArchiveTally.Group]> {
        var count = first
        var attempt = ClusterSearch.Attempt<[ArchiveTally.Group]>(value: [])
        count.scopes = plan.scopes
        let warning = RepeatedEvents.warning(archives: plan.scopes.values.flatMap(\.archives), "counted")
        attempt.pages = ArchivePages([]).adding(warning: warning).pages.map { (plane.nodeName, $0) }
        while !count.scopes.isEmpty {
            let gathered = try plane.gather(countHere, count, as: caller, on: Array(count.scopes.keys))
            attempt.failures += gathered.failures.map { ($0.node, $0.error) }
            attempt.value = try merged(attempt.value + gathered.values.flatMap(\.groups))
            for failure in gathered.failures { count.scopes[failure.node] = nil }
            let isLate = .now >= deadline
            for answer in gathered.answers {
                var page = answer.value.page
                let rest = count.scopes[answer.node]?.limited(to: Set(answer.value.unread))
                count.scopes[answer.node] = rest?.isEmpty == false && !isLate ? rest : nil
                if !isLate { page.statistics.files = page.statistics.filesDone }
                if isLate, !answer.value.unread.isEmpty {
                    page.damage.append(
                        "the request timed out before \(answer.node) had counted its \(answer.value.unread.count) oldest files; count a shorter period"
                    )
                }
                attempt.pages.append((answer.node, page))
            }
        }
        return attempt
    }

    private static func merged(_ groups: [ArchiveTally.Group]) throws(ControlError) -> [ArchiveTally.Group] {
        let merged = ArchiveTally.merged(groups)
        guard merged.count <= ArchiveTally.maxGroups else {
            throw ControlError(
                .invalid,
                "there are more than \(ArchiveTally.maxGroups) groups\nNext: use longer periods, or more filters")
        }
        return merged
    }
}
