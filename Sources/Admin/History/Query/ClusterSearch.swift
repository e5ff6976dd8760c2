package import Archive
import ConfigSchema
import Control

/// What several nodes have found for one request.
package struct ArchivePages {
    package var pages: [ArchivePage]
    /// The nodes whose rows are or may be missing.
    var missing: [String] = []
    var gaps: [ArchiveGap] = []
    /// The pages' warnings have the sentences of its gaps, except of those that only an empty answer has.
    private(set) var coverage = AnswerCoverage()

    package init(_ pages: [ArchivePage]) { self.pages = pages }

    /// Of a folder without a node.
    init(_ page: ArchivePage, in store: ArchiveStore, _ filter: ArchiveFilter) throws(ArchiveError) {
        pages = [page]
        let coverage = try SearchCoverage(in: store)
        pages[0].warnings += coverage.problems
        add(AnswerCoverage(coverage, filter))
    }

    fileprivate mutating func add(_ coverage: AnswerCoverage) {
        self.coverage = coverage
        pages[pages.count - 1].warnings += coverage.gaps(isEmpty: false).map(\.message)
    }

    /// One sentence for each missing node or gap.
    var absences: [String] {
        ArchiveGap.sentences(missing: missing, gaps: gaps) { Timestamp.rfc3339(milliseconds: $0) }
    }
}

extension ArchiveGap {
    /// - Parameter time: shows milliseconds since 1970.
    package static func sentences(missing: [String], gaps: [ArchiveGap], time: (Int64) -> String) -> [String] {
        missing.filter { node in !gaps.contains { $0.node == node } }.map { "\($0) did not answer" }
            + gaps.map { gap in
                switch (gap.cause, gap.until) {
                case (.noCopy, let until):
                    "rows of \(gap.node) from \(time(gap.since)) to \(time(until ?? gap.since)) are missing: no running node has their files"
                case (.notHandedOver, nil):
                    "\(gap.node) did not answer: its rows since \(time(gap.since)) may be missing"
                case (.notHandedOver, let until?):
                    "\(gap.node) has left without handing over its last rows: any rows from \(time(gap.since)) to \(time(until)) are lost"
                }
            }
    }
}

/// Searches each file of a query on one of the nodes that have it. If that fails, it plans again with the other copies.
/// [ADR-0038]
struct ClusterSearch {
    /// One attempt's results, by node.
    struct Attempt<Value> {
        var value: Value
        var pages: [(node: String, page: ArchivePage)] = []
        var failures: [(node: String, error: ControlError)] = []
    }

    private static let maxAttempts = 3

    let plane: ControlPlane
    let caller: Caller

    func page(_ request: ArchiveOperations.Search) throws -> ArchivePages {
        try ArchiveOperations.checkAccess(to: request.filter, caller)
        let isFollowing = request.ends != nil
        let wanted = ArchiveInventory.Request(
            filter: request.filter.resumed(after: request.after, request.order ?? .oldest),
            settles: request.after == nil && !isFollowing)
        return try run(wanted, listsObjects: !isFollowing, covering: request.filter) { plan, inventory in
            var request = request
            request.scopes = isFollowing ? nil : plan.scopes
            let nodes = isFollowing ? inventory.reports.map(\.node) : Array(plan.scopes.keys)
            let gathered = try plane.gather(ArchiveOperations.searchHere, request, as: caller, on: nodes)
            var attempt = Attempt(value: (), failures: gathered.failures.map { ($0.node, $0.error) })
            attempt.pages = gathered.answers.map { ($0.node, $0.value) }
            if isFollowing, plan.scopes.contains(where: { node, scope in scope.files.contains { $0.node != node } }) {
                var page = ArchivePage()
                page.warnings = ["follow omits the rows of stopped nodes; a query finds them"]
                attempt.pages.append((plane.nodeName, page))
            }
            return attempt
        }.found
    }

    /// - Parameter whole: the filter of all pages, if `wanted` leaves out earlier ones.
    func run<Value>(
        _ wanted: ArchiveInventory.Request, listsObjects: Bool = true, covering whole: ArchiveFilter? = nil,
        _ body: (QueryPlan, ArchiveInventory) throws -> Attempt<Value>
    ) throws -> (value: Value, found: ArchivePages) {
        var wanted = wanted
        // Each page may get another listing of a bucket. For local files, the check of the first page suffices.
        let isFirst = wanted.settles && (wanted.filter.series != .trace || wanted.filter.id == nil)
        wanted.checksFiles = listsObjects && (isFirst || !plane.archive.uploadTargets.isEmpty)
        wanted.findsDelayed = wanted.settles
        var avoided: Set<QueryPlan.Source> = []
        var excluded: Set<String> = []
        for number in 1... {
            let inventory = try ArchiveInventory(wanted, plane, caller, excluding: excluded, listsObjects: listsObjects)
            let (plan, missing) = inventory.plan(reader: plane.nodeName, avoiding: avoided)
            let attempt = try body(plan, inventory)
            // What this node refuses is wrong with the request, or with the node.
            if let own = attempt.failures.first(where: { $0.node == plane.nodeName }) { throw own.error }
            let known = (avoided.count, excluded.count)
            excluded.formUnion(attempt.failures.map(\.node))
            for (node, page) in attempt.pages {
                avoided.formUnion(page.unreadable.compactMap { plan.replaceableSource(of: $0, on: node) })
            }
            let moved = attempt.pages.flatMap(\.page.moved)
            if number < Self.maxAttempts, known != (avoided.count, excluded.count) || !moved.isEmpty { continue }
            var found = ArchivePages(attempt.pages.map(\.page) + [inventory.notes])
            // A listing of the bucket is cached, so planning again does not help.
            if let name = moved.first(where: { name in inventory.objects.contains { $0.name == name } }) {
                found.pages[found.pages.count - 1].damage.append("objects such as \(name) are no longer in the bucket")
            } else if let name = moved.first {
                found.pages[found.pages.count - 1].warnings.append(
                    "files such as \(name) were deleted during the search")
            }
            found.missing = Set(missing + attempt.failures.map(\.node)).sorted()
            found.gaps = plan.gaps
            var coverage = AnswerCoverage(inventory.coverage, whole ?? wanted.filter)
            coverage.add(inventory.unarchived)
            found.add(coverage)
            return (attempt.value, found)
        }
        preconditionFailure("The last attempt returns.")
    }
}
